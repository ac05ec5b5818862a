import { onDemand } from '../../runtime/on-demand.ts';
import { attempt, type Codec, isUnsafeInteger, parseJson } from '../codec.ts';
import { parseNumbersAsText } from '../json/text.ts';
import { declaring } from '../schema-fields.ts';
import { avroMayMakeUp } from '../verbatim.ts';
import type { RowType } from '../versions/shape.ts';
import { MalformedError, Walk } from './bounds.ts';
import { avroReader } from './fields.ts';
import { base64Json, bytesOf, primitives } from './scalars.ts';
import { avroShape, shortName } from './shape.ts';
import { Draft, isObject, mismatch, Names, pathTo, type Reading, type Type } from './type.ts';
import { typeNameOf, typeOf } from './types.ts';

/**
 * Maps each codec to a function that decodes Avro bytes to JSON in which each union's value is labeled with the name of
 * its branch. A write uses that JSON to choose the same branches as the stored value.
 */
const namedReaders = new WeakMap<Codec, (bytes: Buffer) => string>();

/**
 * Returns a codec between Avro data and JSON. `references` are the schemas whose types `schema` uses; each must come
 * after the schemas that it needs. Throws a `SchemaRefusedError`.
 *
 * avsc is not used here. It makes JavaScript values, which cannot hold a long, and refuses schemas with invalid
 * defaults, which registries are full of.
 */
export function avroCodec(schema: string, references: readonly string[], isConnect = false): Codec {
  // A long's default value may have more digits than a JavaScript number can hold, so such numbers are parsed as text.
  const parse = (text: string): unknown => parseNumbersAsText(text, isUnsafeInteger);
  const parsed = parse(schema);
  const types: Partial<Record<Reading, Type>> = {};
  let hasChoices = false;
  const compiled = (reading: Reading): Type => {
    const names = Object.assign(new Names(), { reading, isConnect });
    for (const reference of references) typeOf(parse(reference), names, '');
    const type = typeOf(parsed, names, '');
    hasChoices = names.hasChoices;
    return type;
  };
  const type = compiled('shown');
  const reader = (reading: Reading) => (bytes: Buffer) => {
    // If the whole schema is `bytes`, Confluent's serializer writes the bytes without a length prefix.
    if (type === primitives.bytes) return base64Json(bytes);
    const walk = new Walk(bytes, 0);
    types[reading] ??= reading === 'shown' ? type : compiled(reading);
    const json = types[reading].read(walk);
    if (walk.at !== bytes.length) throw new MalformedError('bytes are left over');
    return json;
  };
  const fields = isObject(parsed) && Array.isArray(parsed.fields) ? parsed.fields : [];
  const typeNames = [parsed]
    .flat()
    .map((branch) => typeNameOf(branch, ''))
    .map((name) => (Object.hasOwn(primitives, name) || name === 'array' || name === 'map' ? undefined : name));
  const declared = [parsed].flat().map((branch) => declaring(branch, () => references.map(parse), isConnect));
  const branchOf = (bytes: Buffer): number => (Array.isArray(parsed) ? new Walk(bytes, 0).long() : 0);
  const comparable = reader('comparable');
  /**
   * Normalizes a key by decoding and encoding it. If its JSON fits several branches of a union, the first branch is
   * used, so that a look-up by that JSON finds the key.
   */
  const asWritten = (bytes: Buffer): Buffer => attempt(() => codec.write(codec.read(bytes))) ?? bytes;
  const rowTypes = (): RowType[] => {
    types.queried ??= compiled('queried');
    const [shown, queried] = [type, types.queried].map((each) =>
      Array.isArray(parsed) ? each.layout!.inner! : [each],
    );
    return shown!.flatMap((branch, i) => {
      const [record] = avroShape(branch, queried![i]!).records ?? [];
      const answersTo = (name: string): boolean => record!.ids.includes(shortName(name));
      return record === undefined ? [] : { name: typeNames[i] ?? '', record, answersTo, declared: declared[i]! };
    });
  };
  let forConnect: Codec | undefined;
  const codec: Codec = {
    read: reader('shown'),
    comparable: hasChoices ? (bytes) => comparable(asWritten(bytes)) : comparable,
    queried: reader('queried'),
    fieldReader: (root) => {
      types.queried ??= compiled('queried');
      return type === primitives.bytes ? undefined : avroReader(types.queried, root);
    },
    mayMakeUp: (text) => avroMayMakeUp(type, text),
    names: [Array.isArray(parsed) ? 'union' : typeNameOf(parsed, '')],
    branchLength: (bytes) => {
      const walk = new Walk(bytes, 0);
      if (Array.isArray(parsed)) walk.long();
      return walk.at;
    },
    typeOf: (bytes) => typeNames[branchOf(bytes)],
    fieldsOf: (bytes, hasEvents) => declared[branchOf(bytes)]?.(hasEvents),
    rowTypes: onDemand(rowTypes),
    onlyField: fields.length === 1 ? (fields[0] as { name: string }).name : undefined,
    forConnect: () => {
      forConnect ??= avroCodec(schema, references, true);
      return forConnect;
    },
    write(json, { like, isEdit = false, key } = {}) {
      const value = parseJson(json);
      if (type === primitives.bytes) return bytesOf(value) ?? mismatch('', type.label, value);
      const draft = new Draft();
      draft.isEdit = isEdit;
      draft.key = key;
      const stored = like && attempt(() => namedReaders.get(like.codec)?.(like.bytes));
      if (stored !== undefined) draft.branches = branchesIn(JSON.parse(stored), '', new Map());
      type.write(value, draft, '');
      return Buffer.concat(draft.parts);
    },
  };
  namedReaders.set(codec, reader('named'));
  return codec;
}

/** Adds to `found` the branch that each union in the value has taken, keyed by the union's path. */
function branchesIn(value: unknown, path: string, found: Map<string, string>): Map<string, string> {
  if (Array.isArray(value)) for (const [i, item] of value.entries()) branchesIn(item, `${path}[${i}]`, found);
  if (!isObject(value)) return found;
  const branch = value['\0'];
  if (Array.isArray(branch)) return branchesIn(branch[1], path, found.set(path, String(branch[0])));
  for (const [name, member] of Object.entries(value)) branchesIn(member, pathTo(path, name), found);
  return found;
}
