import type { Row } from './row.ts';

interface Turn {
  /** The bytes that the latest writes go to. undefined: the latest one writes to several spellings. */
  readonly key: Buffer | undefined;
  /** Resolves when these writes may look for their rows. undefined: they did not have to wait. */
  readonly opens: Promise<unknown> | undefined;
  /** Resolves when the latest write has begun. undefined: it has. */
  begun: Promise<unknown> | undefined;
  /** Resolves when the latest write and all before it have ended. */
  readonly ended: Promise<unknown>;
}

export interface Work<T> {
  /** As they were found before the turn. */
  readonly rows: readonly Row[];
  /** The work writes to more than the bytes of its rows. */
  readonly isAlone: boolean;
  /** An earlier write may have changed the rows since they were found. */
  readonly mayBeOld?: boolean | undefined;
  find(): Promise<readonly Row[]>;
  run(rows: readonly Row[]): Promise<T>;
}

/**
 * Keeps this node's writes to one row in their order. Writes to the same bytes follow each other into Kafka without a wait for each
 * other's end. Any other write waits until those before it have ended, and finds its rows again.
 */
export class RowTurns {
  readonly #turns = new Map<string, Turn>();

  take<T>({ rows, isAlone, mayBeOld = false, find, run }: Work<T>): Promise<T> {
    const named = rows.filter(({ value }) => value !== undefined);
    if (named.length === 0) return run(rows);
    const [waits, begins, ends]: [Promise<unknown>[], Promise<unknown>[], Promise<unknown>[]] = [[], [], []];
    let mustFind = false;
    for (const { value, key } of named) {
      const earlier = this.#turns.get(value!);
      mustFind ||= earlier === undefined && mayBeOld;
      if (earlier === undefined) continue;
      ends.push(earlier.ended);
      if (isAlone || !earlier.key?.equals(key)) waits.push(earlier.ended);
      else if (earlier.begun !== undefined) {
        waits.push(earlier.opens!);
        begins.push(earlier.begun);
      }
    }
    const opens = mustFind || waits.length > 0 ? Promise.all(waits) : undefined;
    // The object keeps the promise of the result from being awaited here.
    const started = opens?.then(async () => {
      const finding = find();
      await Promise.allSettled([finding, ...begins]);
      return { result: run(await finding) };
    });
    const result = started === undefined ? run(rows) : started.then((each) => each.result);
    const turns: Turn[] = [];
    const begin = (): void => {
      for (const turn of turns) turn.begun = undefined;
    };
    const end = (): void => {
      for (const [i, { value }] of named.entries())
        if (this.#turns.get(value!) === turns[i]) this.#turns.delete(value!);
    };
    const begun = started?.then(begin, begin);
    const ended = (ends.length === 0 ? result : Promise.allSettled([result, ...ends])).then(end, end);
    for (const { value, key } of named) {
      // An atomic batch may write one row under two spellings.
      const known = this.#turns.get(value!);
      const isMixed = known?.ended === ended && !known.key?.equals(key);
      turns.push({ key: isAlone || isMixed ? undefined : key, opens, begun, ended });
      this.#turns.set(value!, turns.at(-1)!);
    }
    return result;
  }
}
