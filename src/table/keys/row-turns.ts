import type { Row } from './row.ts';

interface Turn {
  /**
   * The key bytes of the last write in this row's queue. A further write to the same bytes need not wait for that write to finish. The field is undefined if
   * that write needs the row to itself, or goes to several spellings.
   */
  readonly key: Buffer | undefined;
  /**
   * Resolves when the last write in this row's queue is no longer blocked by earlier writes, and may look up the row's current spellings. It is undefined if
   * that write started at once.
   */
  readonly opens: Promise<unknown> | undefined;
  /**
   * Resolves when the last write in this row's queue has begun or, if that write needs the row to itself, when it has ended. The next write to the row waits
   * for this promise. The result is true if the row may have changed, so that the next write must look it up again. The field is undefined if there is nothing
   * to wait for.
   */
  begun: Promise<boolean> | undefined;
  /** Resolves when all writes in this row's queue have ended. */
  readonly ended: Promise<unknown>;
}

export interface Work<T> {
  /** The rows that this write goes to, as they were looked up before it was queued. They may be outdated by the time that the write runs. */
  readonly rows: readonly Row[];
  /**
   * Whether no other write to these rows may run at the same time as this one. That is so if this write depends on the rows' present state, for example because
   * it also writes tombstones for other spellings of a key.
   */
  needsRowsAlone(rows: readonly Row[]): boolean;
  /**
   * Set if another write may have changed `rows` between their look-up and the queueing of this write. They are then looked up again before this write runs.
   */
  readonly mayBeOld?: boolean | undefined;
  find(): Promise<readonly Row[]>;
  /** Performs the write on the rows. If `isAlone` is true, no later write to these rows begins before this one has ended. */
  run(rows: readonly Row[], isAlone: boolean): Promise<T>;
}

/**
 * Queues this node's writes to each row, so that they keep their order. Writes to the same key bytes are pipelined: each is sent without
 * waiting for the previous one to finish. Any other write waits until the earlier writes have finished, and then looks up its rows again.
 */
export class RowTurns {
  readonly #turns = new Map<string, Turn>();

  /** Returns whether a single-record write to the row's key bytes could start now, without waiting for earlier writes. */
  isOpen({ key, value }: Row): boolean {
    const earlier = value === undefined ? undefined : this.#turns.get(value);
    return earlier === undefined || (earlier.begun === undefined && earlier.key?.equals(key) === true);
  }

  take<T>({ rows, needsRowsAlone, mayBeOld = false, find, run }: Work<T>): Promise<T> {
    const named = rows.filter(({ value }) => value !== undefined);
    if (named.length === 0) return run(rows, false);
    const isAlone = needsRowsAlone(rows);
    const [waits, begins, ends]: [Promise<unknown>[], Promise<boolean>[], Promise<unknown>[]] = [[], [], []];
    for (const { value, key } of named) {
      const earlier = this.#turns.get(value!);
      if (earlier === undefined) continue;
      ends.push(earlier.ended);
      if (isAlone || !earlier.key?.equals(key)) waits.push(earlier.ended);
      else if (earlier.begun !== undefined) {
        waits.push(earlier.opens!);
        begins.push(earlier.begun);
      }
    }
    const opens = mayBeOld || waits.length > 0 ? Promise.all(waits) : undefined;
    // The result's promise is wrapped in an object, so that `started` resolves when the work begins, and not when it ends.
    const started = opens?.then(async () => {
      const finding = find();
      const [isOld] = await Promise.all([
        Promise.all(begins).then((all) => all.includes(true)),
        finding.catch(() => {}),
      ]);
      let found = await (isOld ? find() : finding);
      const hasOtherBytes = found.some(({ key }, i) => !key.equals(rows[i]!.key));
      const hasBecomeAlone = isAlone || hasOtherBytes || needsRowsAlone(found);
      // This write was queued as one that may be pipelined, but the look-up has shown otherwise. So it must still wait until the earlier writes have ended.
      if (hasBecomeAlone && !isAlone && ends.length > 0) found = await Promise.all(ends).then(find);
      return { result: run(found, hasBecomeAlone), isOld, hasBecomeAlone };
    });
    const result = started === undefined ? run(rows, isAlone) : started.then((each) => each.result);
    const turns: Turn[] = [];
    const begin = (isOld: boolean): boolean => {
      for (const turn of turns) turn.begun = undefined;
      return isOld;
    };
    const end = (): void => {
      for (const [i, { value }] of named.entries())
        if (this.#turns.get(value!) === turns[i]) this.#turns.delete(value!);
    };
    const begun = started
      ?.then(({ result, isOld, hasBecomeAlone }) => (hasBecomeAlone ? result.then(() => true) : isOld))
      .then(begin, () => begin(true));
    const ended = (ends.length === 0 ? result : Promise.allSettled([result, ...ends])).then(end, end);
    for (const { value, key } of named) {
      // Make this write the last one in the row's queue. A later write to the bytes in the queue entry's `key` may start without waiting for this write to end.
      // If an atomic batch names one row under two spellings (`isMixed`), leave `key` undefined, so that every later write to the row waits for the batch.
      const known = this.#turns.get(value!);
      const isMixed = known?.ended === ended && !known.key?.equals(key);
      turns.push({ key: isAlone || isMixed ? undefined : key, opens, begun, ended });
      this.#turns.set(value!, turns.at(-1)!);
    }
    return result;
  }
}
