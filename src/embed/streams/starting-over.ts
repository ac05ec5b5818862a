// Keeps what an earlier run of a stream has left in Kafka from falsifying a new or empty table.
import type { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import type { Log } from '../../kafka/log.ts';
import { checkWindowBytes } from '../../kafka/read/all-keys.ts';
import { PartitionReader, passOn } from '../../kafka/read/partition-reader.ts';
import { type GroupOffset, isFenced } from '../../kafka/write/transactional-writer.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { untilTransactionsEnd } from './open-transactions.ts';
import { fence, hasOffset, restoreOffsets, taskWriter } from './restore-offsets.ts';
import { isOwn, skippedMetadata } from './trail.ts';

/** The offset of a consumer group in each partition of a topic. */
type Offsets = readonly (GroupOffset | undefined)[];

interface GroupOffsets {
  /** The offsets in the source. */
  readonly routed: Offsets;
  /** The offsets in the repartition topic. */
  readonly reduced: Offsets;
}

interface StartOptions {
  readonly client: KafkaClient;
  readonly group: string;
  readonly source: string;
  /** The name of the repartition topic. */
  readonly between: string;
  readonly table: string;
  readonly warn: (text: string) => void;
}

const isPastZero = (offset: GroupOffset | undefined): offset is GroupOffset => (offset?.position ?? 0) > 0;
/** Whether the stream stands where it has stopped in its source, because nobody else has set an offset there. */
const isContinued = ({ routed }: GroupOffsets): boolean =>
  routed.some(Boolean) && routed.every((each) => each === undefined || isOwn(each));
const hasReduced = ({ reduced }: GroupOffsets): boolean => reduced.filter(isPastZero).some(isOwn);

/** The checks of one start of a stream whose table has no results. */
export class EmptyStart {
  readonly #options: StartOptions;

  constructor(options: StartOptions) {
    this.#options = options;
  }

  async offsets(): Promise<GroupOffsets> {
    const { client, group, source, between } = this.#options;
    const writer = client.transactionalWriter(group, group);
    const offsetsIn = async (topic: string): Promise<Offsets> => {
      const found = await client.topic(topic).describe();
      return found === undefined ? [] : writer.positions(topic, [...Array(found.partitions).keys()], false);
    };
    try {
      return { routed: await offsetsIn(source), reduced: await offsetsIn(between) };
    } finally {
      writer.close();
    }
  }

  /**
   * Call this before the table is created. Throws if the group has reduced records for an older table, so that each
   * start is refused. If a user may have set the offsets for the new table, it returns the error instead. The caller
   * throws that after it has created the table, so the next start goes on.
   */
  async checkNewTable(): Promise<BitacoraError | undefined> {
    const { client, group, between, table } = this.#options;
    const offsets = await this.offsets();
    // Another process may have created the table and committed offsets a moment ago.
    if ((await client.topic(table).describe()) !== undefined) return undefined;
    if (!offsets.reduced.some(Boolean)) {
      if (isContinued(offsets)) await this.#warnIfLate(offsets);
      return undefined;
    }
    const detail = `Table "${table}" is new, but the consumer group "${group}" has read records for an older one. Use another table, or delete the group and the topic "${between}".`;
    if (isContinued(offsets) && hasReduced(offsets)) throw new BitacoraError('topic_unusable', detail);
    return new BitacoraError('topic_unusable', `${detail} If you have set its offsets yourself, run the stream again.`);
  }

  /** Deals with the records that wait in the repartition topic, and warns if the table may lack earlier ones. */
  async begin(offsets: GroupOffsets): Promise<void> {
    const { client, between } = this.#options;
    if (isContinued(offsets)) {
      // Another program, or a start that was refused, may have recreated the table.
      const hasPassed = (await client.topic(between).ends()).some(({ partition, earliest }) => {
        const offset = offsets.reduced[partition];
        return offset?.metadata !== skippedMetadata && (earliest > 0 || isPastZero(offset));
      });
      if (hasPassed) await this.#warnIfLate(offsets);
    } else if (!offsets.routed.some(isPastZero)) {
      await this.#startOver(offsets);
    } else if ((await firstTimeOf(client.topic(between), offsets.reduced)) === undefined) {
      await this.#warnIfLate(offsets);
    } else {
      this.#warn(
        `the table is empty, and the stream continues at its offsets, and reduces the records in "${between}"`,
        'If you have set those offsets back, some records count twice.',
      );
    }
  }

  /**
   * Lets the group begin behind the records that wait in the repartition topic. The stream is about to read its source
   * from the start, so they would count twice. It skips none if the source may have lost records, because they may then
   * be the only copy of work that is still to do.
   */
  async #startOver(offsets: GroupOffsets): Promise<void> {
    const { client, group, source, between, warn } = this.#options;
    const { routed, reduced } = offsets;
    const [input, left] = [client.topic(source), client.topic(between)];
    const [inputs, kept, written] = await Promise.all([input.ends(), left.ends(), left.highWatermarks()]);
    const isDone = ({ partition, earliest }: (typeof kept)[number]): boolean =>
      Math.max(earliest, reduced[partition]?.position ?? 0) >= written[partition]!;
    if (kept.every(isDone)) return;
    // The open transaction of a crashed process would hide the records behind it for a minute.
    const endTransaction = (partition: number) =>
      fence(taskWriter(client, group, source, partition)).catch((error: unknown) => {
        if (!isFenced(error)) throw asLogError(error, `start the consumer group ${group} over`);
      });
    await Promise.all(inputs.map(({ partition }) => endTransaction(partition)));
    await untilTransactionsEnd(between, left, written);
    const leftMs = await firstTimeOf(left, reduced);
    if (leftMs === undefined) return;
    if (!(await isWholeSince(input, leftMs))) return this.#keepLeftovers(offsets);
    const wanted = {
      [source]: inputs.map(({ earliest }) => ({ position: earliest })),
      [between]: written.map((position) => ({ position, metadata: skippedMetadata })),
    };
    const skipped = await restoreOffsets(client, group, wanted, { [source]: routed, [between]: reduced });
    if (skipped.length === 0) return;
    warn(`the stream starts over with "${source}", and skips the records that an earlier run has left in "${between}"`);
  }

  async #keepLeftovers({ routed, reduced }: GroupOffsets): Promise<void> {
    const { client, group, source, between } = this.#options;
    const writer = client.transactionalWriter(group, group);
    // Another process may have written the records a moment ago, or have skipped them.
    if (await hasOffset(writer, source, [...routed.keys()], true, routed).finally(() => writer.close())) return;
    if (![...routed, ...reduced].some(Boolean)) {
      const detail = `An earlier run has left records in "${between}", and "${source}" may lack some of their originals. Delete the topic "${between}" to count only what the source has. Or, to reduce those records too and risk counting some twice, set the offsets of the consumer group "${group}" to the start of "${source}".`;
      throw new BitacoraError('topic_unusable', detail);
    }
    this.#warn(
      `the stream starts over, and also reduces the records that an earlier run has left in "${between}"`,
      `Topic "${source}" may lack their originals, and those that it still has count twice.`,
    );
  }

  /** Warns if the table has never had a result, although the stream has passed records that the source still has. */
  async #warnIfLate({ routed }: GroupOffsets): Promise<void> {
    const { client, source, table } = this.#options;
    const results = client.topic(table);
    if ((await results.describe()) !== undefined && (await results.highWatermarks()).some((end) => end > 0)) return;
    const inputs = await client.topic(source).ends();
    if (!inputs.some(({ partition, earliest }) => (routed[partition]?.position ?? 0) > earliest)) return;
    this.#warn(
      `table "${table}" is new, but the stream continues at its consumer group's offsets in "${source}"`,
      'The table may lack earlier records.',
    );
  }

  #warn(state: string, risk: string): void {
    const { between, warn } = this.#options;
    const cure = `stop the stream, and delete the table and the group, and the topic "${between}"`;
    warn(`${state}. ${risk} To count just what the source has, ${cure}`);
  }
}

