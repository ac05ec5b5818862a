import { getOrAdd } from '../../runtime/maps.ts';
import type { JsonForm } from '../codec.ts';
import type { DeclaredFields } from '../declared.ts';
import { withoutPlaceholders } from '../documents/placeholders.ts';
import { membersOf } from '../json/text.ts';
import { documentIn, queriedDocument } from './mongodb.ts';

/** The kind of a record in a topic of change events. `other` is a record such as a heartbeat or a schema change. */
export type RecordKind = 'row' | 'deletion' | 'other';

/** A decoded value of a topic of change events. */
export interface EventJson {
  readonly json: string;
  /** The verdict of `declaresEvents` on the value's own schema. Without one, the members of the value decide. */
  readonly isDeclared?: boolean | undefined;
}

type Members = ReadonlyMap<string, string>;

/** Thrown for a change event from which the node cannot get the row. The message is a sentence for users. */
export class NoRowError extends Error {
  override readonly name = 'NoRowError';
}

/** Matches the end of a change event as Debezium writes it, and captures its `op`. */
const eventEnd = /"op":"([a-z])"(?:,"ts_[mun]s":(?:\d+|null)|,"transaction":null)*\}\}?$/;
const eventEndBytesMax = 160;
/**
 * A quick test for records that are not rows, such as deletions and heartbeats. It matches all of those, but also some
 * rows. An embedded schema with the field `after` is a sign too, if the payload leaves that member out. The
 * search for that member ends at the next such field, so the test takes linear time.
 */
