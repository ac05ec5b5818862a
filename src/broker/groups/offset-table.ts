import type { ProducerIdentity } from '../storage/log-types.ts';
import type { TopicPartition } from '../topics/topic-name.ts';

export interface CommittedOffset {
  readonly offset: number;
  /** The leader epoch of the last record that the client has read, or -1 if it is unknown. */
  readonly leaderEpoch: number;
  /** A text that the client stores with the offset. */
  readonly metadata: string;
  /** The time of the commit, in Unix milliseconds like `expiresAtMs`. */
  readonly committedAtMs: number;
  /** The expiry time, which only old clients set. If undefined, the broker's retention applies. */
  readonly expiresAtMs: number | undefined;
}

/**
 * A committed offset. `position` says where its record stands in the order of the log. Of two commits for a partition,
 * the one with the higher position wins, even if its transaction ended first.
 */
interface Entry {
  readonly committed: CommittedOffset;
  readonly position: number;
}

export interface PartitionOffset extends TopicPartition {
  readonly committed: CommittedOffset;
}

/** The offsets that a producer has committed in its open transaction, by group id. */
interface Pending {
  readonly producerEpoch: number;
  readonly byGroup: Map<string, PartitionMap<Entry>>;
}

/**
 * The committed offsets of all groups, and the offsets of open transactions, which become visible when their
 * transaction commits (KIP-447). Apply changes in the order of the log, also during a replay.
 */
export class OffsetTable {
  readonly #byGroup = new Map<string, PartitionMap<Entry>>();
  readonly #pending = new Map<number, Pending>();
  /** For each group id, the ids of the producers whose open transaction has offsets of that group. */
  readonly #producersOf = new Map<string, Set<number>>();
  #position = 0;

  /** Stores a committed offset. Returns an undo function, to be called if the commit cannot be written to the log. */
  commit(groupId: string, topic: string, partition: number, committed: CommittedOffset): () => void {
    const offsets = this.#offsetsOf(groupId);
    const before = offsets.get(topic, partition);
    const entry = this.#entry(committed);
    offsets.set(topic, partition, entry);
    return () => {
      if (offsets.get(topic, partition) !== entry) return;
      if (before === undefined) this.#delete(groupId, topic, partition);
      else offsets.set(topic, partition, before);
    };
  }

  /**
   * Stores an offset that stays invisible until the producer's transaction commits. Returns a function that undoes the
   * change.
   */
  commitPending(
    producer: ProducerIdentity,
    groupId: string,
    topic: string,
    partition: number,
    committed: CommittedOffset,
  ): () => void {
    const { producerId } = producer;
    const offsets = this.#pendingOffsetsOf(producer, groupId);
    const before = offsets.get(topic, partition);
    const entry = this.#entry(committed);
    offsets.set(topic, partition, entry);
    return () => {
      const isOpen = this.#pending.get(producerId)?.byGroup.get(groupId) === offsets;
      if (!isOpen || offsets.get(topic, partition) !== entry) return;
      if (before !== undefined) offsets.set(topic, partition, before);
      else this.#deletePending(producerId, groupId, topic, partition);
    };
  }

  /**
   * Ends a producer's transaction: its offsets become visible on commit and are dropped on abort. The call is ignored
   * if the producer epoch is outdated. An offset from the transaction does not replace one that was written to the log
   * after it, because compaction would keep only that later record.
   */
  complete({ producerId, producerEpoch }: ProducerIdentity, isCommit: boolean): void {
    const pending = this.#pending.get(producerId);
    if (pending === undefined || pending.producerEpoch > producerEpoch) return;
    this.#pending.delete(producerId);
    for (const [groupId, offsets] of pending.byGroup) {
      this.#forgetProducer(groupId, producerId);
      if (!isCommit) continue;
      const visible = this.#offsetsOf(groupId);
      for (const { topic, partition, value } of offsets) {
        if ((visible.get(topic, partition)?.position ?? -1) < value.position) visible.set(topic, partition, value);
      }
    }
  }

  get(groupId: string, topic: string, partition: number): CommittedOffset | undefined {
    return this.#byGroup.get(groupId)?.get(topic, partition)?.committed;
  }

  /** Returns the group's committed offsets, without those of open transactions. */
  offsetsOf(groupId: string): PartitionOffset[] {
    return [...(this.#byGroup.get(groupId) ?? [])].map(({ topic, partition, value }) => {
      return { topic, partition, committed: value.committed };
    });
  }

  /** Whether an open transaction may change the offset. */
  isPending(groupId: string, topic: string, partition: number): boolean {
    return this.#pendingMaps(groupId).some((offsets) => offsets.get(topic, partition) !== undefined);
  }

