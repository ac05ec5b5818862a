import type { Trouble } from '../../runtime/troubles.ts';
import type { TopicDescription } from '../log.ts';
import type { Lineage } from './lineage.ts';

/** Says what memory holds, and so how far it can be trusted. */
export type CopyState =
  /** Memory is empty. Kafka has not answered yet, or the topic is about to be read again. */
  | { readonly kind: 'empty'; readonly lineage?: undefined }
  /** Kafka has answered, and memory is being filled from a snapshot. */
  | { readonly kind: 'loading'; readonly lineage?: undefined }
  /** Memory holds a snapshot, and Kafka has not answered since the start. */
  | { readonly kind: 'snapshot'; readonly lineage: Lineage }
  /** Memory holds a snapshot, which is being compared with the topic now that Kafka has answered. */
  | { readonly kind: 'checking'; readonly lineage: Lineage }
  /** Memory follows the topic. The lineage says how far it has been read. */
  | { readonly kind: 'following'; readonly lineage: Lineage }
  /** The node has stopped following the topic for good. `trouble` is absent if the table was merely closed. */
  | {
      readonly kind: 'ended';
      readonly reason: string;
      readonly trouble: Trouble | undefined;
      readonly lineage?: undefined;
    };

/**
 * Describes a topic's copy in memory: its state, and how far it has been read. Only its `Follower` changes the state.
 */
export class TopicCopy {
  state: CopyState = { kind: 'empty' };

  /** The pass over the topic from which memory's contents come. It is undefined while memory is empty or loading. */
  get lineage(): Lineage | undefined {
    return this.state.lineage;
  }

  /** Whether memory holds only a snapshot, which Kafka has not confirmed since the start. */
  get isFromSnapshot(): boolean {
    return this.state.kind === 'snapshot' || this.state.kind === 'checking';
  }

  /** The topic that is being read; undefined until Kafka has answered. */
  get topic(): TopicDescription | undefined {
    return this.state.lineage?.topic;
  }

  /** The number of partitions of the topic, or undefined until Kafka has answered. */
  get partitions(): number | undefined {
    return this.state.lineage?.positions.length;
  }

  /** The next offset to apply in each partition. The array changes as records are applied. */
  get positions(): readonly number[] {
    return this.state.lineage?.positions ?? [];
  }

  /** Whether everything has been applied that the topic held when the node started to read it. */
  get hasCaughtUp(): boolean {
    return this.state.lineage?.hasCaughtUp ?? false;
  }

  /** Whether memory may show only a part of an atomic batch. See `Lineage.mayBeTorn`. */
  get mayBeTorn(): boolean {
    return this.state.lineage?.mayBeTorn ?? false;
  }

  /** Returns the next offset of the partition to apply. */
  position(partition: number): number {
    return this.state.lineage?.positions[partition] ?? 0;
  }

  /** Returns the position below which memory reflects every write to the partition. See `Lineage.settledPosition`. */
  settledPosition(partition: number): number {
    return this.state.lineage?.settledPosition(partition) ?? 0;
  }

  /** Whether everything has been applied that the partition held when the node started to read it. */
  isCaughtUp(partition: number): boolean {
    return this.state.lineage?.isCaughtUp(partition) ?? false;
  }

  /** Returns where the partition ended when Kafka was last asked, and never less than the applied position. */
  end(partition: number): number {
    return this.state.lineage?.end(partition) ?? 0;
  }

  /**
   * Returns the age of a partition's copy, or the highest age if no partition is given (see `Age`). It is infinite
   * until the node has reached an end offset that Kafka has reported.
   */
  ageMs(partition?: number): number {
    return this.state.lineage?.ageMs(partition) ?? Number.POSITIVE_INFINITY;
  }
}
