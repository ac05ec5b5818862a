import { type Protobuf, protobuf } from './library.ts';

/**
 * Gives the type of each field its full name, as `protoc` resolves it: first in the field's message, and then in each
 * enclosing scope. The library also searches nested scopes, so for a field of `Order` it would pick `Order.Line.Status`
 * over a top-level `Status`.
 */
export function qualifyTypes(namespace: Protobuf.NamespaceBase): void {
  for (const field of namespace instanceof protobuf().Type ? namespace.fieldsArray : []) {
    if (Object.hasOwn(protobuf().types.basic, field.type)) continue;
    field.type = typeSeenFrom((field.declaringField ?? field).parent, field.type)?.fullName ?? field.type;
  }
  for (const object of namespace.nestedArray) if (object instanceof protobuf().Namespace) qualifyTypes(object);
}

function typeSeenFrom(scope: Protobuf.Namespace | null, name: string): Protobuf.ReflectionObject | undefined {
  if (scope === null) return undefined;
  let found: Protobuf.ReflectionObject | undefined = scope;
  for (const part of name.split('.')) found = found instanceof protobuf().Namespace ? found.nested?.[part] : undefined;
  return found instanceof protobuf().Type || found instanceof protobuf().Enum
    ? found
    : typeSeenFrom(scope.parent, name);
}
