import { type Format, type FormatOf, json, registry, string } from '../../../src/embed/embed.ts';
import { inLibrary, type PackingName, packings } from './packings.ts';
import type { Scenario } from './scenarios.ts';
import { enveloped, framed, type SchemaName, unenveloped, unframed } from './schemas.ts';

export interface Row {
  /** The model's name for the row. */
  readonly name: string;
  /** Each of these names the row in a read or a write. */
  readonly texts: readonly string[];
  /** This names the row while it has a value. */
  readonly shortText?: string;
  /** The bytes that producers give the key. */
  readonly spellings: readonly Buffer[];
  /** The row that the texts name once this one has no record left, because a schema fills in a field. */
  readonly filledIn?: string;
}

/** The keys of one KEY_FORMAT. It decodes them without the product's code. */
export interface KeyKind {
  readonly format: string;
  /** The latest schema of the subject `TOPIC-key`. */
  readonly subject?: SchemaName;
  readonly rows: readonly Row[];
  /** Some spellings begin with this, and others do not. */
  readonly prefix: Buffer;
  /** Whether each row must exist at first, because the text of a new key fits several schemas. */
  readonly needsAllRows?: boolean;
  nameOfBytes(key: Buffer): string;
  nameOfText(text: string): string;
  /** Absent if the library has no such format. */
  readonly library?: {
    format(registryUrl: string): Format<unknown> | FormatOf<unknown>;
    keyOf(text: string): unknown;
  };
}

const words = ['north/1', 'north/2', 'north/3', 'south/1', 'south/2', 'south/3'];
const ids = [1, 2, 3, 4, 5];
const same = (text: string): string => text;

/** Returns JSON with the fields in the order of their names. */
function nameOf(key: unknown): string {
  const { at } = key as { at?: string };
  if (typeof at === 'string') return JSON.stringify({ at: new Date(at) });
  return JSON.stringify(key, typeof key === 'object' ? Object.keys(key!).sort() : undefined);
}

const nameOfJson = (text: string): string => nameOf(JSON.parse(text));

function spaced(text: string): string {
  return text.replaceAll('":', '": ').replaceAll(',', ', ');
}

function plainKeys(): KeyKind {
  return {
    format: 'auto',
    rows: words.map((name) => ({ name, texts: [name], spellings: [Buffer.from(name)] })),
    prefix: Buffer.from('north/'),
    nameOfBytes: String,
    nameOfText: same,
    library: { format: () => string as Format<unknown>, keyOf: same },
  };
}

function jsonKeys(): KeyKind {
  const rowOf = (texts: string[]): Row => ({
    name: nameOfJson(texts[0]!),
    texts,
    spellings: texts.map((text) => Buffer.from(text)),
  });
  const pairs = words.slice(0, 5).map((word) => {
    const shop = word.slice(0, -2);
    const item = Number(word.at(-1));
    const text = JSON.stringify({ shop, item });
    return rowOf([text, JSON.stringify({ item, shop }), spaced(text), text.replace('}', '.0}')]);
  });
  return {
    format: 'json',
    rows: [...pairs, { ...rowOf(['{"id":42}', '{"id": 42}']), shortText: '42' }],
    prefix: Buffer.from('{"shop":"north"'),
    nameOfBytes: (key) => nameOfJson(key.toString()),
    nameOfText: nameOfJson,
    library: { format: () => json(), keyOf: JSON.parse },
  };
}

/** With two versions, the second schema has an optional field, and two ids have a row under each schema. */
function rowsWithIds(versions: number, narrow: (key: object) => Buffer[], wide: (key: object) => Buffer[]): Row[] {
  const rowOf = (key: object, spell: typeof narrow): Row => {
    const text = JSON.stringify(key);
    return { name: nameOf(key), texts: [text, spaced(text)], spellings: spell(key) };
  };
  const wideRows = new Map(versions === 1 ? [] : [2, 3].map((id) => [id, rowOf({ id, region: null }, wide)]));
  const narrowRows = ids.map((id) => {
    const filledIn = wideRows.get(id)?.name;
    return { ...rowOf({ id }, narrow), shortText: String(id), ...(filledIn && { filledIn }) };
  });
  return [...narrowRows, ...wideRows.values()];
}

