import { isUtf8 } from 'node:buffer';
import type {
  ConditionData,
  CountParameters,
  EachWritten,
  FailureData,
  GroupParameters,
  PositionData,
  QueryParameters,
  ReadParameters,
  ScanParameters,
  WaitSymbol,
  WriteData,
  WrittenData,
} from '../../client/wire/database-data.ts';
import { ownProtocol } from '../../client/wire/protocol.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError, errorTable } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import type { TableApi, Write } from '../../table/api/table-api.ts';
import { bounded } from '../../table/consistency.ts';
import { beginInSlices, errorAsAnswer } from '../../table/slices.ts';
import type { Condition, Consistency, Reading, Written } from '../../table/table.ts';
import {
  explainPosition,
  explainVersion,
  foreignPosition,
  foreignVersion,
  isOtherTopic,
  namedTopic,
  withinTopic,
} from '../topic-in-positions.ts';
import { changesEncoder, LazyPage, readingEncoder, readingsEncoder, scanEncoder, type WithTopic } from './encoders.ts';
import { type Handler, type ServedProtocol, StartedCall } from './protocols.ts';
import { counted, groupPage, queryPage } from './queries.ts';
import { AvroWatches } from './watches.ts';

/** The most keys or writes in one call. */
export const batchMax = 5_000;
/** The most positions in a session read. HTTP has the same limit. */
const positionsMax = 4096;
/** Matches a valid content type. It must be a legal value of an HTTP header, because HTTP reads return it in one. */
const contentTypes = /^[\x20-\x7e]{1,256}$/;
const waits = { APPLIED: 'applied', LOGGED: 'logged' } as const;
const ignore = (): void => {};

interface Wait {
  readonly wait: WaitSymbol;
}

/**
 * Returns the handlers for the protocol in `schemas/database.avdl`. One response to `multiGet` has at most
 * `responseBytesMax` bytes of values.
 */
export function databaseMessages(clock: Clock, responseBytesMax: number): ServedProtocol {
  /** Performs one write. Callers must handle both a synchronous throw and a rejected promise. */
  const write = (table: TableApi, data: WriteData, wait: WaitSymbol): Promise<Written> => {
    const asked = writeOf(data, table);
    return explained(table.writes.one(asked, waits[wait]), asked.onlyIf, table);
  };
  const watches = new AvroWatches(clock);
  const watch: Handler = {
    needs: 'read',
    isCostly: true,
    mayWait: true,
    run: (parameters, table) => watches.next(parameters, table),
  };
  const query: Handler = {
    needs: 'read',
    isCostly: true,
    keepsPage: true,
    takesViews: true,
    run: (parameters: QueryParameters, table) =>
      inSession(parameters, table, (consistency) => queryPage(parameters, table, consistency)),
  };
  return {
    protocol: ownProtocol('database.avpr'),
    failureOf: failureData,
    encoders: {
      get: readingEncoder,
      multiGet: readingsEncoder(responseBytesMax),
      scan: scanEncoder,
      watch: changesEncoder,
      watchMatches: changesEncoder,
    },
    handlers: {
      get: {
        needs: 'read',
        isAtOnce: (parameters: ReadParameters, table) => table.reads.isReached(consistencyOf(parameters, table)),
        run: (parameters: ReadParameters & { key: Buffer }, table) => {
          const reading = inSession(parameters, table, (consistency) => table.reads.read(parameters.key, consistency));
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
          const asked = { key, ttlMs: ttlMs ?? undefined, onlyIf: conditionOf(onlyIf, table) };
          return writtenData(await explained(table.writes.amend(asked, waits[wait]), asked.onlyIf, table), table);
        },
      },
      multiGet: {
        needs: 'read',
        run: async (parameters: ReadParameters & { keys: readonly Buffer[] }, table) => {
          checkCount(parameters.keys);
          const readings = await inSession(parameters, table, (consistency) =>
            table.reads.readMany(parameters.keys, consistency, responseBytesMax),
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
            const group = writes.map((each) => writeOf(each, table));
            const foreign = group.find(({ onlyIf }) => onlyIf === foreignVersion)?.onlyIf;
            const response = explained(table.writes.all(group, waits[wait]), foreign, table).then(dataOf);
            return table.writes.beginsAtOnce(group)
              ? response
              : new StartedCall(response.then(ignore, ignore), response);
          }
          const { begun, results } = beginInSlices(writes, (each) => errorAsAnswer(() => write(table, each, wait)));
          return new StartedCall(begun, results.then(dataOf));
        },
      },
      scan: {
        needs: 'read',
        isCostly: true,
        run: async ({ prefix, fromKey, toKey, after, limit, keysOnly, ...read }: ScanParameters, table) => {
          const [from, to, behind] = [fromKey, toKey, after].map((bound) => bound ?? undefined);
          const range = { prefix, from, to, after: behind, limit, keysOnly };
          const scan = await inSession(read, table, (consistency) => table.scans.bytes(range, consistency));
          return new LazyPage(scan, await scan.first(), namedTopic(table));
        },
      },
      watch,
      watchMatches: watch,
      query,
      queryIncluding: query,
      count: {
        needs: 'read',
        isCostly: true,
        keepsPage: true,
        takesViews: true,
        run: (parameters: CountParameters, table) =>
          inSession(parameters, table, (consistency) => counted(parameters, table, consistency)),
      },
      groups: {
        needs: 'read',
        isCostly: true,
        keepsPage: true,
        takesViews: true,
        run: (parameters: GroupParameters, table) =>
          inSession(parameters, table, (consistency) => groupPage(parameters, table, consistency)),
      },
      placement: { needs: 'read', takesViews: true, run: (_: unknown, table) => table.reads.keptHomes() ?? null },
    },
  };
}