/**
 * Whether Kafka has removed no record of the source, and the source is as old as a regrouped record with the timestamp
 * `leftMs`. A recreated source begins at offset 0 too, but its records are newer unless somebody has dated them back.
 */
async function isWholeSince(source: Log, leftMs: number): Promise<boolean> {
  if ((await source.describe())?.cleanupPolicy !== 'delete') return false;
  if ((await source.ends()).some(({ earliest }) => earliest > 0)) return false;
  return ((await firstTimeOf(source, [])) ?? Infinity) <= leftMs;
}

/**
 * Returns the oldest timestamp among the first committed records of each partition from `starts` on, or undefined if
 * there is none. The topic's offsets alone may stand for markers and aborted records.
 */
async function firstTimeOf(log: Log, starts: Offsets): Promise<number | undefined> {
  let oldestMs: number | undefined;
  for (const { partition, earliest, end } of await log.ends()) {
    const reader = new PartitionReader(log, partition);
    const start = Math.max(earliest, starts[partition]?.position ?? 0);
    let hasRecord = false;
    for (let from = start; from < end && !hasRecord; ) {
      const { batches, to } = await reader.first({ from, to: end }, checkWindowBytes);
      await passOn(batches, ({ count, offsets, timestampsMs }) => {
        for (let i = 0; i < count; i += 1) {
          if (offsets[i]! < start) continue;
          hasRecord = true;
          oldestMs = Math.min(oldestMs ?? Infinity, timestampsMs[i]!);
        }
      });
      from = to;
    }
  }
  return oldestMs;
}
