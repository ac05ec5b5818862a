import { paced } from '../../runtime/turns.ts';
import type { LogReader, ReadFrom, ReadHandler, StretchRequest } from '../log.ts';
import { PartitionReader } from '../read/partition-reader.ts';
import { ReadAhead } from '../read/read-ahead.ts';
import type { CachedTopic } from './cached-topic.ts';

interface CachedReaderParts {
  readonly topic: CachedTopic;
  /** The id of the topic that the table has found, if it is known. */
  readonly topicId: string | undefined;
  readonly handler: ReadHandler;
  /** Starts the usual reader. */
  follow(from: readonly (ReadFrom | undefined)[]): LogReader;
  onFetched(bytes: number): void;
}

/**
 * Fills a table through the cache up to the present ends, and then hands over to the usual reader. It does so early if
 * anything is unusual, because that reader meets the same fault, and knows how to outlast or report it.
 */
export class CachedReader implements LogReader {
  readonly #parts: CachedReaderParts;
  readonly #positions: (ReadFrom | undefined)[];
  readonly #ahead = new ReadAhead();
  #follower: LogReader | undefined;
  #delivery: Promise<void> | undefined;
  #isStopped = false;

  constructor(from: readonly (ReadFrom | undefined)[], parts: CachedReaderParts) {
    this.#parts = parts;
    this.#positions = [...from];
    const handOver = (): void => {
      if (!this.#isStopped) this.#follower = parts.follow(this.#positions);
    };
    this.#catchUp().then(handOver, handOver);
  }

  add(from: readonly (ReadFrom | undefined)[]): void {
    if (this.#follower === undefined) this.#positions.push(...from);
    else this.#follower.add(from);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#ahead.close();
    await Promise.allSettled([this.#delivery, this.#follower?.stop()]);
  }

  async #catchUp(): Promise<void> {
    const { topic, topicId, handler, onFetched } = this.#parts;
    const positions = this.#positions;
    await topic.ends();
    const checked = await topic.checked;
    if (checked === undefined) return;
    const { ends, holds } = checked;
    const areIntact = await Promise.all(
      positions.map((position, partition) => {
        const { offset = 0, knownTo = offset, leaderEpoch = -1 } = position ?? {};
        return knownTo <= offset && (leaderEpoch < 0 || holds(partition, { leaderEpoch, end: knownTo }));
      }),
    );
    if (areIntact.includes(false)) return;
    const fetchStretch = async (request: StretchRequest) => {
      const stretch = await topic.fetchStretch(request);
      onFetched(stretch?.fetchedBytes ?? 0);
      if (stretch && topicId && (await topic.idAfter(stretch)) !== topicId) throw new Error('the topic was recreated');
      return stretch;
    };
    const log = { fetchStretch, ends: () => topic.ends(), leaderOf: (partition: number) => topic.leaderOf(partition) };
    const ranges = ends.map(({ partition, end }) => ({
      reader: new PartitionReader(log, partition),
      range: { from: positions[partition]?.offset ?? end, to: end },
    }));
    const pace = paced();
    for await (const [partition, { from, batches, isLost, hasHoles }] of this.#ahead.pieces(ranges)) {
      if (isLost || hasHoles) return;
      for (const batch of batches) {
        for (const slices of await batch.open({ freesBytes: true, from })) {
          const { nextOffset: offset, leaderEpoch } = slices;
          // Only a truncation puts the records of a later leader before the end.
          if (this.#isStopped || leaderEpoch > ends[partition]!.leaderEpoch!) return;
          this.#delivery = handler.onBatch(slices);
          await this.#delivery;
          positions[partition] = { offset, leaderEpoch };
          await pace();
        }
      }
    }
  }
}
