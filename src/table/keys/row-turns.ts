import type { Row } from './row.ts';

const astrayMark = Buffer.from('\0astray');

interface Turn {
  /**
   * The key bytes of the last write in this row's queue. Until that write begins, they come from its first look-up.
   * Afterwards, they are the bytes that it writes to. A further write to the same bytes need not wait for that write to
   * finish. If the field is undefined, no write may be pipelined with that write. That happens, for example, if the
   * write was queued as needing the row to itself, names the row under two spellings, or failed in its look-up.
   */
  key: Buffer | undefined;
  /**
   * Resolves when the last write in this row's queue is no longer blocked by earlier writes, and may look up the row's
   * current spellings. It is undefined if that write started at once.
   */
  readonly opens: Promise<unknown> | undefined;
  /**
   * Resolves when the last write in this row's queue has begun or, if that write needs the row to itself, when it has
   * ended. The next write to the row waits for this promise. The result is true if the row may have changed, so that
   * the next write must look it up again. The field is undefined if there is nothing to wait for.
   */
  begun: Promise<boolean> | undefined;
  /** Resolves when all writes in this row's queue have ended. */
  readonly ended: Promise<unknown>;
}

export interface Work<T> {
  /**
   * The rows that this write goes to, as they were looked up before it was queued. They may be outdated by the time
   * that the write runs.
   */
  readonly rows: readonly Row[];
  /**
   * Whether no other write to these rows may run at the same time as this one. That is so if this write depends on the
   * rows' present state, for example because it also writes tombstones for other spellings of a key.
   */
  needsRowsAlone(rows: readonly Row[]): boolean;
  /**
   * Set if another write may have changed `rows` between their look-up and the queueing of this write. They are then
   * looked up again before this write runs.
   */
  readonly mayBeOld?: boolean | undefined;
  find(): Promise<readonly Row[]>;
  /**
   * Performs the write on the rows. If `isAlone` is true, no later write to these rows begins before this one has
   * ended.
   */
  run(rows: readonly Row[], isAlone: boolean): Promise<T>;
}

/**
 * Queues this node's writes to each row, so that they keep their order. Writes to the same key bytes are pipelined:
 * each is sent without waiting for the previous one to finish. Any other write waits until the earlier writes have
 * finished, and then looks up its rows again.
 */
export class RowTurns {
  readonly #turns = new Map<string, Turn>();

  /**
   * Returns whether a single-record write to the row's key bytes could start now, without waiting for earlier writes.
   */
  isOpen(row: Row): boolean {
    const earlier = row.value === undefined ? undefined : this.#turns.get(row.value);
    return earlier === undefined || (earlier.begun === undefined && areSame(earlier.key, routeOf(row)));
  }

  take<T>({ rows, needsRowsAlone, mayBeOld = false, find, run }: Work<T>): Promise<T> {
    if (rows.every(({ value }) => value === undefined)) return run(rows, false);
    const isAlone = needsRowsAlone(rows);
    const keys = keysByRow(rows, rows);
    const [waits, begins, ends]: [Promise<unknown>[], Promise<boolean>[], Promise<unknown>[]] = [[], [], []];
    // This write may be pipelined behind these earlier writes, because its first look-up found the same key bytes.
    const followed: [string, Turn][] = [];
    for (const [value, key] of keys) {
      const earlier = this.#turns.get(value);
      if (earlier === undefined) continue;
      ends.push(earlier.ended);
      if (isAlone || !areSame(earlier.key, key)) {
        waits.push(earlier.ended);
        continue;
      }
      followed.push([value, earlier]);
      if (earlier.begun === undefined) continue;
      waits.push(earlier.opens!);
      begins.push(earlier.begun);
    }
    const mayFollow = (found: readonly Row[]): boolean => {
      const used = keysByRow(rows, found);
      return followed.every(([value, { key }]) => areSame(key, used.get(value))) && !needsRowsAlone(found);
    };
    const opens = mayBeOld || waits.length > 0 ? Promise.all(waits) : undefined;
    // The result's promise is wrapped in an object, so that `started` resolves when the work begins, and not when it
    // ends.
    const started = opens?.then(async () => {
      const finding = find();
      const [isOld] = await Promise.all([
        Promise.all(begins).then((all) => all.includes(true)),
        finding.catch(() => {}),
      ]);
      let found = await (isOld ? find() : finding);
      // The new look-up may show that this write cannot be pipelined after all. It must then wait until the earlier
      // writes have ended.
      const mustWait = followed.length > 0 && !mayFollow(found);
      if (mustWait) found = await Promise.all(ends).then(find);
      const hasBecomeAlone = isAlone || needsRowsAlone(found);
      return { result: run(found, hasBecomeAlone), found, isOld: isOld || mustWait, hasBecomeAlone };
    });
    const result = started === undefined ? run(rows, isAlone) : started.then((each) => each.result);
    const turns = new Map<string, Turn>();
    const begin = (isOld: boolean, found?: readonly Row[]): boolean => {
      const used = found && keysByRow(rows, found);
      for (const [value, turn] of turns) {
        turn.begun = undefined;
        turn.key = used?.get(value);
      }
      return isOld;
    };
    const end = (): void => {
      for (const [value, turn] of turns) if (this.#turns.get(value) === turn) this.#turns.delete(value);
    };
    const begun = started
      ?.then(({ result, found, isOld, hasBecomeAlone }) =>
        hasBecomeAlone ? result.then(() => begin(true, found)) : begin(isOld, found),
      )
      .catch(() => begin(true));
    const ended = (ends.length === 0 ? result : Promise.allSettled([result, ...ends])).then(end, end);
    for (const [value, key] of keys) {
      const turn = { key: isAlone ? undefined : key, opens, begun, ended };
      turns.set(value, turn);
      this.#turns.set(value, turn);
    }
    return result;
  }
}

/**
 * Returns the key bytes that a write uses for each of its rows. `queued` are the rows under which the write was queued.
 * `found` holds the same rows from the latest look-up. A row's bytes are undefined if an atomic batch names it under
 * two spellings, so that no write to it is pipelined with the batch.
 */
function keysByRow(queued: readonly Row[], found: readonly Row[]): Map<string, Buffer | undefined> {
  const keys = new Map<string, Buffer | undefined>();
  for (const [i, { value }] of queued.entries()) {
    const key = routeOf(found[i]!);
    if (value !== undefined) keys.set(value, !keys.has(value) || areSame(keys.get(value), key) ? key : undefined);
  }
  return keys;
}

/**
 * Returns the key bytes of a write, with a mark if it takes a special way. Writes of the same bytes could otherwise
 * overtake each other: one with an anchor goes to another partition, and one to a row that is astray may be sent twice.
 */
function routeOf({ key, anchor, isAstray }: Row): Buffer {
  return anchor === undefined && !isAstray ? key : Buffer.concat([key, anchor ?? astrayMark]);
}

function areSame(key: Buffer | undefined, other: Buffer | undefined): boolean {
  return key !== undefined && other !== undefined && key.equals(other);
}
