import { isUtf8 } from 'node:buffer';
import type {
  ConditionData,
  CountParameters,
  EachWritten,
  FailureData,
  PositionData,
  QueryParameters,
  ReadParameters,
  ScanParameters,
  WaitSymbol,
  WatchParameters,
  WriteData,
  WrittenData,
} from '../../client/wire/database-data.ts';
import { ownProtocol } from '../../client/wire/protocol.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError, errorTable } from '../../runtime/errors.ts';
import { beginInSlices, errorAsAnswer } from '../../table/slices.ts';
import {
  type ChangePage,
  type Condition,
  type Consistency,
  type OwnedWrite,
  parseWatchPosition,
  type Reading,
  scanLimitMax,
  type WatchRequest,
  type Written,
} from '../../table/table.ts';
import {
  explainPosition,
  explainVersion,
  foreignPosition,
  foreignVersion,
  isOtherTopic,
  namedTopic,
} from '../other-topic.ts';
import type { ClientTable } from '../tables.ts';
import { changesEncoder, LazyPage, readingEncoder, readingsEncoder, scanEncoder, type WithTopic } from './encoders.ts';
import { LongPoll, type ServedProtocol, StartedCall } from './protocols.ts';
import { counted, queryPage } from './queries.ts';

/** Keys or writes of one call. */
export const batchMax = 5_000;
/** Positions of a session read, as over HTTP. */
const positionsMax = 4096;
/** The parameters of `watch`. */
const waitMsMax = 60_000;
const ttlMsMax = 9_999_999_999_999;
/** What an HTTP header can carry, because HTTP reads return it in one. */
const contentTypes = /^[\x20-\x7e]{1,256}$/;
const waits = { APPLIED: 'applied', LOGGED: 'logged' } as const;

interface Wait {
  readonly wait: WaitSymbol;
}

/** Clients of this protocol take a watch for complete. */
const partialWatch = new BitacoraError(
  'watch_partial',
  'This node has a SHARD, so it would send only a part of the changes. Use GET /rpc/watch, which says what it covers.',
);

