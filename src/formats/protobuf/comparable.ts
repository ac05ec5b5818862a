import type { JsonForm } from '../codec.ts';
import { queriedFloat } from '../numbers.ts';
import { queriedDuration, timeTextJson } from '../times/time.ts';
import { type Protobuf, protobuf } from './library.ts';
import type { Rewrite } from './messages-in-json.ts';

const longType = /^(\.google\.protobuf\.U?Int64Value|(u?int|sint|s?fixed)64)$/;

export interface Manner {
  readonly view: Exclude<JsonForm, 'shown'>;
  /** A hook that is called first for each message. If it returns JSON, that JSON replaces the message. */
  readonly rewrite: Rewrite | undefined;
}

/** Turns the ProtoJSON value of a message into the JSON of `Codec.comparable` or `Codec.queried`. */
export function comparableJson(type: Protobuf.Type, value: unknown, manner: Manner): string {
  const own = manner.rewrite?.(type.fullName, JSON.stringify(value));
  if (own !== undefined) return own;
  if (longType.test(type.fullName)) return String(value);
  if (type.fullName === '.google.protobuf.Timestamp') return timeTextJson(JSON.stringify(value), manner.view);
  if (type.fullName === '.google.protobuf.Duration' && manner.view === 'queried') {
    return queriedDuration(JSON.stringify(value));
  }
  if (type.fullName.startsWith('.google.protobuf.')) return JSON.stringify(value);
  const members = value as Readonly<Record<string, unknown>>;
  if (manner.view === 'queried') return withDefaults(type, members, manner);
  // This JSON is used to compare keys, so it must stay the same when a later version of the schema adds a field. The
  // unset fields after the last set one are therefore omitted. Sort by field number, so that new fields come last. The
  // declared order would not do: a field may be declared anywhere, and registries print a `oneof` last.
  const fields = type.fieldsArray.toSorted((a, b) => a.id - b.id);
  const count = Math.max(1, fields.findLastIndex((field) => Object.hasOwn(members, nameOf(field))) + 1);
  const texts = fields.slice(0, count).map((field) => {
    const given = Object.hasOwn(members, nameOf(field)) ? members[nameOf(field)] : defaultOf(field);
    return `${JSON.stringify(nameOf(field))}:${fieldJson(field, given, manner)}`;
  });
  return `{${[...texts, ...extensionsOf(members)]}}`;
}

/**
 * Returns the JSON of a message with the defaults filled in. A missing field that tracks its presence stays missing.
 */
function withDefaults(type: Protobuf.Type, members: Readonly<Record<string, unknown>>, manner: Manner): string {
  const texts: string[] = [];
  for (const field of type.fieldsArray) {
    const name = nameOf(field);
    const isThere = Object.hasOwn(members, name);
    const given = isThere ? members[name] : defaultOf(field);
    if (isThere || given !== null) texts.push(`${JSON.stringify(name)}:${fieldJson(field, given, manner)}`);
  }
  return `{${[...texts, ...extensionsOf(members)]}}`;
}

/** Returns the members that are extensions, as JSON. ProtoJSON has their names in brackets. */
function extensionsOf(members: Readonly<Record<string, unknown>>): string[] {
  const names = Object.keys(members).filter((name) => name.startsWith('['));
  return names.map((name) => `${JSON.stringify(name)}:${JSON.stringify(members[name])}`);
}

export function nameOf(field: Protobuf.Field): string {
  return field.jsonName ?? field.name;
}

function fieldJson(field: Protobuf.Field, value: unknown, manner: Manner): string {
  const { resolvedType, type } = field;
  const itemJson = (item: unknown): string => {
    if (resolvedType instanceof protobuf().Type) return comparableJson(resolvedType, item, manner);
    if (manner.view === 'queried' && (type === 'float' || type === 'double')) return queriedFloat(JSON.stringify(item));
    return longType.test(type) ? String(item) : JSON.stringify(item);
  };
  if (value === null) return 'null';
  if (field.map) {
    return `{${Object.entries(value as object).map(([key, item]) => `${JSON.stringify(key)}:${itemJson(item)}`)}}`;
  }
  return field.repeated ? `[${(value as unknown[]).map(itemJson).join()}]` : itemJson(value);
}

/** Returns the default value of a field, or null if the field can be absent. */
export function defaultOf({ resolvedType, type, repeated, map, hasPresence }: Protobuf.Field): unknown {
  if (repeated || map) return repeated ? [] : {};
  if (hasPresence || resolvedType instanceof protobuf().Type) return null;
  if (resolvedType instanceof protobuf().Enum) return resolvedType.valuesById[0] ?? 0;
  return type === 'string' || type === 'bytes' ? '' : type === 'bool' ? false : 0;
}