function rowWithTime(): Row {
  const times = ['2026-03-01T10:00:00.000000Z', '2026-03-01T10:00:00Z', '2026-03-01T11:00:00+01:00'];
  return {
    name: nameOf({ at: times[0] }),
    texts: [...times, '2026-03-01 10:00:00+00'].map((at) => JSON.stringify({ at })),
    spellings: times.map((at) => Buffer.from(enveloped('Key', { at }))),
  };
}

function connectKeys(versions: number): KeyKind {
  const spell = (key: object): Buffer[] => {
    const third = versions === 1 ? JSON.stringify(key) : enveloped('Renamed', key);
    return [enveloped('Key', key), spaced(enveloped('Key', key)), third].map((text) => Buffer.from(text));
  };
  return {
    format: 'connect',
    rows: [...rowsWithIds(versions, spell, spell), ...(versions === 1 ? [] : [rowWithTime()])],
    prefix: Buffer.from('{"schema":{"name":"Key"'),
    needsAllRows: versions > 1,
    nameOfBytes: (key) => nameOf(unenveloped(key)),
    nameOfText: nameOfJson,
  };
}

function registryKeys(versions: number): KeyKind {
  const narrow = (key: object): Buffer[] => [framed('id', key), framed('idAgain', key)];
  return {
    format: 'registry',
    subject: versions === 1 ? 'id' : 'idAndRegion',
    rows: rowsWithIds(versions, narrow, (key) => [framed('idAndRegion', key)]),
    prefix: framed('id', { id: 0 }).subarray(0, -1),
    needsAllRows: versions > 1,
    nameOfBytes: (key) => nameOf(unframed(key)),
    nameOfText: nameOfJson,
    library: { format: (url) => registry({ url }), keyOf: same },
  };
}

/** Some producers write Avro strings, and others plain text. */
function autoKeys(versions: number): KeyKind {
  const schemas = (['text', 'textAgain'] as const).slice(0, versions);
  const spell = (name: string): Buffer[] => [...schemas.map((schema) => framed(schema, name)), Buffer.from(name)];
  return {
    format: 'auto',
    subject: schemas.at(-1)!,
    rows: words.map((name) => ({ name, texts: [name], spellings: spell(name) })),
    prefix: Buffer.from('north/'),
    nameOfBytes: (key) => String(key[0] === 0 ? unframed(key) : key),
    nameOfText: same,
  };
}

/**
 * Returns keys that have the texts of `jsonRows`, and the bytes of another format. Each order of the fields has its own
 * spellings.
 */
function packedKeys(format: PackingName, jsonRows = jsonKeys().rows): KeyKind {
  const { spell, decode } = packings[format];
  const spellingsOf = ({ texts }: Row): Buffer[] => texts.slice(0, 2).flatMap((text) => spell(JSON.parse(text)));
  const rows = jsonRows.map((row) => ({ ...row, spellings: spellingsOf(row) }));
  const one = rows[0]!.spellings[0]!;
  const other = rows[1]!.spellings[0]!;
  return {
    format,
    rows,
    prefix: one.subarray(
      0,
      one.findIndex((byte, i) => byte !== other[i]),
    ),
    nameOfBytes: (key) => nameOf(decode(key)),
    nameOfText: nameOfJson,
    library: { format: () => inLibrary(format), keyOf: same },
  };
}

/** Returns the rows of `jsonKeys` that have a shop and an item, with these names for the two fields. */
function shopRows(shop = 'shop', item = 'item'): Row[] {
  return jsonKeys()
    .rows.slice(0, -1)
    .map((row) => {
      const texts = row.texts.map((text) => text.replace('shop', shop).replace('item', item));
      return { ...row, name: nameOfJson(texts[0]!), texts };
    });
}

