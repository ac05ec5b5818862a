import type { Row } from './row.ts';

interface Turn {
  /** The bytes that the writes go to. undefined: one of them writes to several spellings, or has yet to find its bytes. */
  readonly key: Buffer | undefined;
  /** Resolves when this write and all before it have ended. */
  readonly ended: Promise<unknown>;
}

/**
 * Keeps this node's writes to one row in their order. Writes to the same bytes follow each other into Kafka without a wait. Any other
 * write waits until those before it have ended, and has to find the row again.
 */
export class RowTurns {
  readonly #turns = new Map<string, Turn>();

  /** `isAlone`: the work writes to more than the bytes of its rows. It is told whether it had to wait. */
  take<T>(rows: readonly Row[], isAlone: boolean, work: (hasWaited: boolean) => Promise<T>): Promise<T> {
    const named = rows.filter(({ value }) => value !== undefined);
    if (named.length === 0) return work(false);
    const earlier = named.flatMap(({ value }) => this.#turns.get(value!)?.ended ?? []);
    const mustWait = named.some(({ value, key }) => {
      const turn = this.#turns.get(value!);
      return turn !== undefined && (isAlone || !turn.key?.equals(key));
    });
    const result = mustWait ? Promise.all(earlier).then(() => work(true)) : work(false);
    const end = (): void => {
      for (const { value } of named) if (this.#turns.get(value!)?.ended === ended) this.#turns.delete(value!);
    };
    const ended: Promise<void> = (earlier.length === 0 ? result : Promise.allSettled([result, ...earlier])).then(
      end,
      end,
    );
    for (const { value, key } of named) this.#turns.set(value!, { key: isAlone || mustWait ? undefined : key, ended });
    return result;
  }
}