/** Serves `schemas/database.avdl`. One response to `multiGet` has at most `responseBytesMax` bytes of values. */
export function databaseMessages(clock: Clock, responseBytesMax: number): ServedProtocol {
  /** Throws or rejects. Without object spread, which would take a tenth of the time of a write. */
  const write = (table: ClientTable, data: WriteData, wait: WaitSymbol): Promise<Written> => {
    const { key, value, expiresAtMs, contentType, onlyIf } = writeOf(data, table, clock.nowMs());
    const options = { wait: waits[wait], expiresAtMs, contentType, onlyIf };
    return explained(value === null ? table.delete(key, options) : table.put(key, value, options), onlyIf, table);
  };
  return {
    protocol: ownProtocol('database.avpr'),
    failureOf: failureData,
    encoders: {
      get: readingEncoder,
      multiGet: readingsEncoder(responseBytesMax),
      scan: scanEncoder,
      watch: changesEncoder,
    },
    handlers: {
      get: {
        needs: 'read',
        run: (parameters: ReadParameters & { key: Buffer }, table) => {
          const reading = inSession(parameters, table, (consistency) => table.read(parameters.key, consistency));
          const topic = namedTopic(table);
          if (topic === undefined) return reading;
          return reading instanceof Promise
            ? reading.then((each) => withTopic(each, topic))
            : withTopic(reading, topic);
        },
      },
      put: {
        needs: 'write',
        run: (parameters: WriteData & Wait, table) =>
          write(table, parameters, parameters.wait).then((written) => writtenData(written, table)),
      },
      remove: {
        needs: 'write',
        run: async ({ key, wait, onlyIf }: Pick<WriteData, 'key' | 'onlyIf'> & Wait, table) =>
          writtenData(await write(table, { key, value: null, ttlMs: null, contentType: null, onlyIf }, wait), table),
      },
      expire: {
        needs: 'write',
        run: async ({ key, ttlMs, wait, onlyIf }: Omit<WriteData, 'value' | 'contentType'> & Wait, table) => {
          const expiresAtMs = ttlMs === null ? undefined : clock.nowMs() + checkedTtl(ttlMs);
          const options = { wait: waits[wait], onlyIf: conditionOf(onlyIf, table) };
          return writtenData(await explained(table.expireAt(key, expiresAtMs, options), options.onlyIf, table), table);
        },
      },
      multiGet: {
        needs: 'read',
        run: async (parameters: ReadParameters & { keys: readonly Buffer[] }, table) => {
          checkCount(parameters.keys);
          const readings = await inSession(parameters, table, (consistency) =>
            table.readMany(parameters.keys, consistency, responseBytesMax),
          );
          const topic = namedTopic(table);
          if (topic === undefined) return readings;
          return readings.map((each) => (each instanceof BitacoraError ? each : withTopic(each, topic)));
        },
      },
      multiPut: {
        needs: 'write',
        run: ({ writes, wait, atomic }: { writes: readonly WriteData[]; atomic: boolean } & Wait, table) => {
          checkCount(writes);
          const dataOf = (outcomes: readonly (Written | BitacoraError)[]) =>
            outcomes.map((each) => eachWritten(each, table));
          if (atomic && writes.length > 0) {
            const group = writes.map((each) => writeOf(each, table, clock.nowMs()));
            const foreign = group.find(({ onlyIf }) => onlyIf === foreignVersion)?.onlyIf;
            return explained(table.writeTogether(group, { wait: waits[wait] }), foreign, table).then(dataOf);
          }
          const { begun, results } = beginInSlices(writes, (each) => errorAsAnswer(() => write(table, each, wait)));
          return new StartedCall(begun, results.then(dataOf));
        },
      },
      scan: {
        needs: 'read',
        run: async ({ prefix, fromKey, toKey, after, limit, keysOnly, ...read }: ScanParameters, table) => {
          if (limit < 1 || limit > scanLimitMax) throw invalid(`limit must be from 1 to ${scanLimitMax}.`);
          const [from, to, behind] = [fromKey, toKey, after].map((bound) => bound ?? undefined);
          const scan = await inSession(read, table, (consistency) => table.scan(consistency));
          const range = { prefix, from, to, after: behind, limit, keysOnly };
          await scan.fetch(range);
          return new LazyPage(scan, range, namedTopic(table));
        },
      },
      watch: {
        needs: 'read',
        mayWait: true,
        run: async (parameters: WatchParameters, table): Promise<WithTopic<ChangePage> | LongPoll> => {
          const { waitMs } = parameters;
          const request = watchRequestOf(parameters);
          const isWhole = table.shard === undefined || ('key' in request.keys && table.areHomesKept);
          if (!isWhole) throw partialWatch;
          const page = await table.watch({ ...request, waitMs: 0 });
          const isAnswer = page.changes.length > 0 || !page.isCurrent || request.after === 'now' || waitMs === 0;
          return isAnswer
            ? { ...page, topic: namedTopic(table) }
            : waitFor(table, { ...request, after: page.position, waitMs });
        },
      },
      query: {
        needs: 'read',
        keepsPage: true,
        run: (parameters: QueryParameters, table) =>
          inSession(parameters, table, (consistency) => queryPage(parameters, table, consistency)),
      },
      count: {
        needs: 'read',
        keepsPage: true,
        run: (parameters: CountParameters, table) =>
          inSession(parameters, table, (consistency) => counted(parameters, table, consistency)),
      },
    },
  };
}

function waitFor(table: ClientTable, request: WatchRequest): LongPoll {
  return new LongPoll(async (signal) => ({ ...(await table.watch({ ...request, signal })), topic: namedTopic(table) }));
}

/** Serves `schemas/rpc.avdl`, the protocol of the original bitacora: keys, values and errors are strings. */
export const originalMessages: ServedProtocol = {
  protocol: ownProtocol('rpc.avpr'),
  failureOf: ({ message }) => message,
  handlers: {
    getValue: {
      needs: 'read',
      run: ({ key }: { key: string }, table) => {
        const reading = table.read(Buffer.from(key));
        return reading instanceof Promise
          ? reading.then(({ found }) => textOf(found?.value))
          : textOf(reading.found?.value);
      },
    },
    setValue: {
      needs: 'write',
      run: async ({ key, value }: { key: string; value: string }, table) => {
        await table.put(Buffer.from(key), Buffer.from(value), { wait: 'applied' });
        return null;
      },
    },
    delete: {
      needs: 'write',
      run: async ({ key }: { key: string }, table) => {
        await table.delete(Buffer.from(key), { wait: 'applied' });
        return null;
      },
    },
  },
};

function textOf(value: Buffer | undefined): string | null {
  if (value === undefined) return null;
  if (isUtf8(value)) return value.toString('utf8');
  throw new BitacoraError('value_not_text', 'The value is not UTF-8; read it over HTTP or by the other protocol.');
}

function withTopic({ found, source, partition, position }: Reading, topic: string): WithTopic<Reading> {
  return { found, source, partition, position, topic };
}

/** A client whose protocol has no topics cannot name one, so it is not checked. */
function isForeign({ topic }: PositionData | ConditionData, table: ClientTable): boolean {
  return topic !== null && isOtherTopic(topic === '' ? undefined : topic, table);
}

