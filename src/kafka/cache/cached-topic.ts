import { hasCode } from '../../runtime/errors.ts';
import { firstWhere } from '../../runtime/first-where.ts';
import { TopicAdmin, type TopicAdminOptions } from '../admin.ts';
import type { PartitionEnds, Stretch, StretchRequest, TopicDescription } from '../log.ts';
import { hasSoundCrc } from '../protocol/record-batch.ts';
import { copyAgeMsMax, isYounger, lastingIdentityOf, whyNotKept } from '../read/lasting.ts';
import type { OffsetRange } from '../read/partition-reader.ts';
import type { IsolationLevel } from '../read/single-fetch.ts';
import { type BatchFile, groupsOf } from './batch-file.ts';
import type { DiskCache } from './disk-cache.ts';
import { type WitnessCheck, witnessCheck } from './witnesses.ts';

/** The files that have passed a check, and those that were written since. */
interface Checked {
  readonly folder: string;
  readonly ends: readonly PartitionEnds[];
  readonly holds: WitnessCheck;
  /** The files of each partition. They may overlap, but both their beginnings and their ends ascend. */
  readonly files: readonly BatchFile[][];
}

/** A fetch for the offsets between two files asks for this much more than they should take. */
const gapMargin = 1.25;
const hourMs = 3_600_000;

/**
 * Serves a topic's stretches from the cache, and keeps those that it has to fetch. Every read begins by asking for the
 * ends, so `ends` checks the files, and fetches wait for the latest check. If that has failed, they go to Kafka.
 */
export class CachedTopic extends TopicAdmin {
  readonly #options: TopicAdminOptions;
  readonly #cache: DiskCache;
  #checked: Promise<Checked | undefined> | undefined;

  constructor(options: TopicAdminOptions, cache: DiskCache) {
    super(options);
    this.#options = options;
    this.#cache = cache;
  }

  /** The result of the latest check, or undefined if the cache may not be used. */
  get checked(): Promise<Checked | undefined> | undefined {
    return this.#checked;
  }

