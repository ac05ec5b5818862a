import type { Logger } from '../../runtime/logger.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import { keyBytesMax } from '../key-limits.ts';
import type { ApplyCounters } from './apply.ts';

/** Why a node leaves records out, and what the user can do. */
const reasons = {
  withoutKey: {
    what: 'without a key',
    advice:
      'Have the producer give each record a key. Debezium needs a primary key or message.key.columns, ' +
      'and other sources of Kafka Connect need the transform ValueToKey.',
  },
  truncations: {
    what: 'of a truncation',
    advice:
      'The node still has the rows that TRUNCATE has removed from the database. ' +
      'To drop them, have Debezium copy the table to a new topic. From now on, empty the table with DELETE.',
  },
  keyTooLong: {
    what: `with a key of more than ${keyBytesMax} bytes`,
    advice: 'Have the producer use shorter keys.',
  },
  headersTooLong: { what: 'with headers of more than 256 KiB', advice: 'Have the producer send smaller headers.' },
  notRows: {
    what: 'without a row (such as heartbeats and schema changes)',
    advice: 'If you expect rows, serve the topic to which the connector writes the changes of one table.',
  },
  undecodable: {
    what: 'that cannot be decoded',
    advice: 'Reads of their keys show "decodeError". Check VALUE_FORMAT, and that the registry has their schemas.',
  },
} as const satisfies Partial<Record<keyof ApplyCounters, object>>;

type Reason = keyof typeof reasons;

/** A reason without records is absent. */
export type SkippedCounts = Readonly<Partial<Record<Reason, number>>>;

/** The records that a table lacks, in numbers and in words. */
export interface Skipped extends SkippedCounts {
  /** Such as "1,707 records without a key". */
  readonly summary: string;
  readonly advice: string;
}

const names = Object.keys(reasons) as Reason[];
/** The log tells of a reason again when it has this many times more records. */
const growthToLog = 10;

/** Counts the records that were skipped since the beginning of the topic. The counters of a process know neither snapshots nor a new start. */
export class SkippedRecords {
  readonly #counters: ApplyCounters;
  /** Added to the counters. */
  readonly #corrections: Partial<Record<Reason, number>> = {};
  #logged: SkippedCounts = {};

  constructor(counters: ApplyCounters) {
    this.#counters = counters;
  }

  /** Counts on from the numbers in a snapshot, or from zero. */
  restart(counts: SkippedCounts = {}): void {
    for (const name of names) this.#corrections[name] = (counts[name] ?? 0) - this.#counters[name];
    this.#logged = {};
  }

  /** undefined: no record was skipped. */
  get counts(): SkippedCounts | undefined {
    const all = names.map((name) => [name, this.#counters[name] + (this.#corrections[name] ?? 0)] as const);
    const found = all.filter(([, count]) => count > 0);
    return found.length === 0 ? undefined : Object.fromEntries(found);
  }

  get status(): Skipped | undefined {
    const { counts } = this;
    if (counts === undefined) return undefined;
    const found = Object.keys(counts) as Reason[];
    const texts = found.map(
      (name) => `${withCommas(counts[name]!)} record${counts[name] === 1 ? '' : 's'} ${reasons[name].what}`,
    );
    // A truncation has no key, so clients find it in both counts.
    const withoutKey = counts.truncations && { withoutKey: (counts.withoutKey ?? 0) + counts.truncations };
    return {
      ...counts,
      ...withoutKey,
      summary: texts.join(' and '),
      advice: found.map((name) => reasons[name].advice).join(' '),
    };
  }

  /** Logs the first record of each reason, and after that only much larger numbers. */
  log(logger: Logger, topic: string): void {
    const { counts = {} } = this;
    const grown = names.filter((name) => (counts[name] ?? -1) >= growthToLog * (this.#logged[name] ?? 0));
    if (grown.length === 0) return;
    const { summary, advice } = this.status!;
    this.#logged = counts;
    // A connector that works well writes records without a row.
    const level = grown.every((name) => name === 'notRows') ? 'info' : 'warn';
    logger[level](`skipped ${summary} in topic "${topic}". ${advice}`);
  }
}
