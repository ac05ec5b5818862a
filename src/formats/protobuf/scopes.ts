import { type Protobuf, protobuf } from './library.ts';

/**
 * Gives the type of each field its full name, as `protoc` finds it: in the field's message, and then in each scope around that. The
 * library also searches the scopes within, so it would take `Order.Line.Status` where `Order` means the `Status` beside it.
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