  override async describe(): Promise<TopicDescription | undefined> {
    const description = await super.describe().catch((error: unknown) => this.#forgetIfDenied(error));
    const folder = description && this.#cache.folderOf(description);
    await this.#cache.forget(this.#options.topic, description && lastingIdentityOf(description) && folder);
    return description;
  }

  override checkReadable(): Promise<void> {
    return super.checkReadable().catch((error: unknown) => this.#forgetIfDenied(error));
  }

  override async ends({ isPoll = false } = {}): Promise<readonly PartitionEnds[]> {
    if (isPoll) return super.ends();
    // The listing comes first. Otherwise a file that another command has just written might lie beyond the ends.
    const listed = await this.#cache.filesOf(this.#options.topic);
    const ends = super.ends();
    this.#checked = this.#check(listed, ends, { isUse: true }).catch(() => undefined);
    this.#cache.track(this.#checked);
    return ends;
  }

  /** Deletes the files that fail the check. That is no use of the topic, and holds up no read. */
  async sweep(): Promise<void> {
    const listed = await this.#cache.filesOf(this.#options.topic);
    await this.#check(listed, super.ends(), { isUse: false });
  }

  /** Returns the id that the topic has had since a stretch was read. A Fetch names the topic, and so proves no id. */
  async idAfter({ fetchedBytes }: Stretch): Promise<string | undefined> {
    const { brokers, topic } = this.#options;
    return (fetchedBytes > 0 ? await brokers.metadata(topic) : brokers.known(topic))?.topicId;
  }

  override async fetchStretch(request: StretchRequest, isolation?: IsolationLevel): Promise<Stretch | undefined> {
    const { partition, from } = request;
    const checked = await this.#checked;
    const files = checked?.files[partition];
    if (!checked || !files || isolation === 'read_uncommitted') return super.fetchStretch(request, isolation);
    this.#cache.limit.noteRead(checked.folder);
    for (;;) {
      const index = firstWhere(files, ({ to }) => to > from);
      const file = files[index];
      if (file === undefined || file.from > from) {
        const stretch = await super.fetchStretch(between(request, files[index - 1], file));
        // The reader may free the batches, so it has to wait. That also keeps a slow disk from filling memory.
        if (stretch !== undefined) await this.#keep(checked, partition, stretch);
        return stretch;
      }
      const stretch = await this.#cache.read(this.#options.topic, file, request);
      if (stretch !== undefined) return stretch;
      if (files.includes(file)) files.splice(files.indexOf(file), 1);
    }
  }

  /** Implements `Log.offsetsOnDisk`. */
  async offsetsOnDisk(partition: number, { from, to }: OffsetRange): Promise<number> {
    let count = 0;
    let next = from;
    for (const file of (await this.#checked)?.files[partition] ?? []) {
      count += Math.max(0, Math.min(to, file.to) - Math.max(next, file.from));
      next = Math.max(next, file.to);
    }
    return count;
  }

  async #forgetIfDenied(error: unknown): Promise<never> {
    if (hasCode(error, 'log_rejected')) await this.#cache.forget(this.#options.topic);
    throw error;
  }

  /** Deletes the files that are too old or have anything which Kafka no longer has, and returns the others. */
  async #check(
    listed: readonly BatchFile[],
    asked: Promise<readonly PartitionEnds[]>,
    { isUse }: { readonly isUse: boolean },
  ): Promise<Checked | undefined> {
    const { brokers, topic, clock } = this.#options;
    const cache = this.#cache;
    const [description, ends] = await Promise.all([this.describe(), asked, this.checkReadable()]);
    if (description === undefined) return undefined;
    const reason = whyNotKept(description, ends);
    if (reason !== undefined) {
      if (isUse) cache.tell(`The cache keeps nothing of topics such as "${topic}", because ${reason}.`, reason);
      return undefined;
    }
    const folder = cache.folderOf(description);
    const holds = witnessCheck(brokers, topic, ends);
    const own = listed.filter((file) => file.folder === folder);
    const verdicts = await Promise.all(
      own.map(
        ({ partition, from, witness, fetchedMs }) =>
          isYounger(fetchedMs, copyAgeMsMax.onDisk, clock) &&
          from >= (ends[partition]?.earliest ?? 0) &&
          holds(partition, witness).catch(() => 'unknown' as const),
      ),
    );
    const files = ends.map((): BatchFile[] => []);
    const doomed: BatchFile[] = [];
    for (const [i, file] of own.entries()) {
      if (verdicts[i] === true) doomed.push(...insert(files[file.partition]!, file));
      else if (verdicts[i] === false) doomed.push(file);
    }
    const usedAtMs = isUse ? clock.nowMs() : await cache.folder.usedAtMs(folder);
    await cache.folder.remove(doomed);
    if (isUse || doomed.length > 0) await cache.folder.markUsed(folder, usedAtMs);
    cache.limit.reconsider();
    return { folder, ends, holds, files };
  }

  async #keep({ folder, ends, files: all }: Checked, partition: number, stretch: Stretch): Promise<void> {
    const { witness, hasHoles, next: to } = stretch;
    // Holes show that the topic is compacted at times. A damaged batch may be repaired.
    const isSound = stretch.batches.every(
      ({ stored }) => stored && hasSoundCrc(stored.bytes, stored.start, stored.end - stored.start),
    );
    if (witness === undefined || hasHoles || !isSound) return;
    // A partition may start within a batch, which then still has the deleted records.
    const { earliest } = ends[partition]!;
    const cut = stretch.batches.findLast(({ baseOffset }) => baseOffset < earliest);
    const from = Math.max(stretch.first, earliest, cut?.nextOffset ?? 0);
    if (from >= to) return;
    const whole = stretch.batches.filter(({ baseOffset }) => baseOffset >= from);
    const files = all[partition]!;
    const nowMs = Math.floor(this.#options.clock.nowMs());
    // The time is rounded, so that two commands that fetch the same batches write one file.
    const fetchedMs = nowMs - (nowMs % hourMs);
    for (const { batches, ...group } of groupsOf({ from, to }, whole, this.#cache.limit.stepBytes / 2)) {
      const latestMs = batches.reduce((ms, { maxTimestampMs }) => Math.max(ms, maxTimestampMs), 0);
      const newestMs = Math.min(latestMs, nowMs);
      const file = { ...group, folder, partition, witness, newestMs, fetchedMs };
      const rankMs = files.reduce((ms, each) => (each.from < file.from ? Math.max(ms, each.newestMs) : ms), newestMs);
      if (await this.#cache.write(file, batches, rankMs)) insert(files, file);
    }
  }
}

/** Adds a file to those of its partition. Returns the files that lie within another one, and so are left out. */
function insert(files: BatchFile[], file: BatchFile): BatchFile[] {
  const reaching = files[firstWhere(files, ({ to }) => to >= file.to)];
  if (reaching !== undefined && reaching.from <= file.from) return [file];
  const first = firstWhere(files, ({ from }) => from >= file.from);
  return files.splice(first, firstWhere(files, ({ to }) => to > file.to) - first, file);
}

/** Ends a request at the next file. Kafka knows only a limit on bytes, which the neighbors help to guess. */
function between(request: StretchRequest, before: BatchFile | undefined, after: BatchFile | undefined): StretchRequest {
  if (after === undefined || after.from >= request.to) return request;
  const bytesPerOffset = Math.max(...[before ?? after, after].map(({ bytes, from, to }) => bytes / (to - from)));
  const gapBytes = Math.ceil(gapMargin * bytesPerOffset * (after.from - request.from)) || Number.POSITIVE_INFINITY;
  return { ...request, to: after.from, bytesMax: request.bytesMax && Math.min(request.bytesMax, gapBytes) };
}