/** Runs a read. If it fails for a position of another topic, the error says so. */
function inSession<T>(
  parameters: ReadParameters,
  table: ClientTable,
  read: (consistency: Consistency) => T | Promise<T>,
): T | Promise<T> {
  const result = read(consistencyOf(parameters, table));
  if (!(result instanceof Promise) || !parameters.positions.some((each) => isForeign(each, table))) return result;
  return result.catch((error: unknown) => Promise.reject(explainPosition(error, table)));
}

/** If the write fails for a version of another topic, the error says so. */
function explained<T>(write: Promise<T>, onlyIf: Condition | undefined, table: ClientTable): Promise<T> {
  if (onlyIf !== foreignVersion) return write;
  return write.catch((error: unknown) => Promise.reject(explainVersion(error, table)));
}

function consistencyOf({ consistency, positions }: ReadParameters, table: ClientTable): Consistency {
  switch (consistency) {
    case 'LOCAL':
      return local;
    case 'LINEARIZABLE':
      return linearizable;
    case 'SESSION':
      return { level: 'session', positions: positionsOf(positions, table) };
  }
}

function watchRequestOf({ prefix, key, initial, position, limit, waitMs }: WatchParameters): WatchRequest {
  if (limit < 1 || limit > scanLimitMax) throw invalid(`limit must be from 1 to ${scanLimitMax}.`);
  if (waitMs < 0 || waitMs > waitMsMax) throw invalid(`waitMs must be from 0 to ${waitMsMax}.`);
  if (key !== null && prefix.length > 0) throw invalid('Watch a key or a prefix, not both.');
  const start = initial ? 'start' : 'now';
  return {
    keys: key === null ? { prefix } : { key },
    after: position === null ? start : parseWatchPosition(position),
    limit,
    waitMs,
  };
}

const local: Consistency = { level: 'local' };
const linearizable: Consistency = { level: 'linearizable' };

function positionsOf(entries: readonly PositionData[], table: ClientTable): ReadonlyMap<number, number> {
  if (entries.length > positionsMax) throw invalid(`A session read sends at most ${positionsMax} positions.`);
  const positions = new Map<number, number>();
  for (const entry of entries) {
    const { partition, position } = entry;
    if (partition < 0 || position < 0) throw invalid('Partitions and positions must not be negative.');
    const seen = isForeign(entry, table) ? foreignPosition : position;
    positions.set(partition, Math.max(seen, positions.get(partition) ?? 0));
  }
  return positions;
}

function writeOf({ key, value, ttlMs, contentType, onlyIf }: WriteData, table: ClientTable, nowMs: number): OwnedWrite {
  if (value === null && ttlMs !== null) throw invalid('A deletion has no ttlMs.');
  const expiresAtMs = ttlMs === null ? undefined : nowMs + checkedTtl(ttlMs);
  return { key, value, expiresAtMs, contentType: checkedContentType(contentType), onlyIf: conditionOf(onlyIf, table) };
}

function conditionOf(onlyIf: ConditionData | null, table: ClientTable): Condition | undefined {
  if (onlyIf === null) return undefined;
  const { exists, partition, offset } = onlyIf;
  if (!exists) return 'absent';
  if (offset < 0) return 'present';
  return isForeign(onlyIf, table) ? foreignVersion : { partition, offset };
}

function checkCount({ length }: readonly unknown[]): void {
  if (length > batchMax) throw invalid(`One call takes at most ${batchMax} keys.`);
}

function checkedTtl(ttlMs: number): number {
  if (ttlMs >= 1 && ttlMs <= ttlMsMax) return ttlMs;
  throw invalid(`ttlMs must be from 1 to ${ttlMsMax}.`);
}

function checkedContentType(contentType: string | null): string | undefined {
  if (contentType === null) return undefined;
  if (contentTypes.test(contentType)) return contentType;
  throw invalid('contentType must have 1 to 256 characters of printable ASCII.');
}

function invalid(detail: string): BitacoraError {
  return new BitacoraError('parameter_invalid', detail);
}

function eachWritten(outcome: Written | BitacoraError, table: ClientTable): EachWritten {
  return outcome instanceof BitacoraError
    ? { 'bitacora.rpc.Failure': failureData(outcome, namedTopic(table)) }
    : { 'bitacora.rpc.Written': writtenData(outcome, table) };
}

function writtenData({ partition, offset, timestampMs, applied }: Written, table: ClientTable): WrittenData {
  return { partition, offset, timestampMs, applied, topic: namedTopic(table) ?? null };
}

function failureData(
  { code, detail, ends = new Map(), current }: BitacoraError,
  named: string | undefined,
): FailureData {
  const topic = named ?? null;
  const positions = [...ends].map(([partition, position]) => ({ partition, position, topic }));
  const version = current && { exists: true, partition: current.partition, offset: current.offset, topic };
  return { code, status: errorTable[code].status, detail, positions, current: version ?? null };
}