  has(groupId: string): boolean {
    return this.#byGroup.has(groupId) || this.#producersOf.has(groupId);
  }

  groupIds(): Set<string> {
    return new Set([...this.#byGroup.keys(), ...this.#producersOf.keys()]);
  }

  /** Returns the partitions for which the group has an offset, including offsets in open transactions. */
  partitionsOf(groupId: string): TopicPartition[] {
    const all = new PartitionMap<true>();
    for (const offsets of [this.#byGroup.get(groupId) ?? [], ...this.#pendingMaps(groupId)]) {
      for (const { topic, partition } of offsets) all.set(topic, partition, true);
    }
    return [...all].map(({ topic, partition }) => ({ topic, partition }));
  }

  /** Removes an offset, also from open transactions. Returns whether there was one. */
  remove(groupId: string, topic: string, partition: number): boolean {
    let isThere = this.#delete(groupId, topic, partition);
    for (const producerId of [...(this.#producersOf.get(groupId) ?? [])]) {
      if (this.#deletePending(producerId, groupId, topic, partition)) isThere = true;
    }
    return isThere;
  }

  #entry(committed: CommittedOffset): Entry {
    this.#position += 1;
    return { committed, position: this.#position };
  }

  #offsetsOf(groupId: string): PartitionMap<Entry> {
    let offsets = this.#byGroup.get(groupId);
    if (offsets === undefined) {
      offsets = new PartitionMap();
      this.#byGroup.set(groupId, offsets);
    }
    return offsets;
  }

  #pendingOffsetsOf({ producerId, producerEpoch }: ProducerIdentity, groupId: string): PartitionMap<Entry> {
    let pending = this.#pending.get(producerId);
    if (pending === undefined || pending.producerEpoch < producerEpoch) {
      pending = { producerEpoch, byGroup: pending?.byGroup ?? new Map() };
      this.#pending.set(producerId, pending);
    }
    let offsets = pending.byGroup.get(groupId);
    if (offsets === undefined) {
      offsets = new PartitionMap();
      pending.byGroup.set(groupId, offsets);
    }
    this.#producersOf.set(groupId, (this.#producersOf.get(groupId) ?? new Set()).add(producerId));
    return offsets;
  }

  #pendingMaps(groupId: string): PartitionMap<Entry>[] {
    return [...(this.#producersOf.get(groupId) ?? [])].map((producerId) => {
      return this.#pending.get(producerId)!.byGroup.get(groupId)!;
    });
  }

  #delete(groupId: string, topic: string, partition: number): boolean {
    const offsets = this.#byGroup.get(groupId);
    if (!offsets?.delete(topic, partition)) return false;
    if (offsets.isEmpty) this.#byGroup.delete(groupId);
    return true;
  }

  #deletePending(producerId: number, groupId: string, topic: string, partition: number): boolean {
    const { byGroup } = this.#pending.get(producerId)!;
    const offsets = byGroup.get(groupId)!;
    if (!offsets.delete(topic, partition)) return false;
    if (offsets.isEmpty) {
      byGroup.delete(groupId);
      this.#forgetProducer(groupId, producerId);
      if (byGroup.size === 0) this.#pending.delete(producerId);
    }
    return true;
  }

  #forgetProducer(groupId: string, producerId: number): void {
    const producers = this.#producersOf.get(groupId);
    producers?.delete(producerId);
    if (producers?.size === 0) this.#producersOf.delete(groupId);
  }
}

class PartitionMap<T> {
  readonly #byTopic = new Map<string, Map<number, T>>();

  get isEmpty(): boolean {
    return this.#byTopic.size === 0;
  }

  get(topic: string, partition: number): T | undefined {
    return this.#byTopic.get(topic)?.get(partition);
  }

  set(topic: string, partition: number, value: T): void {
    let partitions = this.#byTopic.get(topic);
    if (partitions === undefined) {
      partitions = new Map();
      this.#byTopic.set(topic, partitions);
    }
    partitions.set(partition, value);
  }

  /** Deletes the partition's value, and returns whether there was one. */
  delete(topic: string, partition: number): boolean {
    const partitions = this.#byTopic.get(topic);
    if (!partitions?.delete(partition)) return false;
    if (partitions.size === 0) this.#byTopic.delete(topic);
    return true;
  }

  *[Symbol.iterator](): IterableIterator<{ topic: string; partition: number; value: T }> {
    for (const [topic, partitions] of this.#byTopic) {
      for (const [partition, value] of partitions) yield { topic, partition, value };
    }
  }
}
