// A session covers only the table that a request names. The web client and the TypeScript client use this file to find
// out whether a read through a view, or its included rows, lack a write that was made through another table.

/** The latest write to one partition. */
export interface OwnWrite {
  /**
   * The topic. It is undefined for a default table whose topic has the table's name, which no write's response tells.
   */
  readonly topic: string | undefined;
  readonly partition: number;
  /** The offset after the write's record. */
  position: number;
  /** The value of `OwnWrites.count` after the write. */
  serial: number;
}

/** How far a response had read one topic. The index of `positions` is the partition. */
export interface Reached {
  readonly topic: string;
  readonly positions: readonly (number | undefined)[];
  /** Whether the response tells only the partitions that it has used, as that of a look-up does. */
  readonly isPartial?: boolean;
}

/** Remembers the latest acknowledged write to each partition of a cluster's topics. */
export class OwnWrites {
  /** How many writes have been acknowledged. */
  count = 0;
  readonly #byTopic = new Map<string | undefined, Map<number, OwnWrite>>();

  /** Records an acknowledged write. `countBefore` is the value that `count` had when the write began. */
  add(topic: string | undefined, partition: number, position: number, countBefore: number): void {
    if (!this.#byTopic.has(topic)) this.#byTopic.set(topic, new Map());
    const latest = this.#byTopic.get(topic)!;
    const known = latest.get(partition);
    const serial = ++this.count;
    if (known !== undefined && position > known.position) {
      known.position = position;
      known.serial = serial;
    } else if (known === undefined || known.serial <= countBefore) {
      // If a write that began later has a lower position, the topic was recreated or truncated.
      latest.set(partition, { topic, partition, position, serial });
    }
  }

  /** Returns each write with its present position. A read that begins now has to include these. */
  now(): Due[] {
    return [...this.#byTopic.values()].flatMap((latest) =>
      [...latest.values()].map((write) => [write, write.position] as const),
    );
  }
}

export type Due = readonly [write: OwnWrite, position: number];

/** Checks the responses of one table or view for missing writes. */
export class WriteCheck {
  /**
   * For each write and topic, a position that even a linearizable read has not reached. Such a write went to another
   * topic or cluster, or Kafka has lost it. It causes no further repetition until the topic has grown to that position.
   */
  readonly #absent = new WeakMap<OwnWrite, Map<string, number>>();

  /** Whether the response may lack one of the writes. The read must then be repeated with `linearizable`. */
  misses(due: readonly Due[], reached: readonly Reached[]): boolean {
    return [...lacking(due, reached)].some(
      ({ write, topic, read }) => read >= (this.#absent.get(write)?.get(topic) ?? 0),
    );
  }

  /** Learns from the response to the repeated read which writes are not in its topics. */
  learn(due: readonly Due[], reached: readonly Reached[]): void {
    for (const { write, position, topic } of lacking(due, reached)) {
      this.#absent.set(write, (this.#absent.get(write) ?? new Map()).set(topic, position));
    }
  }
}

/** Yields each write that may be in a topic of the response, and lies beyond the position that was read there. */
function* lacking(due: readonly Due[], reached: readonly Reached[]) {
  for (const { topic, positions, isPartial } of reached) {
    for (const [write, position] of due) {
      const read = positions[write.partition] ?? (isPartial ? position : 0);
      if ((write.topic ?? topic) === topic && read < position) yield { write, position, topic, read };
    }
  }
}
