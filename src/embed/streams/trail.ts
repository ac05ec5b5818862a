import type { Log, RecordSlices } from '../../kafka/log.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import type { GroupOffset, TransactionalWriter } from '../../kafka/write/transactional-writer.ts';

// A stream's topics may have records that no saved position accounts for: those of another program, or of a run of
// 0.6.0 that saved none. So each position of a stream with a table has a trail, which reveals such later output.

export interface Trail {
  /** By partition of the task's output, an offset that lies after all that it has written, and before any successor. */
  readonly outputEnds?: Readonly<Record<number, number>>;
  /** Only for `reduce`: each record that it has read from this offset on had `savedHeader`. */
  readonly unsavedEnd?: number;
}

export interface Position extends Trail {
  /** The next offset to read. */
  readonly position: number;
}

/** Marks a record of the repartition topic whose transaction has also saved a position. */
export const savedHeader = 'bitacora-saved';

/** Tells a stream's own offsets from those that a user has set. The number is the format's version. */
const ownMetadata = 'bitacora-stream=1';
/** Marks an offset in the repartition topic before which the records were skipped, and not reduced. */
export const skippedMetadata = `${ownMetadata},skipped`;

/** Whether a task has committed the offset. A user's offsets lack the mark, and so do those of older releases. */
export function isOwn({ metadata }: GroupOffset): boolean {
  return metadata === ownMetadata || metadata.startsWith('unsavedEnd=');
}

/** Returns the metadata for the consumer group's offset. */
export function metadataOf({ unsavedEnd }: Trail): string {
  return unsavedEnd === undefined ? ownMetadata : `unsavedEnd=${unsavedEnd}`;
}

/** Keeps the trail of one task. */
export class TrailKeeper {
  readonly #topic: string;
  readonly #output: Log;
  readonly #reduced: number | undefined;
  #startEnds: (readonly [partition: number, end: number])[] = [];
  unsavedEnd = 0;

  /** A task of `reduce` passes its partition, because it writes to no other. */
  constructor(topic: string, output: Log, reduced?: number) {
    this.#topic = topic;
    this.#output = output;
    this.#reduced = reduced;
  }

  get isOfReduce(): boolean {
    return this.#reduced !== undefined;
  }

  /** Call this after the task has fenced its predecessors. */
  async begin(unsavedEnd: number): Promise<void> {
    const only = this.#reduced;
    this.unsavedEnd = unsavedEnd;
    this.#startEnds =
      only === undefined
        ? [...(await this.#output.highWatermarks()).entries()]
        : [[only, await this.#output.highWatermark(only)]];
  }

  take(batch: RecordSlices): void {
    if (this.isOfReduce) this.unsavedEnd = Math.max(this.unsavedEnd, unsavedEndIn(batch));
  }

  trailOf(writer: TransactionalWriter): Trail {
    const ends = this.#startEnds.map(([each, end]) => [each, Math.max(end, writer.endOf(this.#topic, each))]);
    return { outputEnds: Object.fromEntries(ends), ...(this.isOfReduce && { unsavedEnd: this.unsavedEnd }) };
  }
}

/**
 * Whether the saved positions account for all records of the repartition topic and of the table. `routed` has the
 * position in each partition of the source, and `reduced` that in each partition of the repartition topic.
 */
export async function areCurrent(
  routed: readonly (Position | undefined)[],
  reduced: readonly (Position | undefined)[],
  between: Log,
  results: Log,
): Promise<boolean> {
  for (const [partition, saved] of reduced.entries()) {
    const routedEnd = Math.min(...routed.map((each) => each?.outputEnds?.[partition] ?? -1));
    const resultsEnd = saved?.outputEnds?.[partition] ?? 0;
    // Without topic ids, only its offsets show that the table was recreated.
    if (resultsEnd > 0 && resultsEnd > ((await results.highWatermarks())[partition] ?? 0)) return false;
    const isOutdated =
      (saved?.unsavedEnd ?? 0) > routedEnd ||
      (await mayHave(between, partition, saved?.position ?? 0, (batch) => unsavedEndIn(batch) > routedEnd)) ||
      (await mayHave(results, partition, resultsEnd, ({ offsets, count }) => offsets[count - 1]! >= resultsEnd));
    if (isOutdated) return false;
  }
  return true;
}

/** Whether a batch from `start` on passes the test, or Kafka has removed records there. */
async function mayHave(log: Log, partition: number, start: number, test: (batch: RecordSlices) => boolean) {
  const reader = new PartitionReader(log, partition);
  const { end } = (await log.ends())[partition]!;
  let isFound = false;
  for (let from = start; from < end && !isFound; ) {
    const piece = await reader.first({ from, to: end }, checkWindowBytes);
    isFound = piece.isLost || piece.hasHoles;
    await passOn(piece.batches, (batch) => {
      isFound ||= test(batch);
    });
    from = piece.to;
  }
  return isFound;
}

function unsavedEndIn({ count, headers, offsets }: RecordSlices): number {
  for (let i = count - 1; i >= 0; i -= 1) if (!headers?.get(i)?.has(savedHeader)) return offsets[i]! + 1;
  return 0;
}
