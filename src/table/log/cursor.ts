import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { attempt } from '../../formats/codec.ts';
import { invalid } from '../../formats/documents/path.ts';
import type { BitacoraError } from '../../runtime/errors.ts';

/** The part of one topic that a query over the log has to read. */
export interface TopicPlan {
  /** Tells the topic from another of the same name. It is empty if Kafka gives no ids. */
  readonly topicId: string;
  readonly ranges: readonly (readonly [partition: number, from: number, to: number])[];
  /** The number of offsets behind open transactions. */
  readonly hidden: number;
  /** Whether a range ends before its partition does, because of `until`. */
  readonly stoppedAtUntil: boolean;
  /** Whether a partitioner has chosen the partitions. */
  readonly isByKey?: boolean | undefined;
}

/**
 * What is left to read after a page. A client can forge a cursor, so it only says where to read: the rights, the bounds
 * of the table and the filter apply to each record all the same.
 */
export interface LogCursor {
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
  readonly topics: readonly (TopicPlan & { readonly name: string })[];
  /** The topics that earlier pages could not read. */
  readonly givenUp: readonly string[];
}

/** These limits are far above what a query can need. They bound the cost of a forged cursor. */
const unpackedBytesMax = 4 * 1024 * 1024;
const givenUpMax = 10_000;

const versionOf = (isOldestFirst: boolean): string => `log1${isOldestFirst ? 'a' : 'd'}.`;

export function formatLogCursor(cursor: LogCursor, isOldestFirst: boolean): string {
  return versionOf(isOldestFirst) + deflateRawSync(JSON.stringify(cursor)).toString('base64url');
}

/** Throws `parameter_invalid`. */
export function parseLogCursor(text: string, isOldestFirst: boolean): LogCursor {
  const version = versionOf(isOldestFirst);
  const cursor = attempt(() => {
    const packed = Buffer.from(text.slice(version.length), 'base64url');
    const given = JSON.parse(inflateRawSync(packed, { maxOutputLength: unpackedBytesMax }).toString()) as LogCursor;
    const areNames = given.givenUp.length <= givenUpMax && given.givenUp.every((name) => typeof name === 'string');
    const areBounds = [given.sinceMs ?? 0, given.untilMs ?? 0].every(
      (ms) => Number.isInteger(ms) && Math.abs(ms) < 8.64e15,
    );
    return areBounds && areNames && given.topics.every(isPlan) ? given : undefined;
  });
  if (cursor === undefined || !text.startsWith(version)) throw badLogCursor();
  const { sinceMs, untilMs, topics, givenUp } = cursor;
  return { sinceMs: sinceMs ?? undefined, untilMs: untilMs ?? undefined, topics, givenUp };
}

function isPlan({ name, topicId, ranges, hidden, stoppedAtUntil }: LogCursor['topics'][number]): boolean {
  const isCount = (number: number): boolean => Number.isSafeInteger(number) && number >= 0;
  return (
    typeof name === 'string' &&
    typeof topicId === 'string' &&
    typeof stoppedAtUntil === 'boolean' &&
    isCount(hidden) &&
    ranges.every((range) => range.length === 3 && range.every(isCount) && range[1] < range[2]) &&
    new Set(ranges.map(([partition]) => partition)).size === ranges.length
  );
}

export function badLogCursor(): BitacoraError {
  return invalid('"after" must be that of the previous page of the same query.');
}
