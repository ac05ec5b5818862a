import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { deferred } from '../../runtime/promises.ts';
import { rankMs } from '../../store/copies.ts';
import { type Consistency, linearizable, local } from '../consistency.ts';
import type { Spelled } from '../index/spelled.ts';
import { type OwnedWrite, versionOf } from '../protocol/operation.ts';
import { fitOneSlice, inSlicesOfBytes } from '../slices.ts';
import { View } from '../view.ts';
import { notAllDeleted, type Written } from '../write/after-append.ts';
import { KeyFinder, type KeyFinderOptions, type Purpose } from './key-finder.ts';
import { type DirectPut, type FoundRows, Keys, type RowChange, type RowRequest } from './keys.ts';
import { type Key, lengthOf, type Row } from './row.ts';
import { expireRow, type RowParts } from './row-expiry.ts';
import { RowTurns } from './row-turns.ts';
import { type Intent, leftoversOf, planWrite, tombstoneIfUnchanged, type WritePlan } from './write-plan.ts';

type WriteSettings = Pick<RowRequest<unknown>, 'wait' | 'author'>;

/** The outcome of a request's writes. */
interface Made<T> {
  readonly result: T;
  /** The rows that the request has left without a value. */
  readonly deleted: readonly Row[];
  /** The versions of the spellings that the request has written tombstones for. */
  readonly buried: ReadonlySet<string>;
}

const nothingBuried: ReadonlySet<string> = new Set();
const attemptsMax = 8;
const put: Intent = { effect: 'put' };

/**
 * Writes to a table whose rows may have several spellings. For each write, it looks up the row, writes under the right spelling, and adds the tombstones that
 * the other spellings need.
 */
export abstract class RowWrites extends Keys {
  declare readonly finder: KeyFinder;
  readonly #options: RowParts;
  readonly #turns = new RowTurns();
  /**
   * Resolves when all writes so far whose keys are given as bytes have looked up their rows. The next such write waits for this promise, so that it cannot
   * overtake a write with a slower look-up. Avro and Redis clients give keys as bytes, and expect pipelined writes to keep their order.
   */
  #finding: Promise<unknown> | undefined;

  constructor(options: KeyFinderOptions & Omit<RowParts, 'finder'>) {
    super(options, new KeyFinder(options));
    this.#options = { ...options, finder: this.finder };
  }

