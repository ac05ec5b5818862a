import { MismatchError, utf8Of } from '../codec.ts';
import { decimalName, variableDecimalName } from '../connect/types.ts';
import { Decimals } from '../decimals.ts';
import { queriedFloat } from '../numbers.ts';
import { avroTimes, connectTimes, isTimeText } from '../times/numbered.ts';
import {
  asNumber,
  connectDecimal,
  dateOrTime,
  decimal,
  decimalRecord,
  enumeration,
  fixed,
  primitives,
  timeText,
} from './scalars.ts';
import {
  isObject,
  type Json,
  malformed,
  mismatch,
  type Names,
  pathTo,
  type RecordField,
  refuse,
  shown,
  type Type,
} from './type.ts';

/** The length limit for names. A value of a few bytes may repeat a name ten thousand times in its JSON. */
const nameLengthMax = 255;

export function typeOf(schema: unknown, names: Names, namespace: string): Type {
  if (typeof schema === 'string') {
    const type = Object.hasOwn(primitives, schema)
      ? primitives[schema as keyof typeof primitives]
      : (names.get(fullName(schema, namespace)) ?? names.get(schema));
    if (names.reading === 'queried' && (type === primitives.float || type === primitives.double)) {
      return { ...type, read: (walk) => queriedFloat(type.read(walk)) };
    }
    return type === primitives.long
      ? asNumber(type, names)
      : (type ?? refuse(`the type ${shown(schema)} is not defined`));
  }
  if (Array.isArray(schema)) {
    names.hasChoices ||= schema.filter((branch) => branch !== 'null').length > 1;
    const branches = schema.map((branch) => typeOf(branch, names, namespace));
    return union(
      branches,
      schema.map((branch) => typeNameOf(branch, namespace)),
      names.reading === 'named',
    );
  }
  if (!isObject(schema)) return refuse(`${shown(schema)} is not a type`);
  switch (schema.type) {
    case 'record':
    case 'error': {
      const type = record(schema, names, namespace);
      const isDecimal = names.isConnect && schema['connect.name'] === variableDecimalName;
      return isDecimal ? named(schema, names, namespace, decimalRecord(type, names)) : type;
    }
    case 'enum':
      return named(schema, names, namespace, enumeration(listOf(schema.symbols).map(checkedName)));
    case 'fixed':
      return named(schema, names, namespace, fixed(schema, names));
    case 'array':
      return array(typeOf(schema.items, names, namespace));
    case 'map':
      return map(typeOf(schema.values, names, namespace));
    case 'bytes': {
      const decimals = schema.logicalType === 'decimal' ? Decimals.of(schema) : undefined;
      if (decimals !== undefined) return asNumber(decimal(decimals), names);
      return names.isConnect && schema['connect.name'] === decimalName
        ? connectDecimal(schema, names)
        : primitives.bytes;
    }
    default: {
      const ownName = names.isConnect && /^(int|long)$/.test(String(schema.type)) ? String(schema['connect.name']) : '';
      const time = Object.hasOwn(connectTimes, ownName)
        ? connectTimes[ownName]
        : avroTimes[`${schema.type} ${schema.logicalType}`];
      const type = typeOf(schema.type, names, namespace);
      const view = names.reading === 'named' ? 'shown' : names.reading;
      if (names.isConnect && type === primitives.string && isTimeText(schema['connect.name'])) {
        return timeText(schema['connect.name'], view);
      }
      return time === undefined ? type : dateOrTime(type, time, view);
    }
  }
}

/** Returns the name that identifies a type among the branches of a union. */
export function typeNameOf(schema: unknown, namespace: string): string {
  if (!isObject(schema)) {
    return Object.hasOwn(primitives, String(schema)) ? String(schema) : fullName(String(schema), namespace);
  }
  const isNamed = typeof schema.name === 'string' && /^(record|error|enum|fixed)$/.test(String(schema.type));
  return isNamed ? fullName(schema.name as string, namespaceOf(schema, namespace)) : String(schema.type);
}

function array(item: Type): Type {
  return {
    label: 'an array',
    layout: { kind: 'array', inner: [item] },
    read: (walk) => {
      const items: string[] = [];
      walk.blocks((each) => items.push(each.nested(item.read)));
      return `[${items.join()}]`;
    },
    write: (value, draft, path) => {
      const items = Array.isArray(value) ? value : mismatch(path, 'an array', value);
      if (items.length > 0) draft.long(BigInt(items.length));
      for (const [i, each] of items.entries()) draft.nested(item, each, `${path}[${i}]`);
      draft.long(0n);
    },
    accepts: Array.isArray,
  };
}

function map(type: Type): Type {
  return {
    label: 'an object',
    layout: { kind: 'map', inner: [primitives.string, type] },
    read: (walk) => {
      const members: string[] = [];
      walk.blocks((each) => {
        const name = primitives.string.read(each);
        members.push(`${name}:${each.nested(type.read)}`);
      });
      return `{${members.join()}}`;
    },
    write: (value, draft, path) => {
      const members = Object.entries(isObject(value) ? value : mismatch(path, 'an object', value));
      if (members.length > 0) draft.long(BigInt(members.length));
      for (const [name, each] of members) {
        draft.lengthPrefixed(utf8Of(name));
        draft.nested(type, each, pathTo(path, name));
      }
      draft.long(0n);
    },
    accepts: isObject,
  };
}

