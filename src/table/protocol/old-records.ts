import type { Appended, RecordSlices } from '../../kafka/log.ts';
import { type PartitionerName, partitioners } from '../../kafka/partitioner.ts';
import { hasPrefixAt } from '../../store/key-run.ts';

// Releases up to 0.6.0 may have stored their agreement in the table's own topic, as "old records". Nodes read these
// records, and write none.

/** The keys of old records begin with this prefix. Such keys are not part of the table. */
const prefix = Buffer.from('\0bitacora/');
export const homesKey = Buffer.from('\0bitacora/homes');
/** The longest `host:port` of a node. */
const nodeLengthMax = 300;

export function isReserved(buffer: Buffer, keyStart: number, keyEnd: number): boolean {
  return hasPrefixAt(buffer, keyStart, keyEnd, prefix);
}

/** Names the owner of a partition. */
export interface Fence {
  readonly producerId: number;
  readonly producerEpoch: number;
  /**
   * The owner's `host:port`. It is undefined if the record names no new owner, and was written only to stop the former
   * owner's producer id from writing.
   */
  readonly node: string | undefined;
  /** The offset of the record that announced this owner. */
  readonly offset: number;
  readonly timestampMs: number;
}

/**
 * Says how all nodes choose the partition of a key. If two nodes chose different partitions for a new key, two
 * different owners could each accept a conditional write that creates it.
 */
export interface AgreedHomes {
  readonly partitioner: PartitionerName;
  readonly partitions: number;
}

/** A record with a reserved key. The value of a tombstone is undefined. */
type ReservedRecord = Appended & { readonly key: Buffer; readonly value: Buffer | undefined };

/**
 * The record that names a partition's owner. `isCopy` is set if another producer, such as MirrorMaker, has written it.
 * Such a record names no owner of this topic, and is kept only so that `bitacora rehome` can remove it.
 */
type ReadFence = Fence & { readonly isCopy?: true };

type Saved = { fences: [number, ReadFence][]; homes?: AgreedHomes; homesOffset?: number };

/** The records that nodes have written for each other into a table's topic. */
export class OldRecords {
  #fences = new Map<number, ReadFence>();
  homes: AgreedHomes | undefined;
  /**
   * The offset of the record from which the agreement in `homes` was read. It is undefined after resuming from an older
   * snapshot that lacks it.
   */
  #homesOffset: number | undefined;

  fence(partition: number): Fence | undefined {
    const fence = this.#fences.get(partition);
    return fence?.isCopy ? undefined : fence;
  }

  /** Returns the partition and key of each old record, the agreement first. */
  get all(): readonly Pick<ReservedRecord, 'partition' | 'key'>[] {
    const fences = [...this.#fences.keys()].map((partition) => ({ partition, key: fenceKey(partition) }));
    return this.homes === undefined ? fences : [{ partition: 0, key: homesKey }, ...fences];
  }

  /**
   * Applies a record. `partitions` is the topic's partition count, and `batch` is the batch that contains the record.
   * It ignores records that no node would write, because any producer may write to the topic.
   */
  applied(record: ReservedRecord, partitions: number, batch: Producer = {}): void {
    const { partition, offset, key, value } = record;
    if (key.equals(fenceKey(partition)) && offset >= (this.#fences.get(partition)?.offset ?? 0)) {
      const fence = value && parseFence(parseObject(value), record);
      if (value === undefined) this.#fences.delete(partition);
      else if (fence !== undefined) {
        this.#fences.set(partition, isBy(batch, fence) ? fence : { ...fence, isCopy: true });
      }
    } else if (partition === 0 && key.equals(homesKey)) {
      const homes = value && parseHomes(parseObject(value));
      if (value !== undefined && (homes === undefined || homes.partitions > partitions)) return;
      this.homes = homes;
      this.#homesOffset = offset;
    }
  }

  /**
   * Forgets the records before these offsets. Kafka has deleted them, so a node that starts now does not know them
   * either.
   */
  dropBefore(starts: readonly number[]): void {
    for (const [partition, { offset }] of this.#fences) if (offset < starts[partition]!) this.#fences.delete(partition);
    if ((this.#homesOffset ?? 0) < starts[0]!) this.homes = undefined;
  }

  /** Returns the text to keep in a snapshot. */
  toText(): string {
    if (this.all.length === 0) return '';
    return JSON.stringify({ fences: [...this.#fences], homes: this.homes, homesOffset: this.#homesOffset });
  }

  /** Restores the result of `toText` from a snapshot. */
  resumed(text: string): void {
    this.clear();
    if (text === '') return;
    const { fences, homes, homesOffset } = JSON.parse(text) as Saved;
    this.#fences = new Map(fences);
    this.homes = homes;
    this.#homesOffset = homesOffset;
  }

  /**
   * Forgets the owners and the agreement that were read from old records. Call it when the table's store is cleared.
   */
  clear(): void {
    this.#fences.clear();
    this.homes = undefined;
  }
}

type Producer = Pick<RecordSlices, 'producerId' | 'producerEpoch'>;

/** Whether `owner` is the producer that has written the batch. */
function isBy(batch: Producer, owner: Fence): boolean {
  const { producerId = owner.producerId, producerEpoch = owner.producerEpoch } = batch;
  return producerId === owner.producerId && (producerEpoch === owner.producerEpoch || owner.node === undefined);
}

export function fenceKey(partition: number): Buffer {
  return Buffer.from(`${prefix}owner/${partition}`);
}

export type Owner = Pick<Fence, 'producerId' | 'producerEpoch' | 'node'>;

export function parseFence(
  { producerId, producerEpoch, node }: Fields,
  { offset, timestampMs }: Pick<Fence, 'offset' | 'timestampMs'>,
): Fence | undefined {
  if (node !== undefined && (typeof node !== 'string' || node.length > nodeLengthMax)) return undefined;
  if (!isCount(producerId) || !isCount(producerEpoch)) return undefined;
  return { producerId, producerEpoch, node, offset, timestampMs };
}

export function parseHomes({ partitioner, partitions }: Fields): AgreedHomes | undefined {
  const isKnown = typeof partitioner === 'string' && Object.hasOwn(partitioners, partitioner);
  if (!isKnown || !isCount(partitions) || partitions < 1) return undefined;
  return { partitioner: partitioner as PartitionerName, partitions };
}

export type Fields = Readonly<Record<string, unknown>>;

export function parseObject(value: Buffer): Fields {
  try {
    return (JSON.parse(value.toString('utf8')) ?? {}) as Fields;
  } catch {
    return {};
  }
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
