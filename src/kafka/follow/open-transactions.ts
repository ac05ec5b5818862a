import type { Clock } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import type { Log, PartitionEnds, TransactionHolder } from '../log.ts';

export interface OpenTransactionsOptions {
  readonly log: Pick<Log, 'transactionHolders'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Blocked {
  /**
   * The offset at which readers of the partition are stuck: the first offset of its oldest open transaction. Kafka
   * calls it the last stable offset.
   */
  readonly end: number;
  /** How many offsets the transaction hides. */
  readonly offsets: number;
  readonly sinceMs: number;
  /** The producer of the transaction. It is undefined until the transaction has been open for `longMs`. */
  readonly holder: Partial<TransactionHolder> | undefined;
}

/** A transaction counts as stuck after this long. Most transactions are shorter, unless their producer has died. */
const longMs = 5_000;

/**
 * Detects transactions that stay open. Readers of committed records get nothing after the first record of an open
 * transaction. So a producer that has died hides the writes of all others until its transaction is aborted.
 */
export class OpenTransactions {
  readonly #options: OpenTransactionsOptions;
  #blocked: ReadonlyMap<number, Blocked> = new Map();

  constructor(options: OpenTransactionsOptions) {
    this.#options = options;
  }

  /**
   * Updates the list of partitions that an open transaction blocks, and warns once a transaction has been open for
   * `longMs`. Never rejects.
   */
  async look(ends: readonly PartitionEnds[]): Promise<void> {
    const { clock, log, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    const blocked = new Map<number, Blocked>();
    const late: number[] = [];
    for (const { partition, end, highWatermark = end } of ends) {
      if (highWatermark <= end) continue;
      const known = this.#blocked.get(partition);
      const { sinceMs, holder } = known?.end === end ? known : { sinceMs: nowMs, holder: undefined };
      blocked.set(partition, { end, offsets: highWatermark - end, sinceMs, holder });
      if (holder === undefined && nowMs - sinceMs >= longMs) late.push(partition);
    }
    if (late.length > 0) {
      // Ignore a failure: Kafka may be too old to name the producers, or this user may lack the right to ask.
      const holders = await log.transactionHolders(late).catch(() => new Map<number, TransactionHolder>());
      for (const partition of late) {
        blocked.set(partition, { ...blocked.get(partition)!, holder: holders.get(partition) ?? {} });
      }
    }
    const before = this.reason;
    this.#blocked = blocked;
    if (before !== undefined && this.reason === undefined) {
      logger.info('the open transaction has ended: reads show all writes again');
    }
    // One transaction may block many partitions: log it once.
    const byProducer = new Map(late.map((partition) => [blocked.get(partition)!.holder!.producerId, partition]));
    for (const partition of byProducer.values()) {
      const meaning = 'Writes succeed, but reads do not show them until the transaction ends.';
      logger.warn(`${this.reasonFor(partition)}. ${meaning} ${adviceFor(blocked.get(partition)!.holder!)}`);
    }
  }

  /**
   * Returns how many offsets of the partition a transaction hides. Returns 0 unless the transaction has been open for
   * `longMs`.
   */
  offsets(partition: number): number {
    const blocked = this.#blocked.get(partition);
    return blocked?.holder === undefined ? 0 : blocked.offsets;
  }

  /**
   * How many offsets in all partitions were hidden at the last check. It includes transactions that have only just
   * begun.
   */
  get hiddenOffsets(): number {
    return [...this.#blocked.values()].reduce((sum, { offsets }) => sum + offsets, 0);
  }

  /**
   * Explains to users which writes a stuck transaction hides from reads. It is undefined if no transaction has been
   * open for `longMs`.
   */
  get reason(): string | undefined {
    for (const [partition, { holder }] of this.#blocked) if (holder !== undefined) return this.reasonFor(partition);
    return undefined;
  }

  /**
   * Explains to users which writes to the partition a stuck transaction hides. Returns undefined if no transaction
   * there has been open for `longMs`.
   */
  reasonFor(partition: number): string | undefined {
    const blocked = this.#blocked.get(partition);
    return blocked?.holder && hidingText(partition, blocked);
  }

  /** Returns a reason with advice if a transaction of any age stops a reader at `position`. */
  explain(partition: number, position: number): string | undefined {
    const blocked = this.#blocked.get(partition);
    return blocked?.end === position ? `${hidingText(partition, blocked)}. ${adviceFor({})}` : undefined;
  }
}

function hidingText(partition: number, { end, holder = {} }: Blocked): string {
  const { transactionalId, producerId } = holder;
  const whose =
    transactionalId !== undefined
      ? ` of ${JSON.stringify(transactionalId)}`
      : producerId === undefined
        ? ''
        : ` of producer ${producerId}`;
  return `an open transaction${whose} hides what was written to partition ${partition} from offset ${end} on`;
}

function adviceFor({ transactionalId }: Partial<TransactionHolder>): string {
  return transactionalId === undefined
    ? 'If it stays open, find it with "bitacora transactions list" and abort it with "bitacora transactions abort"'
    : `If its producer is gone, abort it: ${commandLine(['transactions', 'abort', transactionalId])}`;
}