  override write<T>(request: RowRequest<T>, found?: FoundRows): Promise<T> {
    const { changes, view } = request;
    if (found !== undefined) return this.#begin(request, found.rows, found.mayBeOld);
    if (!changes.every(({ key }) => Buffer.isBuffer(key)))
      return this.#find(changes, view).then((rows) => this.#begin(request, rows));
    const known = changes.map(({ key }) => this.finder.rowAtOnce(key as Buffer, view));
    if (this.#finding === undefined && !known.includes(undefined)) return this.#begin(request, known as Row[]);
    const [earlier, finding] = [this.#finding, this.#find(changes, view)];
    const begun = Promise.allSettled([earlier, finding])
      .then(() => finding)
      .then((rows) => ({ result: this.#begin(request, rows) }));
    const end = (): void => {
      if (this.#finding === ended) this.#finding = undefined;
    };
    const ended = begun.then(end, end);
    this.#finding = ended;
    return begun.then(({ result }) => result);
  }

  override planDirectPut(key: Key, view: View, found?: Row): DirectPut | undefined {
    const canFind = Buffer.isBuffer(key) && this.#finding === undefined;
    const row = found ?? (canFind ? this.finder.rowAtOnce(key, view) : undefined);
    if (row === undefined || row.isRefused || !this.#turns.isOpen(row)) return undefined;
    const plan = planWrite(row, put);
    return needsMore(plan, put) ? undefined : { row, plan };
  }

  override takeTurn(row: Row): () => void {
    const { promise, resolve } = deferred();
    const rows = [row];
    void this.#turns.take({ rows, needsRowsAlone: () => false, find: async () => rows, run: () => promise });
    return resolve;
  }

  /** Returns one row for each change. */
  async #find(changes: readonly RowChange[], view: View, consistency: Consistency = local): Promise<readonly Row[]> {
    const { finder } = this;
    const keys = changes.map(({ key }) => key);
    const areBytes = keys.every((key) => Buffer.isBuffer(key));
    // While the schema registry is down, a write whose keys are given as bytes uses the spellings that are known so far. Such writes start in their order of
    // arrival, so one that waited for the registry would hold up all later ones.
    const soFar = (): Row[] => keys.map((key) => finder.rowSoFar(key as Buffer, view));
    if (areBytes && finder.gather === undefined && consistency === local) {
      const known = keys.map((key) => finder.rowAtOnce(key, view));
      if (!known.includes(undefined)) return known as Row[];
      if (finder.index.problem !== undefined) return soFar();
    }
    try {
      return await finder.find(keys, { purpose: purposeOf(changes), consistency, view });
    } catch (error) {
      if (areBytes && hasCode(error, 'schema_unavailable')) return soFar();
      throw error;
    }
  }

  override rowsToWrite(changes: readonly RowChange[], view: View): Promise<readonly Row[]> {
    return inSlicesOfBytes(changes, keyLengthOf, (slice) => this.#find(slice, view));
  }

  override writeMany<T>(request: RowRequest<T>): Promise<T> {
    if (this.beginsAtOnce(request.changes)) return this.write(request);
    return Promise.resolve(this.#finding)
      .then(() => this.rowsToWrite(request.changes, request.view))
      .then((rows) => this.write(request, { rows, mayBeOld: false }));
  }

  /** Returns whether the rows of all these keys can be looked up in one turn of the event loop. More or longer keys take several turns. */
  override beginsAtOnce(changes: readonly { readonly key: Key }[]): boolean {
    return fitOneSlice(changes, keyLengthOf);
  }

  override expire(tombstone: OwnedWrite): Promise<void> {
    return expireRow(this.#options, this.#turns, tombstone);
  }

  #begin<T>(request: RowRequest<T>, rows: readonly Row[], mayBeOld?: boolean): Promise<T> {
    const { changes, view } = request;
    const { clock, writeTimeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + writeTimeoutMs;
    const needsRowsAlone = (found: readonly Row[]): boolean =>
      found.some((row, i) => row.spellings.length > 0 && needsMore(planWrite(row, changes[i]!), changes[i]!));
    const find = async (): Promise<readonly Row[]> => {
      if (clock.monotonicMs() < deadlineMs) return this.#find(changes, view);
      const detail = 'Earlier writes to the same row took too long. Nothing was written. Try again.';
      throw new BitacoraError('overloaded', detail);
    };
    const run = (found: readonly Row[], isAlone: boolean) => this.#make(request, found, isAlone);
    const made = this.#turns.take({ rows, needsRowsAlone, mayBeOld, find, run });
    return made.then((each) => (each.deleted.length === 0 ? each.result : this.#sweep(each, request)));
  }

  /**
   * Plans and writes the request's records. `isAlone` means that later writes to these rows wait until this request has ended. Only then does this method also
   * write the tombstones for a deleted row's other spellings (`WritePlan.after`). Otherwise they could land after a later write to the row, and hide it.
   */
  async #make<T>(request: RowRequest<T>, found: readonly Row[], isAlone: boolean): Promise<Made<T>> {
    const { changes, view } = request;
    let rows = withOneSpellingEach(found, changes);
    const findAgain = async (): Promise<readonly Row[]> =>
      withOneSpellingEach(await this.#find(changes, view, linearizable), changes);
    for (let attempt = 1; attempt <= attemptsMax; attempt += 1) {
      request.check(rows);
      const planned = rows.map((row, i) => planWrite(row, changes[i]!));
      let result: T;
      try {
        const isDirect = planned.every(({ before, refusal }) => before.length === 0 && refusal === undefined);
        const prepared = isDirect ? undefined : await this.#prepare(planned, request);
        // Another node has written one of the row's spellings since the look-up. Between partitions, the spelling with the later timestamp wins. So look the
        // row up and plan again, to give this write a later timestamp than that record.
        if (prepared?.hasChanged && attempt === 1) {
          rows = await findAgain();
          continue;
        }
        result = await request.make(prepared?.plans ?? planned);
      } catch (error) {
        const isConditionOurs = changes.every(
          ({ effect, onlyIf }) => onlyIf === undefined && effect !== 'unknown' && effect !== 'change',
        );
        if (isConditionOurs && hasCode(error, 'condition_unconfirmed')) throw writtenAtOnce(error);
        const isDoubtful = hasCode(error, 'condition_failed') || hasCode(error, 'key_not_found');
        const isByText = (i: number): boolean => !Buffer.isBuffer(changes[i]!.key);
        if (!isDoubtful || !rows.some(({ spellings }, i) => isByText(i) && spellings.length > 0)) throw error;
        const before = rows;
        rows = await findAgain();
        // Try the failed write again if a row has changed (`hasMoved`). The owner may also have found no value because of a deletion that this node had not
        // read when it planned the write. In that case (`isGone`), retry once even if the rows look unchanged.
        const isGone =
          (error as BitacoraError).current === undefined && before.some((row) => row.isAstray || row.isAbsent);
        if ((isGone && attempt === 1) || rows.some((row, i) => hasMoved(before[i]!, row))) continue;
        throw error;
      }
      const records = request.recordsOf(result);
      if (!records.some(({ isDeletion }) => isDeletion)) return { result, deleted: [], buried: nothingBuried };
      const last = lastDeletions(records, rows);
      const written = new Set(records.map(({ key }) => key.toString('latin1')));
      const isWritten = ({ key }: Spelled): boolean => written.has(key.toString('latin1'));
      const left = isAlone ? last.flatMap((i) => planned[i]!.after).filter((each) => !isWritten(each)) : [];
      await this.#buryAll(left, request).catch(notAllDeleted);
      const buried = [
        ...left,
        ...last.flatMap((i) => [...planned[i]!.before, ...rows[i]!.spellings.filter(isWritten)]),
      ];
      return { result, deleted: last.map((i) => rows[i]!), buried: new Set(buried.map(({ copy }) => versionOf(copy))) };
    }
    throw new BitacoraError('log_unavailable', 'The key keeps changing its bytes. Nothing was written. Try again.');
  }

  /**
   * Before deleted rows are written again, writes tombstones for their spellings that still hold an old value (`WritePlan.before`). Returns the plans, changed
   * so that the new values are dated later than these tombstones. `hasChanged` is true if one of those spellings has had a new record since it was looked up.
   */
  async #prepare(
    planned: readonly WritePlan[],
    manner: WriteSettings,
  ): Promise<{ plans: readonly WritePlan[]; hasChanged: boolean }> {
    this.#options.writes.admission.begin();
    for (const { refusal } of planned) if (refusal !== undefined) throw refusal;
    // `buriesOwn` says that a tombstone goes to the same spelling as the new value. The tombstones must then be conditional, because that spelling may have a
    // newer value that this node has not read yet.
    const buriesOwn = planned.some(({ key, before }) => before.some((each) => each.key.equals(key)));
    const spellings = planned.flatMap(({ before }) => before);
    const tombstones = await this.#buryAll(spellings, manner, buriesOwn).catch((error: unknown) => {
      if (!hasCode(error, 'write_outcome_unknown')) throw error;
      const detail = 'An older spelling of the key could not be deleted. Nothing was written. Try again.';
      throw new BitacoraError('log_unavailable', detail, { cause: error });
    });
    const latestMs = tombstones.reduce((ms, each) => Math.max(ms, rankMs(each?.timestampMs ?? 0)), 0);
    const plans = planned.map((plan) =>
      plan.before.length === 0 ? plan : { ...plan, beatsMs: Math.max(plan.beatsMs!, latestMs) },
    );
    return { plans, hasChanged: tombstones.includes(undefined) };
  }

  /**
   * Looks up deleted rows again, and writes tombstones for any spellings that still hold a value. The deletion covered only the spellings that this node knew
   * when it planned the write, and the node may have read further ones since.
   */
  async #sweep<T>({ result, deleted, buried }: Made<T>, manner: WriteSettings): Promise<T> {
    const changes = deleted.map(({ key }): RowChange => ({ key, effect: 'delete' }));
    const findHere = (): Promise<readonly Row[]> => this.#find(changes, View.all);
    // This look-up runs just before the tombstones for a deleted row's remaining spellings are written. It is linearizable, so that it notices if the row has
    // been written again since the deletion. The tombstones would hide that new value.
    const find = (): Promise<readonly Row[]> => this.#find(changes, View.all, linearizable);
    const leftIn = (rows: readonly Row[]): Spelled[] =>
      rows.flatMap(leftoversOf).filter(({ copy }) => !buried.has(versionOf(copy)));
    try {
      // Look up which spellings the deleted rows still have. The node has read up to the deletion in its partition, so with one partition, memory is enough.
      // With several, the node may be behind in the others, so it looks up linearizably, and falls back on memory if that fails.
      const rows = await (this.#options.replica.partitions === 1 ? findHere() : find().catch(findHere));
      const run = (found: readonly Row[]) => this.#buryAll(leftIn(found), manner);
      if (leftIn(rows).length > 0)
        await this.#turns.take({ rows, needsRowsAlone: () => true, mayBeOld: true, find, run });
    } catch (error) {
      // The row is deleted, but its other spellings may not all have got tombstones. Report that to the client, unless the only problem is that this node has
      // not caught up, and so cannot know all spellings yet.
      if (!hasCode(error, 'not_caught_up')) notAllDeleted(error);
    }
    return result;
  }

  /**
   * Writes a tombstone for each distinct spelling, and returns the result of each write. If `ifUnchanged` is set, or if the table already uses conditional
   * writes, a tombstone is written only if its spelling has had no new record since it was looked up. The result for a skipped spelling is undefined.
   */
  #buryAll(
    spellings: readonly Spelled[],
    manner: WriteSettings,
    ifUnchanged = false,
  ): Promise<(Written | undefined)[]> {
    const { wait, author } = manner;
    const { finder, writes, clock } = this.#options;
    const isConditional = ifUnchanged || finder.isAgreed || writes.hasConditions;
    const bury = async (spelled: Spelled): Promise<Written> => {
      if (isConditional) return writes.write(tombstoneIfUnchanged(spelled, clock.nowMs(), author), wait);
      return writes.write({ key: spelled.key, value: null, author }, wait);
    };
    const unlessChanged = (error: unknown): undefined => {
      if (!hasCode(error, 'condition_failed')) throw error;
    };
    const distinct = new Map(spellings.map((each) => [each.key.toString('latin1'), each]));
    return Promise.all([...distinct.values()].map((each) => bury(each).catch(unlessChanged)));
  }
}

/** Returns whether the plan differs from the single record that the client asked for: it has further tombstones, another condition, or a refusal. */
function needsMore({ before, after, onlyIf, refusal }: WritePlan, intent: Intent): boolean {
  // `planWrite` may refuse the write, or replace the client's condition (`onlyIf`), depending on which of the row's spellings have a value now. Earlier writes
  // may still change that. So such a write must wait for them, and be planned again.
  const dependsOnRow = refusal !== undefined || onlyIf !== intent.onlyIf;
  return dependsOnRow || before.length > 0 || (after.length > 0 && intent.effect === 'delete');
}

function hasMoved(before: Row, now: Row): boolean {
  return !now.key.equals(before.key) || now.isAstray !== before.isAstray || (before.isAbsent === true && !now.isAbsent);
}

function purposeOf(changes: readonly RowChange[]): Purpose {
  if (changes.some(({ key, onlyIf }) => onlyIf !== undefined && !Buffer.isBuffer(key))) return 'condition';
  // Choose the kind of look-up that finds these rows. For a put, it only has to find the spelling to write under, which works even before the node has caught
  // up. That is enough for an operation (effect `unknown`) too, because the partition's owner checks the operation's conditions. Other writes need the row's
  // present state.
  return changes.every(({ effect }) => effect === 'put' || effect === 'unknown') ? 'put' : 'change';
}

/**
 * Picks one spelling for each row that a request names several times, and uses it for all of the row's keys that were given as text. The row's records then go
 * to the same partition, and so keep their order.
 */
function withOneSpellingEach(rows: readonly Row[], changes: readonly RowChange[]): readonly Row[] {
  if (rows.length === 1) return rows;
  const firsts = new Map<string | undefined, Row>();
  return rows.map((row, i) => {
    if (row.value === undefined) return row;
    if (!firsts.has(row.value)) firsts.set(row.value, row);
    return Buffer.isBuffer(changes[i]!.key) ? row : { ...row, key: firsts.get(row.value)!.key };
  });
}

/**
 * Finds the rows that a request has left deleted, because the last record that it wrote for them is a tombstone. Returns their indexes in `rows`. A row that
 * occurs several times in `rows` is returned only once.
 */
function lastDeletions(records: ReturnType<RowRequest<unknown>['recordsOf']>, rows: readonly Row[]): number[] {
  const places = new Map(rows.map(({ key }, i) => [key.toString('latin1'), i]));
  const last = new Map<string, number | undefined>();
  for (const { key, isDeletion } of records) {
    const place = places.get(key.toString('latin1'))!;
    const { value } = rows[place]!;
    if (value !== undefined) last.set(value, isDeletion ? place : undefined);
  }
  return [...last.values()].filter((place) => place !== undefined);
}

function writtenAtOnce(cause: unknown): BitacoraError {
  const detail =
    'The write was made, but another producer wrote the row at the same moment. Read it to see which counts.';
  return new BitacoraError('write_outcome_unknown', detail, { cause });
}

const keyLengthOf = ({ key }: { readonly key: Key }): number => lengthOf(key);
