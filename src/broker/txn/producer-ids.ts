import { KafkaError } from '../../kafka/protocol/errors.ts';

/** How many ids are reserved at a time. Kafka uses the same block size (KIP-730). */
const blockSize = 1000;

export interface ProducerIdsOptions {
  /** The last value that `reserve` saved, or 0. */
  readonly firstUnreservedId: number;
  /** Saves that all ids below `firstUnreservedId` are reserved. Resolves once the reservation would survive a crash. */
  reserve(firstUnreservedId: number): Promise<void>;
}

/**
 * Allocates each producer id only once, by reserving a block of ids before using any of them. A crash may skip ids,
 * which does no harm.
 */
export class ProducerIds {
  readonly #options: ProducerIdsOptions;
  #nextId: number;
  #endId: number;
  #reserving: Promise<void> | undefined;

  constructor(options: ProducerIdsOptions) {
    this.#options = options;
    this.#nextId = options.firstUnreservedId;
    this.#endId = options.firstUnreservedId;
  }

  /**
   * Returns a new id. If none can be reserved, rejects like Kafka with a `KafkaError` COORDINATOR_LOAD_IN_PROGRESS, so
   * that clients retry.
   */
  async next(): Promise<number> {
    while (this.#nextId >= this.#endId) {
      this.#reserving ??= this.#reserve().finally(() => {
        this.#reserving = undefined;
      });
      await this.#reserving;
    }
    const id = this.#nextId;
    this.#nextId += 1;
    return id;
  }

  async #reserve(): Promise<void> {
    const endId = this.#endId + blockSize;
    try {
      await this.#options.reserve(endId);
    } catch (cause) {
      throw new KafkaError('COORDINATOR_LOAD_IN_PROGRESS', 'Cannot reserve producer ids.', { cause });
    }
    this.#nextId = this.#endId;
    this.#endId = endId;
  }
}
