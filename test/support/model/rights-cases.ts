import { type PackingName, packings } from './packings.ts';
import { enveloped, framed, inGlue, type SchemaName } from './schemas.ts';

/** A key as a client names it, and as the topic has it. */
export interface Key {
  readonly text: string;
  readonly bytes: Buffer;
}

/** The keys of one KEY_FORMAT, on both sides of a token's prefixes. */
export interface KeySpace {
  readonly format: string;
  readonly subject?: SchemaName;
  /** The token's prefixes. The first one is that of `own`. */
  readonly prefixes: readonly Buffer[];
  /** A key with the token's prefix. */
  own(item: number): Key;
  /** Other spellings of the same key, without the prefix. */
  respelled(item: number): readonly Buffer[];
  /** A key that cannot have the prefix, in each style of other producers. */
  foreign(item: number): readonly Key[];
  readonly isOfGlue?: true;
  /** Keys without a prefix of the token whose short form has one. */
  readonly collisions: readonly { readonly short: string; readonly bytes: Buffer }[];
}

const spaced = (text: string): string => text.replaceAll('":', '": ').replaceAll(',"', ', "');
const plainKey = (text: string): Key => ({ text, bytes: Buffer.from(text) });
const north = (item: number) => ({ shop: 'north', item });
const south = (item: number) => ({ shop: 'south', item });
const reversed = ({ shop, item }: { shop: string; item: number }) => ({ item, shop });

/** `spell` returns the spellings of a record. The first one of a northern key begins with `prefix`. */
function records(format: string, prefix: Buffer, spell: (key: ReturnType<typeof north>) => Buffer[]): KeySpace {
  return {
    format,
    prefixes: [prefix],
    own: (item) => ({ text: JSON.stringify(north(item)), bytes: spell(north(item))[0]! }),
    respelled: (item) => spell(north(item)).slice(1),
    foreign: (item) => spell(south(item)).map((bytes) => ({ text: JSON.stringify(south(item)), bytes })),
    collisions: [],
  };
}

function inStyles(write: (key: object) => string): (key: ReturnType<typeof north>) => Buffer[] {
  return (key) => [write(key), write(reversed(key)), spaced(write(key))].map((text) => Buffer.from(text));
}

const inEnvelope = (key: object): string => enveloped('Key', key);

export const keySpaces = {
  plain: {
    format: 'auto',
    prefixes: [Buffer.from('north/'), Buffer.from('4')],
    own: (item) => plainKey(`north/${item}`),
    respelled: () => [],
    foreign: (item) => ['east/', 'north', 'south/'].map((start) => plainKey(start + item)),
    collisions: [{ short: '42', bytes: Buffer.from('{"id":42}') }],
  },
  json: {
    ...records('json', Buffer.from('{"shop":"north"'), inStyles(JSON.stringify)),
    prefixes: [Buffer.from('{"shop":"north"'), Buffer.from('4')],
    collisions: [42, 43].map((id) => ({ short: String(id), bytes: Buffer.from(`{"id":${id}}`) })),
  },
  connect: records('connect', Buffer.from(inEnvelope(north(1)).replace(/,"item":1.*/, '')), inStyles(inEnvelope)),
  registry: {
    ...records('registry', framed('shopAndItem', north(0)).subarray(0, -1), (key) => [
      framed('shopAndItem', key),
      framed('itemAndShop', key),
    ]),
    subject: 'shopAndItem',
  },
  glue: {
    ...records('registry', inGlue('shopAndItem', north(0), false).subarray(0, -1), (key) =>
      [false, true].map((isCompressed) => inGlue('shopAndItem', key, isCompressed)),
    ),
    isOfGlue: true,
  },
  msgpack: records('msgpack', packings.msgpack.spell(north(0))[0]!.subarray(0, -1), (key) =>
    [key, reversed(key)].map((each) => packings.msgpack.spell(each)[0]!),
  ),
} as const satisfies Readonly<Record<string, KeySpace>>;

export interface RightsCase {
  readonly keys: keyof typeof keySpaces;
  /** The VALUE_FORMAT. By default, it is `auto`, and the values are JSON. */
  readonly values?: PackingName;
  readonly shard: boolean;
  /** Further foreign keys. A scan passes over at most 64,000 keys for one page. */
  readonly crowd: number;
  /** Whether the table has `keep: rows` and `keepFields`, and so is read-only. */
  readonly keep?: boolean;
  /** Whether the table has `maxAge`, and so refuses an undo. */
  readonly maxAge?: boolean;
  /** Whether the table has `keepWhere`, and so refuses to show its past. It needs `keep`. */
  readonly keepWhere?: boolean;
  /** Whether the token with the prefixes is a JWT, whose claims give them. The keys must be `plain`. */
  readonly claims?: boolean;
  /** Whether the nodes go without BITACORA_REDIS_PREFIXES, as they do by default. */
  readonly noPrefixes?: boolean;
}

export const rightsCases: readonly RightsCase[] = [
  ...[false, true].flatMap((shard) =>
    (['plain', 'json', 'connect', 'registry'] as const).map((keys) => ({ keys, shard, crowd: 0 })),
  ),
  { keys: 'json', shard: false, crowd: 64_100 },
  { keys: 'connect', shard: false, crowd: 0, keep: true, maxAge: true },
  { keys: 'json', shard: true, crowd: 0, keep: true },
  { keys: 'msgpack', values: 'gzip', shard: false, crowd: 0 },
  { keys: 'msgpack', values: 'cbor', shard: true, crowd: 0, keep: true },
  { keys: 'plain', shard: false, crowd: 0, claims: true, noPrefixes: true },
  { keys: 'plain', shard: true, crowd: 0, claims: true },
  { keys: 'glue', values: 'gzip', shard: false, crowd: 0 },
  { keys: 'plain', shard: false, crowd: 0, keep: true, keepWhere: true },
  { keys: 'json', shard: true, crowd: 0, keep: true, keepWhere: true },
  { keys: 'json', shard: true, crowd: 0, maxAge: true },
  { keys: 'msgpack', values: 'gzip', shard: false, crowd: 0, maxAge: true },
];