const signsOfNoRow =
  /"(?:[dtm]|__deleted|ddl|event_count)"|\{\s*"ts_ms"|"after"\s*:\s*null|"field"\s*:\s*"after"(?![\s\S]*?(?:"after"\s*:|"field"\s*:\s*"after"))|"op"\s*:\s*"[dD]|null[\s}]{0,28}$/;
const eventName = /^(before|after|source|op|ts_[mun]s|transaction)$/;
/**
 * The members of events that do not have Debezium's `op`, such as those of CockroachDB and Materialize, with the JSON
 * that they may hold. A plain row with the column `after` nearly always has another column, such as its key.
 */
const bareEventMembers: ReadonlyMap<string, RegExp> = new Map([
  ...['before', 'after', 'source', 'transaction'].map((name) => [name, /^(\{|null)/] as const),
  ...['ts_ms', 'ts_us', 'ts_ns'].map((name) => [name, /^(\d|null)/] as const),
  ...['updated', 'mvcc_timestamp'].map((name) => [name, /^("\d+\.\d+"|null)$/] as const),
  ['key', /^\[/],
  ['topic', /^"/],
  ['op', /^"([cudri]|create|insert|update|upsert|delete|read)"$/i],
]);
const nestedMembers = ['before', 'after', 'source', 'transaction', 'key'];
const verdicts = new WeakMap<DeclaredFields, boolean>();

/**
 * The member names that may mark a special record, such as a change event or a heartbeat. An object with none of these
 * members is a plain row.
 */
export const signNames: readonly string[] = [
  'op',
  'after',
  '__deleted',
  'ts_ms',
  'ddl',
  'event_count',
  'data',
  'isDdl',
  'op_ts',
  'documentKey',
  'iodebeziumop',
];

/**
 * Recognizes the change events of other tools by their members. The node refuses them, because it would serve their
 * deletions as rows.
 */
const foreignEnvelopes: Readonly<Record<string, (members: Members) => boolean>> = {
  Canal: (members) => hasAll(members, 'database', 'table', 'type', 'data', 'isDdl'),
  Maxwell: (members) =>
    hasAll(members, 'database', 'table', 'ts') &&
    isObject(members.get('data')) &&
    /^"(insert|update|delete|bootstrap-\w+)"$/.test(members.get('type') ?? ''),
  'Oracle GoldenGate': (members) => hasAll(members, 'table', 'op_type', 'op_ts') && hasRow(members),
  'AWS DMS': (members) =>
    isObject(members.get('data')) && hasAll(membersIn(members.get('metadata')), 'operation', 'record-type'),
  "MongoDB's own connector": (members) => members.has('operationType') && isObject(members.get('documentKey')),
  'Debezium with CloudEvents': (members) => hasAll(members, 'specversion', 'iodebeziumop'),
};

/**
 * Extracts the row from a change event, as JSON. Returns `null` for a deletion or a record such as a heartbeat. Any
 * other JSON is returned as the row. Throws a `NoRowError`.
 */
export function rowOf(event: EventJson, view: JsonForm = 'shown'): string {
  const row = rowIn(event, view);
  return view === 'queried' ? withoutPlaceholders(row) : row;
}

function rowIn({ json, isDeclared }: EventJson, view: JsonForm): string {
  if (!json.startsWith('{')) return json;
  const members = membersIn(json);
  if (!isDeclared && !signNames.some((name) => members.has(name))) return json;
  const eventKind = kindOfEvent(members, isDeclared);
  if ((eventKind ?? kindOfOther(members)) !== 'row') return 'null';
  if (eventKind !== undefined) return rowAfter(members, view);
  for (const name in foreignEnvelopes) {
    if (foreignEnvelopes[name]!(members)) {
      throw new NoRowError(
        `It is a change event of ${name}, which the node does not read. To see it as it is, set VALUE_FORMAT=connect.`,
      );
    }
  }
  return json;
}

export function recordKindOf({ json, isDeclared }: EventJson): RecordKind {
  if (!json.startsWith('{')) return json === 'null' ? 'deletion' : 'row';
  const members = membersIn(json);
  return kindOfEvent(members, isDeclared) ?? kindOfOther(members);
}

/**
 * Whether the value may be a change event without Debezium's `op`. The names of its members are enough for that,
 * because a kept row has lost its schema.
 */
export function mayBeBareEvent({ json, isDeclared }: EventJson): boolean {
  const members = membersIn(json);
  const hasNames = (members.has('after') || members.has('before')) && areEventFields([...members.keys(), 'after']);
  return !isEvent(members) && (isDeclared ?? hasNames);
}

/** Whether these are the names of an event's fields. A plain row may well have just `topic` and a cursor `after`. */
export function areEventFields(names: readonly string[]): boolean {
  const has = (name: string): boolean => names.includes(name);
  const isCursor = has('topic') && !['key', 'before', 'updated'].some(has);
  return has('after') && !isCursor && names.every((name) => bareEventMembers.has(name));
}

/**
 * Whether a schema has only the fields of a change event, with a record in `after`. Returns undefined if the schema
 * does not tell. `fieldsOf` returns the schema's fields, or with `hasEvents` those of an event's row.
 */
export function declaresEvents(fieldsOf: (hasEvents: boolean) => DeclaredFields | undefined): boolean | undefined {
  const own = fieldsOf(false);
  if (!own?.size || (own.has('after') && own.get('after') === undefined)) return undefined;
  return getOrAdd(verdicts, own, () => {
    const names = [...own.keys()];
    const areNested = nestedMembers.every((name) => (own.get(name) ?? 'nested') === 'nested');
    return areEventFields(names) && areNested && String([...fieldsOf(true)!.keys()]) !== String(names);
  });
}

/** Whether the JSON is a change event with Debezium's `op`. One without it is too like a row to rest a guess on. */
export function isChangeEvent(json: string): boolean {
  return isEvent(membersIn(json));
}

/**
 * Returns true if a Debezium record certainly carries a row, and is not a deletion, a heartbeat or a schema change.
 * This quick check does not parse the JSON, so it returns false for a few rows too. Decode the record then.
 */
export function isSurelyRow(bytes: Buffer): boolean {
  const op = eventEnd.exec(bytes.toString('latin1', Math.max(0, bytes.length - eventEndBytesMax)))?.[1];
  // If `after` comes first, the member `op` may be the last column of the row in `before`.
  return op === undefined || bytes[2] === 0x61 ? !signsOfNoRow.test(bytes.toString('latin1')) : kindOfOp(op) === 'row';
}

/** Returns the kind of a change event, given the letter in its member `op`. */
export function kindOfOp(op: string): RecordKind {
  // `t` is a truncation, and `m` is a message that a program has put into PostgreSQL's log.
  return op === 'd' ? 'deletion' : op === 't' || op === 'm' ? 'other' : 'row';
}

/** Returns the kind of a change event, or undefined if the members are not those of one. */
function kindOfEvent(members: Members, isDeclared: boolean | undefined): RecordKind | undefined {
  if (isEvent(members)) return kindOfOp(members.get('op')![1]!);
  if (!(isDeclared ?? hasBareMembers(members))) return undefined;
  // Protobuf leaves out a null.
  return (members.get('after') ?? 'null') === 'null' || /^"d/i.test(members.get('op') ?? '') ? 'deletion' : 'row';
}

function hasBareMembers(members: Members): boolean {
  const hasValues =
    members.has('after') && [...members].every(([name, json]) => bareEventMembers.get(name)?.test(json));
  return hasValues && areEventFields([...members.keys()]);
}

/** Returns the kind of a value that is no change event. */
function kindOfOther(members: Members): RecordKind {
  // Debezium's transform `ExtractNewRecordState` can mark a deleted row with the member `__deleted`.
  if (/^"?true"?$/.test(members.get('__deleted') ?? '')) return 'deletion';
  const isHeartbeat = members.size === 1 && members.has('ts_ms');
  const isSchemaChange = members.has('ddl') && membersIn(members.get('source')).has('connector');
  const isTransaction =
    hasAll(members, 'id', 'event_count', 'data_collections') && /^"(BEGIN|END)"$/.test(members.get('status') ?? '');
  return isHeartbeat || isSchemaChange || isTransaction ? 'other' : 'row';
}

/**
 * Whether the members are those of a change event. A plain row may have columns such as `op` and `source` too, but
 * those columns hold no objects. An event may lack its null members, because Protobuf and some converter settings leave
 * them out.
 */
function isEvent(members: Members): boolean {
  if (!/^"[a-z]"$/.test(members.get('op') ?? '')) return false;
  const source = members.get('source');
  if (isObject(source)) return members.has('after') || membersIn(source).has('connector');
  if (source !== undefined && hasRow(members)) return true;
  // Flink's change events have no member `source`. Recognize them by rows in `before` or `after`, and by having only
  // the members of an event.
  const rows = [members.get('before'), members.get('after')].filter((row) => row !== undefined);
  const areRows = rows.length > 0 && rows.every((row) => row === 'null' || isObject(row));
  return areRows && [...members.keys()].every((name) => eventName.test(name));
}

function rowAfter(members: Members, view: JsonForm): string {
  const after = members.get('after') ?? 'null';
  if (isObject(after)) return after;
  const isMongo = membersIn(members.get('source')).get('connector') === '"mongodb"';
  if (after === 'null') {
    throw new NoRowError(
      isMongo
        ? 'The update does not have the document. Give the connector capture.mode=change_streams_update_full.'
        : 'The change event does not have the row: "after" is null.',
    );
  }
  if (!isMongo || !after.startsWith('"')) return after;
  return view === 'shown' ? documentIn(after) : queriedDocument(documentIn(after));
}

function hasRow(members: Members): boolean {
  return isObject(members.get('after')) || isObject(members.get('before'));
}

function hasAll(members: Members, ...names: readonly string[]): boolean {
  return names.every((name) => members.has(name));
}

function isObject(json: string | undefined): boolean {
  return json?.startsWith('{') ?? false;
}

function membersIn(json: string | undefined): Members {
  return new Map(isObject(json) ? membersOf(json!) : []);
}