/**
 * Returns the handlers for `schemas/rpc.avdl`, the protocol of the original bitacora. Its keys, values and errors are
 * strings.
 */
export const originalMessages = (): ServedProtocol => ({
  protocol: ownProtocol('rpc.avpr'),
  failureOf: ({ message }) => message,
  handlers: {
    getValue: {
      needs: 'read',
      run: ({ key }: { key: string }, table) => {
        const reading = table.reads.read(Buffer.from(key));
        return reading instanceof Promise
          ? reading.then(({ found }) => textOf(found?.value))
          : textOf(reading.found?.value);
      },
    },
    setValue: {
      needs: 'write',
      run: async ({ key, value }: { key: string; value: string }, table) => {
        await table.writes.one({ key: Buffer.from(key), value: Buffer.from(value) }, 'applied');
        return null;
      },
    },
    delete: {
      needs: 'write',
      run: async ({ key }: { key: string }, table) => {
        await table.writes.one({ key: Buffer.from(key), value: null }, 'applied');
        return null;
      },
    },
  },
});

function textOf(value: Buffer | undefined): string | null {
  if (value === undefined) return null;
  if (isUtf8(value)) return value.toString('utf8');
  throw new BitacoraError('value_not_text', 'The value is not UTF-8; read it over HTTP or by the other protocol.');
}

function withTopic({ found, source, partition, position }: Reading, topic: string): WithTopic<Reading> {
  return { found, source, partition, position, topic };
}

/**
 * Returns whether a client's position or version belongs to another topic than the table's. Returns false if `topic` is
 * null, which means that the client's protocol lacks the field.
 */
function isForeign({ topic }: PositionData | ConditionData, table: TableApi): boolean {
  return topic !== null && isOtherTopic(topic === '' ? undefined : topic, table);
}

/**
 * Runs a read with the consistency that the parameters ask for. If the read fails because the client sent a position
 * from another topic, as happens after a swap, the error is rewritten to say so.
 */
function inSession<T>(
  parameters: ReadParameters,
  table: TableApi,
  read: (consistency: Consistency) => T | Promise<T>,
): T | Promise<T> {
  const result = read(consistencyOf(parameters, table));
  if (!(result instanceof Promise) || !parameters.positions.some((each) => isForeign(each, table))) return result;
  return result.catch((error: unknown) => Promise.reject(explainPosition(error, table)));
}

/**
 * Returns the result of `write`. If the write fails because its condition has a version from another topic, as happens
 * after a swap, the error is rewritten to say so.
 */
function explained<T>(write: Promise<T>, onlyIf: Condition | undefined, table: TableApi): Promise<T> {
  if (onlyIf !== foreignVersion) return write;
  return write.catch((error: unknown) => Promise.reject(explainVersion(error, table)));
}

function consistencyOf({ consistency, positions, maxStaleMs }: ReadParameters, table: TableApi): Consistency {
  if (maxStaleMs !== null) {
    if (maxStaleMs < 1) throw invalid('"maxStaleMs" must be at least 1.');
    return bounded({ level: 'session', positions: positionsOf(positions, table) }, maxStaleMs);
  }
  switch (consistency) {
    case 'LOCAL':
      return local;
    case 'LINEARIZABLE':
      return linearizable;
    case 'SESSION':
      return { level: 'session', positions: positionsOf(positions, table) };
  }
}

const local: Consistency = { level: 'local' };
const linearizable: Consistency = { level: 'linearizable' };

function positionsOf(entries: readonly PositionData[], table: TableApi): ReadonlyMap<number, number> {
  if (entries.length > positionsMax) throw invalid(`A session read sends at most ${positionsMax} positions.`);
  const positions = new Map<number, number>();
  for (const entry of entries) {
    const { partition, position } = entry;
    if (partition < 0 || position < 0) throw invalid('Partitions and positions must not be negative.');
    const seen = isForeign(entry, table) ? foreignPosition : position;
    raisePosition(positions, partition, seen);
  }
  return positions;
}

function writeOf({ key, value, ttlMs, contentType, onlyIf }: WriteData, table: TableApi): Write {
  const type = checkedContentType(contentType);
  return { key, value, ttlMs: ttlMs ?? undefined, contentType: type, onlyIf: conditionOf(onlyIf, table) };
}

function conditionOf(onlyIf: ConditionData | null, table: TableApi): Condition | undefined {
  if (onlyIf === null) return undefined;
  const { exists, partition, offset, timestampMs, topicId } = onlyIf;
  if (!exists) return 'absent';
  if (offset < 0) return 'present';
  if (isForeign(onlyIf, table)) return foreignVersion;
  const version = timestampMs == null ? { partition, offset } : { partition, offset, recordTimestampMs: timestampMs };
  return withinTopic(version, topicId ?? undefined, table);
}

function checkCount({ length }: readonly unknown[]): void {
  if (length > batchMax) throw invalid(`One call takes at most ${batchMax} keys.`);
}

function checkedContentType(contentType: string | null): string | undefined {
  if (contentType === null) return undefined;
  if (contentTypes.test(contentType)) return contentType;
  throw invalid('contentType must have 1 to 256 characters of printable ASCII.');
}

function invalid(detail: string): BitacoraError {
  return new BitacoraError('parameter_invalid', detail);
}

function eachWritten(outcome: Written | BitacoraError, table: TableApi): EachWritten {
  return outcome instanceof BitacoraError
    ? { 'bitacora.rpc.Failure': failureData(outcome, namedTopic(table)) }
    : { 'bitacora.rpc.Written': writtenData(outcome, table) };
}

function writtenData({ partition, offset, timestampMs, applied }: Written, table: TableApi): WrittenData {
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
