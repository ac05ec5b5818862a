// This file builds the response of /health/copies. `bitacora status` uses it to count the copies that can answer reads.
// The page needs no login, so it has only offsets, ages and error codes, and nothing of a key or a value.

import { withDeadline } from '../runtime/clock.ts';
import { BitacoraError, type ErrorCode } from '../runtime/errors.ts';
import { TableApi } from '../table/api/table-api.ts';
import { local } from '../table/consistency.ts';
import type { Shard } from '../table/placement.ts';
import type { Table } from '../table/table.ts';
import type { Tables } from './tables.ts';

export interface Copies {
  /** The node's READY_LAG_MAX_MS. */
  readonly ageMaxMs?: number | undefined;
  /** How many other nodes respond to this one. */
  readonly peers: number;
  readonly topics: readonly TopicCopy[];
}

/** A node's copy of one topic. During a swap, a table has two. */
export interface TopicCopy extends LookUps {
  readonly topic: string;
  readonly topicId?: string | undefined;
  readonly ready: boolean;
  /** The age of the data in the least current partition. It is absent while the node does not know that age. */
  readonly ageMs?: number | undefined;
  readonly partitions: readonly {
    readonly partition: number;
    readonly position: number;
    readonly ageMs?: number | undefined;
  }[];
}

/** The outcomes of look-ups. Each is `ok`, `timeout`, or the code of an error. */
interface LookUps {
  /** The outcome of a look-up in the node's own memory. */
  readonly lookUp: string;
  /** With SHARD, the outcome of look-ups in all parts of the table, for which the node asks other nodes. */
  readonly lookUpInAllParts?: string | undefined;
}

/** The time limit of a look-up. It is shorter than the time for which `bitacora status` waits for the node. */
const lookUpTimeoutMs = 2_000;
/**
 * How many made-up keys are tried per part of a divided table, to find a key in each part. A part is the partitions
 * that the same nodes keep. The chance of missing a part is negligible.
 */
const triesPerPart = 32;

/** The look-ups that are under way. Concurrent requests share them, to limit the work that anonymous clients cause. */
const running = new WeakMap<Table, Promise<LookUps>>();

export function topicCopies({ all, announced }: Tables): Promise<TopicCopy[]> {
  return Promise.all([...new Set([...all, ...announced])].map(copyOf));
}

async function copyOf(table: Table): Promise<TopicCopy> {
  if (!running.has(table)) running.set(table, lookUpsIn(table));
  const lookUps = await running.get(table)!;
  running.delete(table);
  const { ready, ageMs, partitions } = table.status();
  return {
    topic: table.topic,
    topicId: table.replica.topic?.topicId,
    ready,
    ageMs,
    ...lookUps,
    partitions: partitions.map(({ partition, position, ageMs }) => ({ partition, position, ageMs })),
  };
}

async function lookUpsIn(table: Table): Promise<LookUps> {
  const [lookUp, lookUpInAllParts] = await Promise.all([
    outcomeOf(table, lookUpHere),
    table.placement.isWhole ? undefined : outcomeOf(table, lookUpInEachPart),
  ]);
  return { lookUp, lookUpInAllParts };
}

async function outcomeOf(table: Table, lookUp: (table: Table) => Promise<void>): Promise<string> {
  const outcome = lookUp(table).then(
    () => 'ok',
    (error: unknown): ErrorCode => (error instanceof BitacoraError ? error.code : 'internal'),
  );
  return (await withDeadline(outcome, lookUpTimeoutMs, table.clock)) ?? 'timeout';
}

/** Reads a stored key as a client would, or with SHARD as a peer would, and fetches the schemas of some values. */
async function lookUpHere(table: Table): Promise<void> {
  const { store, replica, placement, format } = table;
  const key = store.sample(1)[0]?.key ?? madeUpKey(0);
  if (placement.isWhole) await new TableApi(table).reads.read(key);
  else {
    const partitions = replica.status().partitions.map(({ partition }) => partition);
    const where = { topic: replica.memoryName ?? '', maxAgeMs: store.maxAgeMs, partitions, consistency: local };
    await table.hold({ ...where, kind: 'keys', keys: [key], withValues: false, timeoutMs: lookUpTimeoutMs });
  }
  for (const { latin1, contentType } of table.samples.values) {
    await format.value.prepare?.(latin1, contentType);
    const path = format.value.lackedSchema?.(latin1, contentType);
    const answer = path === undefined ? undefined : format.value.schemas?.peek(path);
    // Ignore a schema that the registry refuses, because the record may be garbage. `RowSchemas` reports refusals if
    // they concern most rows.
    if (answer !== undefined && 'problem' in answer && answer.isRefused) continue;
    // Fail if the schema is missing, because a client would get this value as raw bytes.
    if (format.value.lacksSchema?.(latin1, contentType)) throw new BitacoraError('schema_unavailable', '');
  }
}

/** Reads a made-up key of each part of a divided table, as a client would. */
async function lookUpInEachPart(table: Table): Promise<void> {
  const partOf = (partition: number): string => String((table.placement as Shard).holdersOf(partition));
  const parts = new Set(table.replica.positions.map((_, partition) => partOf(partition))).size || 1;
  const keys = new Map<string, Buffer>();
  for (let i = 0; keys.size < parts && i < triesPerPart * parts; i += 1) {
    keys.set(partOf(table.homeOf(madeUpKey(i))), madeUpKey(i));
  }
  const { reads } = new TableApi(table);
  await Promise.all([...keys.values()].map(async (key) => reads.read(key)));
}

function madeUpKey(number: number): Buffer {
  return Buffer.from(`bitacora-status-${number}`);
}