/**
 * Returns the type of a union. For readability, a value's JSON does not name its branch, unless `showsNames` is set for
 * internal use. On a write, a value that fits several branches takes the branch of the stored value that it replaces,
 * or else the first that fits. A client can choose a branch with `{"NAME":VALUE}`, as in Avro's own JSON.
 */
function union(branches: readonly Type[], names: readonly string[], showsNames: boolean): Type {
  const label = branches.map((branch) => branch.label).join(' or ');
  const namedIn = (value: unknown): number => {
    const [name, ...others] = isObject(value) ? Object.keys(value) : [];
    return others.length === 0 && name !== undefined ? names.indexOf(name) : -1;
  };
  const objectBranch = branches.findIndex((branch) => branch.label === 'an object');
  const fitting = (value: unknown): number => branches.findIndex((branch) => branch.accepts(value));
  return {
    label,
    layout: { kind: 'union', inner: branches },
    read: (walk) => {
      const index = walk.long();
      const json = walk.nested((branches[index] ?? malformed('a union has no such branch')).read);
      return showsNames ? `{"\\u0000":[${JSON.stringify(names[index])},${json}]}` : json;
    },
    write: (given, draft, path) => {
      const kept = names.indexOf(draft.branches?.get(path) as string);
      let index = branches[kept]?.accepts(given) ? kept : fitting(given);
      let value = given;
      if (index < 0 && draft.key !== undefined) index = branches.findIndex((branch) => branch.accepts(given, true));
      if (index < 0 && namedIn(given) >= 0) {
        index = namedIn(given);
        value = Object.values(given as Json)[0];
      }
      // If an object fits no branch, the first branch for objects is tried anyway, because its error message names the
      // member that is wrong.
      if (index < 0 && isObject(value)) index = objectBranch;
      if (index < 0 && draft.isDefault) index = 0;
      const branch = branches[index] ?? mismatch(path, label, value);
      draft.long(BigInt(index));
      draft.nested(branch, value, path);
    },
    accepts: (value) => fitting(value) >= 0 || namedIn(value) >= 0 || (isObject(value) && objectBranch >= 0),
  };
}

function record(schema: Json, names: Names, namespace: string): Type {
  const fields: RecordField[] = [];
  const fieldNames = new Set<string>();
  const isField = (name: string): boolean => fieldNames.has(name);
  const layout = { kind: 'record' as const, names: [] as string[], inner: [] as Type[] };
  const type: Type = {
    label: 'an object',
    layout,
    record: { names: [String(schema.name), ...aliasesIn(schema.aliases)], fields },
    read: (walk) => {
      let json = '{';
      for (const field of fields) json += field.opening + walk.nested(field.type.read);
      return `${json}}`;
    },
    write: (value, draft, path) => {
      const members = isObject(value) ? value : mismatch(path, 'an object', value);
      const unknown = Object.keys(members).find((name) => !isField(name));
      if (unknown !== undefined) throw new MismatchError(`the schema has no field ${shown(pathTo(path, unknown))}`);
      for (const field of fields) {
        const inner = pathTo(path, field.name);
        if (Object.hasOwn(members, field.name)) draft.nested(field.type, members[field.name], inner);
        else if (field.default === undefined) {
          if (!draft.isEdit || !field.type.accepts(null)) {
            throw new MismatchError(`the field ${shown(inner)} is missing`);
          }
          draft.nested(field.type, null, inner);
        } else {
          const { isDefault } = draft;
          draft.isDefault = true;
          draft.nested(field.type, field.default, inner);
          draft.isDefault = isDefault;
        }
      }
    },
    accepts: (value) =>
      isObject(value) &&
      Object.keys(value).every(isField) &&
      fields.every((field) => field.default !== undefined || Object.hasOwn(value, field.name)),
  };
  // The record is registered before its fields are compiled, because a field may be of this very type.
  named(schema, names, namespace, type);
  const inside = namespaceOf(schema, namespace);
  for (const field of listOf(schema.fields)) {
    const {
      name: given,
      aliases,
      type: fieldType,
      default: fallback,
    } = isObject(field) ? field : refuse('a field is no object');
    const name = checkedName(given);
    const opening = `${fields.length === 0 ? '' : ','}${JSON.stringify(name)}:`;
    fieldNames.add(name);
    fields.push({
      name,
      aliases: aliasesIn(aliases),
      opening,
      type: typeOf(fieldType, names, inside),
      default: fallback,
    });
    layout.names.push(name);
    layout.inner.push(fields.at(-1)!.type);
  }
  return type;
}

function named(schema: Json, names: Names, namespace: string, type: Type): Type {
  // avsc may write schemas in which a record, enum or fixed has no name. Nothing can refer to such a type, so it is not
  // registered.
  if (schema.name !== undefined) names.set(fullName(checkedName(schema.name), namespaceOf(schema, namespace)), type);
  return type;
}

function namespaceOf({ name, namespace }: Json, enclosing: string): string {
  const ownName = String(name);
  if (ownName.includes('.')) return ownName.slice(0, ownName.lastIndexOf('.'));
  return typeof namespace === 'string' ? namespace : enclosing;
}

function fullName(name: string, namespace: string): string {
  return name.includes('.') || namespace === '' ? name : `${namespace}.${name}`;
}

function checkedName(name: unknown): string {
  if (typeof name === 'string' && name.length <= nameLengthMax) return name;
  return refuse(`a name is missing or has more than ${nameLengthMax} characters`);
}

function aliasesIn(value: unknown): string[] {
  return Array.isArray(value) ? value.map(String) : [];
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : refuse('a record has no fields, or an enum no symbols');
}
