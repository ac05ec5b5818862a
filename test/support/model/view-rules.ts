import type { Request } from './doors.ts';
import type { ViewCase } from './view-cases.ts';

type Table = ViewCase['table'];

/** A write through the view, with the status or the error code that it must get. */
export interface ViewWrite extends Request {
  readonly method: string;
  readonly path?: string;
  readonly token?: string;
  readonly outcome: number | string;
}

/** The row has these fields before the first update, so that its Avro schema has them too. */
export const writable = { status: 'open', total: 5, tags: ['gift'], address: { city: 'Jerez' } };

/** The shown fields of all rows fit into this, but large hidden fields would not. */
const bytesMax = 12_000;
const oversized = { status: 'x'.repeat(bytesMax - 500) };

/** Whether a node refuses a configuration that has rules for this table. */
export function takesNoWrites(table: Table): boolean {
  return ['debezium', 'kept', 'records'].includes(table);
}

/** Returns the settings of the view for writes. `company` puts a new row into the view. */
export function rulesFor(table: Table, company: unknown): object {
  if (takesNoWrites(table)) return {};
  const fields = ['status', 'total', 'tags', 'address.city'];
  // Rows have values of several kinds in `total`, which therefore has no fixed type.
  const rule = { fields, nested: ['status', 'tags', 'total'], check: { status: { $ne: 'lost' } } };
  const shop = { $claim: 'shop' };
  return {
    bytesMax,
    insert: { ...rule, check: { ...rule.check, shop }, set: { company, shop, author: { $claim: 'sub' } } },
    update: { ...rule, where: { total: { $lt: 100 } } },
    delete: { where: { status: 'sent' } },
  };
}

/** No rule takes these bodies, whatever the row is. */
const misfits = [
  ...[{ company: 'rival' }, { company: null }, { note: null }, { no: 1 }, { items: [{ sku: 'bell' }] }],
  ...[{ 'address.city': 'Cadiz' }, { 'status.x': null }, { address: { 'city.x': null } }, { 'tags.0': 'rush' }],
  ...[{ address: null }, { address: {} }, { address: { zip: null } }, { address: [{ city: 'Cadiz' }] }],
  ...[{ address: { city: { x: 1 } } }, [{ total: 1 }]],
  ...[
    '{"status":"lost","st\\u0061tus":"open"}',
    '{"address":{"city":"Cadiz"},"address":{"zip":1}}',
    '{"address":{"city":"Cadiz","city":"Jerez"}}',
    '{"tags":[{"x":1,"x":2}]}',
  ].map((text) => Buffer.from(text)),
];

const hasAvro = (table: Table): boolean => table === 'registry' || table === 'newest';

/** Returns the updates of a row that begins as `writable`, in their order. */
export function updatesOf(table: Table): ViewWrite[] {
  const headers = { 'Content-Type': 'application/merge-patch+json' };
  const update = (body: object, outcome: ViewWrite['outcome']) => ({ method: 'PATCH', headers, body, outcome });
  const judged = (body: object, outcome: ViewWrite['outcome']) =>
    update(body, table === 'msgpack' ? 'read_only' : outcome);
  // The Avro schema of the row has only texts in these fields.
  const unlessAvro = (outcome: ViewWrite['outcome']) => (hasAvro(table) ? 'value_mismatch' : outcome);
  return [
    judged({ address: { city: 'Cadiz' } }, 200),
    ...misfits.map((body) => update(body, 'value_mismatch')),
    judged({ tags: ['rush', 'bulk'], total: 0.7 }, 200),
    judged(oversized, 'view_full'),
    judged({ status: 'lost', total: 1 }, 'rule_failed'),
    judged({ status: ['open'] }, unlessAvro('rule_failed')),
    judged({ status: null, address: { city: null } }, unlessAvro(200)),
    judged({ status: 'sent', tags: [], total: 120 }, 200),
    judged({ total: 1 }, 'rule_failed'),
  ];
}

export function removal(outcome: ViewWrite['outcome']): ViewWrite {
  return { method: 'DELETE', outcome };
}

/** Returns inserts with one `Idempotency-Key`, in their order. */
export function insertsOf(table: Table): ViewWrite[] {
  const request = { method: 'POST', path: '/rpc/insert' };
  const headers = { 'Content-Type': 'application/json', 'Idempotency-Key': 'first' };
  const insert = (body: object, outcome: ViewWrite['outcome']) => ({ ...request, headers, body, outcome });
  // Each Avro schema of the table needs fields that an insert lacks.
  const refusal = table === 'msgpack' ? 'read_only' : hasAvro(table) ? 'value_mismatch' : undefined;
  return [
    insert({ status: 'lost' }, refusal ?? 'rule_failed'),
    insert({ status: ['open'] }, refusal ?? 'rule_failed'),
    ...misfits.map((body) => insert(body, 'value_mismatch')),
    insert(oversized, refusal ?? 'view_full'),
    insert(writable, refusal ?? 200),
    insert({ total: 1 }, refusal ?? 'repeated'),
    { ...insert(writable, refusal ?? 'idempotency_key_reused'), token: 'userElsewhere' },
  ];
}

/** Applies a merge patch without the product's code. */
export function merged<T>(target: T, patch: unknown): T {
  if (typeof patch !== 'object' || Array.isArray(patch)) return patch as T;
  const result: Record<string, unknown> = { ...(target as object) };
  for (const [name, value] of Object.entries(patch!)) {
    if (value === null) delete result[name];
    else result[name] = merged(result[name], value);
  }
  return result as T;
}
