interface EpochStart {
  readonly epoch: number;
  readonly startOffset: number;
}

/** The start offset of each leader epoch (KIP-101), in the format of Kafka's `leader-epoch-checkpoint` file. */
export class LeaderEpochs {
  #starts: EpochStart[] = [];

  /** Parses a checkpoint file. Returns undefined if the text is invalid. */
  static parse(text: string): LeaderEpochs | undefined {
    const lines = text.split('\n');
    const count = Number(lines[1]);
    if (lines[0] !== '0' || !Number.isSafeInteger(count) || count < 0 || lines.length < count + 2) return undefined;
    const epochs = new LeaderEpochs();
    for (const line of lines.slice(2, count + 2)) {
      const [, epoch, startOffset] = /^(\d{1,10}) (\d{1,16})$/.exec(line) ?? [];
      if (epoch === undefined || !epochs.assign(Number(epoch), Number(startOffset))) return undefined;
    }
    return epochs;
  }

  text(): string {
    const lines = this.#starts.map(({ epoch, startOffset }) => `${epoch} ${startOffset}\n`);
    return `0\n${lines.length}\n${lines.join('')}`;
  }

  /**
   * Records that the epoch starts at this offset, unless the epoch or the offset is out of order or already known.
   * Returns whether it was added.
   */
  assign(epoch: number, startOffset: number): boolean {
    const latest = this.#starts.at(-1);
    if (epoch < 0 || (latest !== undefined && (epoch <= latest.epoch || startOffset < latest.startOffset))) {
      return false;
    }
    // If the latest epoch starts at the same offset, it has no records, so the new epoch replaces it.
    if (latest?.startOffset === startOffset) this.#starts.pop();
    this.#starts.push({ epoch, startOffset });
    return true;
  }

  /**
   * Returns the latest leader epoch that is not above `epoch`, and the offset at which it ends. As in Kafka, both are
   * -1 if the epoch is unknown.
   */
  endOffsetFor(epoch: number, logEndOffset: number): { leaderEpoch: number; endOffset: number } {
    const latest = this.#starts.at(-1);
    if (epoch < 0 || latest === undefined || epoch > latest.epoch) return { leaderEpoch: -1, endOffset: -1 };
    if (epoch === latest.epoch) return { leaderEpoch: epoch, endOffset: logEndOffset };
    const higher = this.#starts.findIndex((start) => start.epoch > epoch);
    const floor = this.#starts[higher - 1];
    return { leaderEpoch: floor?.epoch ?? epoch, endOffset: this.#starts[higher]!.startOffset };
  }

  /** Returns the epoch at this offset, or -1 if it is unknown. */
  epochAt(offset: number): number {
    return this.#starts.findLast(({ startOffset }) => startOffset <= offset)?.epoch ?? -1;
  }

  /** Drops the epochs that start at or after `endOffset`, the new end of the log. */
  cutFrom(endOffset: number): void {
    this.#starts = this.#starts.filter(({ startOffset }) => startOffset < endOffset);
  }

  /** Drops the epochs before `startOffset`, the new start of the log. The epoch at that offset now starts there. */
  cutBefore(startOffset: number): void {
    const current = this.#starts.findLastIndex((start) => start.startOffset <= startOffset);
    if (current < 0) return;
    this.#starts = [{ epoch: this.#starts[current]!.epoch, startOffset }, ...this.#starts.slice(current + 1)];
  }
}
