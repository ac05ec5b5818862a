import avro from 'avsc';
import { registered } from '../fakes/scripted-registry.ts';
import { type Combination, pairwise } from './covering.ts';
import { packings } from './packings.ts';
import type { keySpaces } from './rights-cases.ts';
import type { Stage } from './stage.ts';
import { conditions, secret } from './view-rows.ts';

/** The formats and the kind of a table. It encodes values without the product's code. */
export interface TableKind {
  readonly keys: keyof typeof keySpaces;
  readonly settings: Readonly<Record<string, unknown>>;
  /** Whether a path leads into a text that holds JSON. */
  readonly opensTexts?: boolean;
  /** `before` is another value, which a change event has too. */
  encode(value: object, before: object, stage: Stage): Buffer | string;
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;
const asJson = (value: object): string => JSON.stringify(value);
const scalarType = (value: unknown): string => (typeof value === 'number' ? 'double' : typeof value);

/** Each row gets the schema of its own shape, so the schemas of the two tables differ in hidden fields. */
function connectSchemaOf(value: unknown): object {
  if (Array.isArray(value)) return { type: 'array', items: connectSchemaOf(value[0]), optional: true };
  if (!isObject(value)) return { type: scalarType(value ?? ''), optional: true };
  const fields = Object.entries(value).map(([field, each]) => ({ ...connectSchemaOf(each), field }));
  return { type: 'struct', fields, optional: true };
}

function avroSchemaOf(value: unknown, name: string): unknown {
  if (Array.isArray(value)) return { type: 'array', items: avroSchemaOf(value[0] ?? '', name) };
  if (!isObject(value)) return value === null ? ['null', 'string'] : scalarType(value);
  const members = Object.entries(value).filter(([field]) => /^\w+$/.test(field));
  const fields = members.map(([field, each]) => ({ name: field, type: avroSchemaOf(each, `${name}_${field}`) }));
  return { type: 'record', name, fields };
}

/** The ids below this one belong to `avroSchemas`. */
let nextSchemaId = 100;

function inAvro(value: object, _before: object, { registry }: Stage): Buffer {
  const schema = avroSchemaOf(value, 'Order');
  const frame = Buffer.alloc(5);
  frame.writeInt32BE(nextSchemaId, 1);
  registry.answers[`schemas/ids/${nextSchemaId++}`] = registered(schema);
  return Buffer.concat([frame, avro.Type.forSchema(schema as avro.Schema).toBuffer(value)]);
}

/**
 * The newest schema gives each row a hidden default, also inside a shown field, and another name for a hidden field.
 */
function underNewestSchema(value: object, before: object, stage: Stage): Buffer {
  const added = { name: 'added', type: 'string', default: `${secret} open Cadiz` };
  const address = { name: 'address', type: { type: 'record', name: 'Order_address', fields: [added] } };
  const fields = [added, address, { name: 'remark', type: 'string', aliases: ['note'] }];
  const latest = registered({ type: 'record', name: 'Order', fields }, { id: 1_000_000 });
  stage.registry.answers['subjects/Order/versions/latest'] = latest;
  return inAvro(value, before, stage);
}

function changeOf(after: object, before: object): object {
  return { before, after, source: { connector: 'postgresql', table: 'orders' }, op: 'u', ts_ms: 1 };
}

function changeWithSchema(after: object, before: object): string {
  const payload = changeOf(after, before);
  return asJson({ schema: { ...connectSchemaOf(payload), name: 'shop.orders.Envelope' }, payload });
}

const keepFields = 'no status total seen tags address items company draft buyer labels paid note'.split(' ');

export const tableKinds = {
  auto: { keys: 'plain', settings: {}, encode: asJson },
  json: { keys: 'json', settings: { valueFormat: 'json' }, encode: asJson },
  jsonLast: { keys: 'json', settings: { valueFormat: 'json-last' }, opensTexts: true, encode: asJson },
  msgpack: {
    keys: 'msgpack',
    settings: { valueFormat: 'msgpack' },
    opensTexts: true,
    encode: (value) => packings.msgpack.spell(value)[0]!,
  },
  registry: {
    keys: 'registry',
    settings: { valueFormat: 'registry', newestSchema: false },
    opensTexts: true,
    encode: inAvro,
  },
  newest: {
    keys: 'registry',
    settings: { valueFormat: 'registry', newestSchema: true },
    opensTexts: true,
    encode: underNewestSchema,
  },
  debezium: {
    keys: 'connect',
    settings: { valueFormat: 'debezium', newestSchema: false },
    opensTexts: true,
    encode: changeWithSchema,
  },
  kept: {
    keys: 'json',
    settings: { valueFormat: 'debezium', keep: 'rows', keepFields, newestSchema: false },
    opensTexts: true,
    encode: (after, before) => asJson(changeOf(after, before)),
  },
  records: { keys: 'plain', settings: { rows: 'records' }, opensTexts: true, encode: asJson },
} as const satisfies Readonly<Record<string, TableKind>>;

const dimensions = {
  table: Object.keys(tableKinds).filter((name) => name !== 'jsonLast') as (keyof typeof tableKinds)[],
  condition: Object.keys(conditions) as (keyof typeof conditions)[],
  /** What finds the rows besides a pass over all of them. */
  path: [false, 'indexes', 'columns'],
  types: [false, true],
  partitions: [1, 3],
  /** Whether the node of one table restarts from its snapshot. */
  restart: [false, true],
} as const;

export type ViewCase = Combination<typeof dimensions> & {
  /** `bulk` gives rows of the view large hidden fields, and `crowd` adds thousands of foreign rows. */
  readonly load: false | 'bulk' | 'crowd';
  readonly sql: boolean;
  /** If the run ends with writes through the view, this is the number of each table's nodes. */
  readonly writes: false | 1 | 3;
  /** If three nodes divide the tables, this is their PARTITIONER. The rows lie in any partition. */
  readonly shard?: 'auto' | 'murmur2';
};

/** Without a filter, each record is a row of the view, also a tombstone. */
const withoutOutside = 'condition=none table=records';

/** Loads and SQL cost more than all the rest of a run, so few cases have them. */
const pairedCases: readonly ViewCase[] = pairwise(dimensions, [withoutOutside]).map((each, i) => ({
  ...each,
  load: each.table !== 'debezium' && (i % 7 === 1 ? 'bulk' : i % 14 === 2 && 'crowd'),
  sql: i % 13 === 0,
  // Writes and further nodes take seconds, so each kind of table has them in one case.
  writes: [1, 6, 12].includes(i) ? 3 : [3, 5, 8, 9, 10].includes(i) && 1,
}));

const dividedCases = pairedCases
  .filter(({ table }, i) => table !== 'records' && i < 18)
  .map((each, i): ViewCase => {
    // A new key is spelled like the node's newest one. These tables mix forms of keys, so that would differ by node.
    const writes = !['json', 'msgpack'].includes(each.table) && each.writes;
    return { ...each, writes, partitions: 3, sql: i % 4 === 0 || i === 2, shard: i % 3 === 2 ? 'auto' : 'murmur2' };
  });

/** The format `json-last` is read as other decoded formats are, so one case is enough. */
export const viewCases: readonly ViewCase[] = [
  ...pairedCases,
  { ...pairedCases[3]!, table: 'jsonLast', path: 'indexes', restart: true },
  ...dividedCases,
];

/** The short form has neither SQL nor a crowd, and large fields only once. */
export function suitsShortForm(viewCase: ViewCase): boolean {
  return viewCase === viewCases[1] || (!viewCase.sql && !viewCase.load);
}
