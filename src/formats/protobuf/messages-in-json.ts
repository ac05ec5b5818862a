import { itemsOf, membersOf } from '../json/text.ts';
import { type Protobuf, protobuf } from './library.ts';

/**
 * A callback that returns new JSON for a value of the named type, such as `float` or `.google.type.Date`. If it returns
 * undefined, the value's fields are visited next.
 */
export type Rewrite = (typeName: string, json: string) => string | undefined;

/** Returns the names that ProtoJSON accepts for a field. */
export function namesOf(field: Protobuf.Field): (string | undefined)[] {
  return [field.name, field.jsonName, field.protoName];
}

/**
 * Applies `rewrite` to each value in the valid JSON of a message. Values that do not fit the type stay unchanged, so
 * that ProtoJSON refuses them later.
 */
export function rewritten(type: Protobuf.Type, json: string, rewrite: Rewrite): string {
  const own = rewrite(type.fullName, json);
  if (own !== undefined || !json.startsWith('{')) return own ?? json;
  return withMembers(json, (name, value) => {
    const field = type.fieldsArray.find((each) => namesOf(each).includes(name));
    if (field === undefined) return value;
    const { resolvedType: inner } = field;
    const item = (each: string): string =>
      inner instanceof protobuf().Type ? rewritten(inner, each, rewrite) : (rewrite(field.type, each) ?? each);
    if (field.map) return value.startsWith('{') ? withMembers(value, (_, each) => item(each)) : value;
    if (field.repeated) return value.startsWith('[') ? `[${itemsOf(value).map(item)}]` : value;
    return item(value);
  });
}

function withMembers(json: string, convert: (name: string, json: string) => string): string {
  return `{${membersOf(json).map(([name, value]) => `${JSON.stringify(name)}:${convert(name, value)}`)}}`;
}