/** Protobuf writes no bytes for a key whose fields all have their defaults, unless a producer spells them out. */
function protobufKeys(): KeyKind {
  const kind = packedKeys('protobuf/model.Key', shopRows());
  const spellings = [Buffer.alloc(0), Buffer.from('0a001000', 'hex')];
  const defaults: Row = { name: '{}', texts: ['{}', '{"item":0,"shop":""}'], spellings };
  const named = (name: string): string => (name === defaults.texts[1] ? defaults.name : name);
  return {
    ...kind,
    rows: [...kind.rows, defaults],
    nameOfBytes: (key) => named(kind.nameOfBytes(key)),
    nameOfText: (text) => named(kind.nameOfText(text)),
  };
}

function realKeys(format: 'float' | 'double'): KeyKind {
  const rowOf = (number: number): Row => {
    const bytes = Buffer.from((format === 'float' ? Float32Array : Float64Array).of(number).buffer).reverse();
    return {
      name: String(number),
      texts: [String(number), number.toFixed(3), number.toExponential()],
      spellings: [bytes],
    };
  };
  return {
    format,
    rows: [1.5, 0.7, 1, 0, -3, 19.99].map(rowOf),
    prefix: Buffer.from([0x3f]),
    nameOfBytes: (key) => String(format === 'float' ? Number(key.readFloatBE().toPrecision(6)) : key.readDoubleBE()),
    nameOfText: (text) => String(Number(text)),
    library: { format: () => inLibrary(format), keyOf: same },
  };
}

/** `fields` are those that follow the key, in the order of their bytes. */
function windowKeys(format: Extract<Scenario['keys'], `${string}-window${string}`>, fields: string[]): KeyKind {
  const rowOf = (word: string): Row => {
    const key = word.slice(0, -2);
    const item = Number(word.at(-1));
    // Two windows of each key differ only in their end or their sequence, if the format has one.
    const start = Date.UTC(2026, 2, 1, fields.length > 1 ? item % 2 : item);
    const numbers: Record<string, number> = { start, end: start + item, sequence: item };
    const textWith = (time: (ms: number) => unknown): string => {
      const members = fields.map((name) => [name, name === 'sequence' ? item : time(numbers[name]!)]);
      return nameOf({ key, ...Object.fromEntries(members) });
    };
    const inMadrid = (ms: number): string => new Date(ms + 3_600_000).toISOString().replace('Z', '+01:00');
    const texts = [(ms: number) => new Date(ms), inMadrid, Number].map(textWith);
    const suffix = fields.map((name) => numbers[name]!.toString(16).padStart(name === 'sequence' ? 8 : 16, '0'));
    return {
      name: texts[0]!,
      texts,
      spellings: [Buffer.concat([Buffer.from(key), Buffer.from(suffix.join(''), 'hex')])],
    };
  };
  const rows = words.map(rowOf);
  return {
    format,
    rows,
    prefix: Buffer.from('north'),
    nameOfBytes: (key) => rows.find(({ spellings }) => spellings[0]!.equals(key))?.name ?? key.toString('hex'),
    nameOfText: nameOfJson,
    library: { format: () => inLibrary(format), keyOf: same },
  };
}

export const keyKinds: Readonly<Record<Scenario['keys'], (versions: number) => KeyKind>> = {
  plain: plainKeys,
  json: jsonKeys,
  connect: connectKeys,
  registry: registryKeys,
  auto: autoKeys,
  msgpack: () => packedKeys('msgpack'),
  cbor: () => packedKeys('cbor'),
  'padded-json': () => packedKeys('padded-json'),
  gzip: () => packedKeys('gzip'),
  'avro/model.Key': () => packedKeys('avro/model.Key', shopRows()),
  'protobuf/model.Key': protobufKeys,
  protobuf: () => packedKeys('protobuf', shopRows('1', '2')),
  float: () => realKeys('float'),
  double: () => realKeys('double'),
  'time-window': () => windowKeys('time-window', ['start']),
  'time-window-changelog': () => windowKeys('time-window-changelog', ['start', 'sequence']),
  'session-window': () => windowKeys('session-window', ['end', 'start']),
};
