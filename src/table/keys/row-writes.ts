import { isUtf8 } from 'node:buffer';
import type { KeyValues } from '../../formats/key-values.ts';
import { BitacoraError, hasCode, orError } from '../../runtime/errors.ts';
import { deferred } from '../../runtime/promises.ts';
import { rankMs } from '../../store/copies.ts';
import { type Consistency, linearizable, local } from '../consistency.ts';
import type { Spelled } from '../index/spelled.ts';
import { type OwnedWrite, type RowTerms, versionOf } from '../protocol/operation.ts';
import { fitOneSlice, inSlicesOfBytes } from '../slices.ts';
import { View } from '../view.ts';
import { notAllDeleted, type Written } from '../write/after-append.ts';
import { KeyFinder, type KeyFinderOptions, type Purpose } from './key-finder.ts';
import { type DirectPut, type FoundRows, Keys, type RowChange, type RowRequest } from './keys.ts';
import { type Key, lengthOf, type Row } from './row.ts';
import { expireRow, type RowParts } from './row-expiry.ts';
import { RowHomes } from './row-homes.ts';
import { RowTurns } from './row-turns.ts';
import {
  dependsOnValue,
  type Intent,
  isOperation,
  leftoversOf,
  planWrite,
  tombstoneIfUnchanged,
  type WritePlan,
} from './write-plan.ts';

type WriteSettings = Pick<RowRequest<unknown>, 'wait' | 'author' | 'onBuried'>;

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

/**
 * Writes to a table whose rows may have several spellings. For each write, it looks up the row, writes under the right
 * spelling, and adds the tombstones that the other spellings need.
 */
export abstract class RowWrites extends Keys {
  declare readonly finder: KeyFinder;
  readonly #options: RowParts & Pick<KeyFinderOptions, 'read'>;
  readonly #turns = new RowTurns();
  /**
   * Resolves when all writes so far whose keys are given as bytes have looked up their rows. The next such write waits
   * for this promise, so that it cannot overtake a write with a slower look-up. Avro and Redis clients give keys as
   * bytes, and expect pipelined writes to keep their order.
   */
  #finding: Promise<unknown> | undefined;
  /** Resolves when all refused writes so far have looked up their rows again. They are sent again in this order. */
  #findingAgain: Promise<unknown> | undefined;

  constructor(options: KeyFinderOptions & Omit<RowParts, 'finder' | 'rowHomes'>) {
    super(options, new KeyFinder(options));
    this.#options = { ...options, finder: this.finder, rowHomes: new RowHomes(options) };
  }

  override write<T>(request: RowRequest<T>, found?: FoundRows): Promise<T> {
    const { changes, view } = request;
    if (found !== undefined) return this.#begin(request, found.rows, found.mayBeOld);
    if (!changes.every(({ key }) => Buffer.isBuffer(key))) {
      return this.#find(changes, view).then((rows) => this.#begin(request, rows));
    }
    const known = changes.map((change) => this.#findAtOnce(change, view));
    if (this.#finding === undefined && !known.includes(undefined)) return this.#begin(request, known as Row[]);
    const earlier = this.#finding;
    const finding = this.#find(changes, view);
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

  override planDirectPut(key: Key, view: View, rowRights: RowTerms | undefined, found?: Row): DirectPut | undefined {
    const change: RowChange = { key, effect: 'put' };
    const canFind = Buffer.isBuffer(key) && this.#finding === undefined;
    const row = found ?? (canFind ? this.#findAtOnce(change, view) : undefined);
    if (row === undefined || row.isRefused || row.isForeign || !this.#turns.isOpen(row)) return undefined;
    const plan = planWrite(row, change);
    if (needsMore(plan, change)) return undefined;
    return { row, plan, terms: this.#options.rowHomes.termsOf([row], [change], rowRights) };
  }

  override anchorOf(key: Buffer): Buffer {
    if (!this.#options.rowHomes.hasChoice) return key;
    const row = this.finder.rowSoFar(key, View.all);
    return this.#options.rowHomes.aim(row, { key, effect: 'unknown' }, View.all).anchor ?? key;
  }

  override takeTurn(row: Row): () => void {
    const { promise, resolve } = deferred();
    const rows = [row];
    void this.#turns.take({ rows, needsRowsAlone: () => false, find: async () => rows, run: () => promise });
    return resolve;
  }

  /** Returns the aimed row of a change whose key is given as bytes, or undefined if that needs a wait. */
  #findAtOnce(change: RowChange, view: View): Row | undefined {
    const { rowHomes } = this.#options;
    if (this.#binaryKeyOf(change) !== undefined) return undefined;
    const row = this.finder.rowAtOnce(change.key as Buffer, view);
    if (row?.value === undefined) return row;
    return rowHomes.isPrepared && !rowHomes.needsAgreement(row, change) ? rowHomes.aim(row, change, view) : undefined;
  }

  /** Returns one aimed row for each change. */
  async #find(changes: readonly RowChange[], view: View, consistency: Consistency = local): Promise<readonly Row[]> {
    const { rowHomes } = this.#options;
    let rows = await this.#lookUp(changes, view, consistency);
    const first = rows.find((row, i) => changes[i]!.effect !== 'read' && rowHomes.needsAgreement(row, changes[i]!));
    if (first !== undefined || !rowHomes.isPrepared) {
      if (first !== undefined) await this.finder.agree(first.key, view);
      // While the registry is down, rows go to the homes of their bytes.
      await rowHomes.prepare()?.catch(() => {});
      rows = await this.#lookUp(changes, view, local);
    }
    const aimed = rows.map((row, i) => rowHomes.aim(row, changes[i]!, view));
    for (const [i, change] of changes.entries()) {
      const binary = this.#binaryKeyOf(change);
      if (binary && (await this.#missesRow(change, binary, view))) aimed[i] = { ...aimed[i]!, wouldHide: true };
    }
    return aimed;
  }

  /**
   * Returns the stored form of a key whose bytes are also the text of a binary key, such as `42` with the format
   * `long`. Returns undefined for any other key.
   */
  #binaryKeyOf({ key }: RowChange): Buffer | undefined {
    if (!this.finder.values.areUnique || !Buffer.isBuffer(key) || key[0]! < 0x20 || !isUtf8(key)) return undefined;
    const binary = orError(() => this.bytesOf({ text: key }));
    return Buffer.isBuffer(binary) && !binary.equals(key) ? binary : undefined;
  }

  /**
   * Whether a write under the text of the key `binary` would miss the row that reads find by that text, or create a
   * second key for it. A value that is stored under the text itself can be changed and deleted.
   */
  async #missesRow({ key, effect }: RowChange, binary: Buffer, view: View): Promise<boolean> {
    const text = key as Buffer;
    const hasValue = async (bytes: Buffer) =>
      view.hasKey(bytes) && (await this.#options.read(bytes, local)).found !== undefined;
    if (effect === 'read' || (await hasValue(text))) return false;
    const fitsFormat = this.finder.values.valueOf(text, false) !== undefined;
    return (!fitsFormat && effect !== 'delete') || hasValue(binary);
  }

  async #lookUp(changes: readonly RowChange[], view: View, consistency: Consistency): Promise<readonly Row[]> {
    const { finder } = this;
    const keys = changes.map(({ key }) => key);
    const areBytes = keys.every((key) => Buffer.isBuffer(key));
    // While the schema registry is down, a write whose keys are given as bytes uses the spellings that are known so
    // far. Such writes start in their order of arrival, so one that waited for the registry would hold up all later
    // ones.
    const soFar = (): Row[] => keys.map((key) => finder.rowSoFar(key as Buffer, view));
    if (areBytes && finder.gather === undefined && consistency === local) {
      const known = keys.map((key) => finder.rowAtOnce(key, view));
      if (!known.includes(undefined)) return known as Row[];
      if (finder.index.problem !== undefined) return soFar();
    }
    try {
      return await finder.find(keys, { purpose: purposeOf(changes, view, this.#options.rowHomes), consistency, view });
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

  /**
   * Returns whether the rows of all these keys can be looked up in one turn of the event loop. More or longer keys take
   * several turns.
   */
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
      found.some(
        (row, i) => (row.spellings.length > 0 || row.lacksHome) && needsMore(planWrite(row, changes[i]!), changes[i]!),
      );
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
   * Plans and writes the request's records. `isAlone` means that later writes to these rows wait until this request has
   * ended. Only then does this method also write the tombstones for a deleted row's other spellings
   * (`WritePlan.after`). Otherwise they could land after a later write to the row, and hide it.
   */
  async #make<T>(request: RowRequest<T>, found: readonly Row[], isAlone: boolean): Promise<Made<T>> {
    const { changes, view } = request;
    const { rowHomes } = this.#options;
    let rows = withOneSpellingEach(found, changes);
    const findAgain = async (): Promise<readonly Row[]> => {
      const finding = this.#find(changes, view, linearizable);
      this.#findingAgain = Promise.allSettled([this.#findingAgain, finding]).then(() => {});
      await this.#findingAgain;
      return withOneSpellingEach(await finding, changes);
    };
    for (let attempt = 1; attempt <= attemptsMax; attempt += 1) {
      request.check(rows);
      rowHomes.checkTogether(rows);
      const planned = rows.map((row, i) => planWrite(row, changes[i]!));
      // A row may seem to be absent only because this node lags.
      if (attempt === 1 && rows.some((row, i) => row.lacksHome && planned[i]!.refusal)) {
        rows = await findAgain();
        continue;
      }
      let result: T;
      try {
        const isDirect = planned.every(({ before, refusal }) => before.length === 0 && refusal === undefined);
        const prepared = isDirect ? undefined : await this.#prepare(planned, request);
        // Another node has written one of the row's spellings since the look-up. Between partitions, the spelling with
        // the later timestamp wins. So look the row up and plan again, to give this write a later timestamp than that
        // record.
        if (prepared?.hasChanged && attempt === 1) {
          rows = await findAgain();
          continue;
        }
        result = await request.make(prepared?.plans ?? planned, rowHomes.termsOf(rows, changes, request.rowRights));
      } catch (error) {
        if (!changes.some(dependsOnValue) && hasCode(error, 'condition_unconfirmed')) throw writtenAtOnce(error);
        const isDoubtful = hasCode(error, 'condition_failed') || hasCode(error, 'key_not_found');
        if (!isDoubtful || !rows.some((row, i) => mayHaveMoved(row, changes[i]!, rowHomes))) throw error;
        const before = rows;
        rows = await findAgain();
        // Try the failed write again if a row has changed (`hasMoved`). The owner may also have found no value because
        // of a deletion that this node had not read when it planned the write. In that case (`isGone`), retry once even
        // if the rows look unchanged.
        const isGone =
          (error as BitacoraError).current === undefined && before.some((row) => row.isAstray || row.isAbsent);
        // A request without conditions can have failed only because its row was astray, so it is always tried again.
        const isConditionOurs = changes.every(({ effect, onlyIf }) => onlyIf === undefined && effect !== 'change');
        if (isConditionOurs || (isGone && attempt === 1) || rows.some((row, i) => hasMoved(before[i]!, row))) continue;
        throw error;
      }
      const records = request.recordsOf(result);
      if (!records.some(({ isDeletion }) => isDeletion)) return { result, deleted: [], buried: nothingBuried };
      const last = lastDeletions(records, rows, this.finder.values);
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
   * Before deleted rows are written again, writes tombstones for their spellings that still hold an old value
   * (`WritePlan.before`). Returns the plans, changed so that the new values are dated later than these tombstones.
   * `hasChanged` is true if one of those spellings has had a new record since it was looked up.
   */
  async #prepare(
    planned: readonly WritePlan[],
    manner: WriteSettings,
  ): Promise<{ plans: readonly WritePlan[]; hasChanged: boolean }> {
    this.#options.writes.admission.begin();
    for (const { refusal } of planned) if (refusal !== undefined) throw refusal;
    // `buriesOwn` says that a tombstone goes to the same spelling as the new value. The tombstones must then be
    // conditional, because that spelling may have a newer value that this node has not read yet.
    const buriesOwn = planned.some(({ key, before }) => before.some((each) => each.key.equals(key)));
    const spellings = planned.flatMap(({ before }) => before);
    const tombstones = await this.#buryAll(spellings, manner, buriesOwn).catch((error: unknown) => {
      if (!hasCode(error, 'write_outcome_unknown')) throw error;
      const detail = 'An older spelling of the key could not be deleted. Nothing was written. Try again.';
      throw new BitacoraError('log_unavailable', detail, { cause: error });
    });
    const latestMs = tombstones.reduce((ms, each) => Math.max(ms, rankMs(each?.timestampMs ?? 0)), 0);
    const buried = tombstones.flatMap((each) => (each ? { partition: each.partition, offset: each.offset } : []));
    const plans = planned.map((plan) =>
      plan.before.length === 0 ? plan : { ...plan, buried, beatsMs: Math.max(plan.beatsMs!, latestMs) },
    );
    return { plans, hasChanged: tombstones.includes(undefined) };
  }

  /**
   * Looks up deleted rows again, and writes tombstones for any spellings that still hold a value. The deletion covered
   * only the spellings that this node knew when it planned the write, and the node may have read further ones since.
   */
  async #sweep<T>({ result, deleted, buried }: Made<T>, manner: WriteSettings): Promise<T> {
    const changes = deleted.map(({ key }): RowChange => ({ key, effect: 'delete' }));
    const findHere = (): Promise<readonly Row[]> => this.#find(changes, View.all);
    // This look-up runs just before the tombstones for a deleted row's remaining spellings are written. It is
    // linearizable, so that it notices if the row has been written again since the deletion. The tombstones would hide
    // that new value.
    const find = (): Promise<readonly Row[]> => this.#find(changes, View.all, linearizable);
    const leftIn = (rows: readonly Row[]): Spelled[] =>
      rows.flatMap(leftoversOf).filter(({ copy }) => !buried.has(versionOf(copy)));
    try {
      // Look up which spellings the deleted rows still have. The node has read up to the deletion in its partition, so
      // with one partition, memory is enough. With several, the node may be behind in the others, so it looks up
      // linearizably, and falls back on memory if that fails.
      const rows = await (this.#options.replica.partitions === 1 ? findHere() : find().catch(findHere));
      const run = (found: readonly Row[]) => this.#buryAll(leftIn(found), manner);
      if (leftIn(rows).length > 0) {
        await this.#turns.take({ rows, needsRowsAlone: () => true, mayBeOld: true, find, run });
      }
    } catch (error) {
      // The row is deleted, but its other spellings may not all have got tombstones. Report that to the client, unless
      // the only problem is that this node has not caught up, and so cannot know all spellings yet.
      if (!hasCode(error, 'not_caught_up')) notAllDeleted(error);
    }
    return result;
  }

  /**
   * Writes a tombstone for each distinct spelling, and returns the result of each write. If `ifUnchanged` is set, or if
   * the table already uses conditional writes, a tombstone is written only if its spelling has had no new record since
   * it was looked up. The result for a skipped spelling is undefined.
   */
  #buryAll(
    spellings: readonly Spelled[],
    manner: WriteSettings,
    ifUnchanged = false,
  ): Promise<(Written | undefined)[]> {
    const { wait, author, onBuried } = manner;
    const { finder, rowHomes, writes, clock } = this.#options;
    const isConditional = ifUnchanged || finder.isAgreed || writes.hasConditions;
    const bury = async (spelled: Spelled): Promise<Written> => {
      const tombstone = isConditional
        ? rowHomes.burial(tombstoneIfUnchanged(spelled, clock.nowMs(), author))
        : { key: spelled.key, value: null, author };
      const written = await writes.write(tombstone, wait);
      onBuried?.(written);
      return written;
    };
    const unlessChanged = (error: unknown): undefined => {
      if (!hasCode(error, 'condition_failed')) throw error;
    };
    const distinct = new Map(spellings.map((each) => [each.key.toString('latin1'), each]));
    return Promise.all([...distinct.values()].map((each) => bury(each).catch(unlessChanged)));
  }
}

/**
 * Returns whether the plan differs from the single record that the client asked for: it has further tombstones, another
 * condition, or a refusal.
 */
function needsMore({ before, after, onlyIf, refusal }: WritePlan, intent: Intent): boolean {
  // `planWrite` may refuse the write, or replace the client's condition (`onlyIf`), depending on which of the row's
  // spellings have a value now. Earlier writes may still change that. So such a write must wait for them, and be
  // planned again.
  const dependsOnRow = refusal !== undefined || onlyIf !== intent.onlyIf;
  return dependsOnRow || before.length > 0 || (after.length > 0 && intent.effect === 'delete');
}

/** Whether an owner may have refused a write only because the row is not where this node took it to be. */
function mayHaveMoved(row: Row, { key }: RowChange, { hasChoice }: RowHomes): boolean {
  if (row.isAstray) return true;
  const seesWholeRow = row.judgedIn !== undefined && !hasChoice;
  return !seesWholeRow && !Buffer.isBuffer(key) && row.spellings.length > 0;
}

function hasMoved(before: Row, now: Row): boolean {
  return !now.key.equals(before.key) || now.isAstray !== before.isAstray || (before.isAbsent === true && !now.isAbsent);
}

/** Chooses the kind of look-up that finds the rows of these changes. */
function purposeOf(changes: readonly RowChange[], view: View, { hasChoice }: RowHomes): Purpose {
  if (changes.some(({ key, onlyIf }) => onlyIf !== undefined && !Buffer.isBuffer(key))) return 'condition';
  // A put only has to find the spelling to write under, which works even before the node has caught up. So does an
  // operation, which its owner judges. But the row's present state decides whether a token with prefixes may write it,
  // and which of several partitions judges a condition.
  const needsState = view.hidesRows || (hasChoice && changes.some(dependsOnValue));
  return !needsState && changes.every((each) => each.effect === 'put' || isOperation(each)) ? 'put' : 'change';
}

/**
 * Picks one spelling for each row that a request names several times, and uses it for all of the row's keys that were
 * given as text. The row's records then go to the same partition, and so keep their order.
 */
function withOneSpellingEach(rows: readonly Row[], changes: readonly RowChange[]): readonly Row[] {
  if (rows.length === 1) return rows;
  const firsts = new Map<string | undefined, Row>();
  return rows.map((row, i) => {
    if (row.value === undefined) return row;
    if (!firsts.has(row.value)) firsts.set(row.value, row);
    return Buffer.isBuffer(changes[i]!.key) ? row : { ...row, ...placeOf(firsts.get(row.value)!) };
  });
}

function placeOf({ key, anchor }: Row): Pick<Row, 'key' | 'anchor'> {
  return { key, anchor };
}

/**
 * Finds the rows that a request has left deleted, because the last record that it wrote for them is a tombstone.
 * Returns their indexes in `rows`. A row that occurs several times in `rows` is returned only once.
 */
function lastDeletions(
  records: ReturnType<RowRequest<unknown>['recordsOf']>,
  rows: readonly Row[],
  values: KeyValues,
): number[] {
  const places = new Map(rows.map(({ key }, i) => [key.toString('latin1'), i]));
  let byName: Map<unknown, number> | undefined;
  // The owner may have kept the bytes that a row had, in place of the planned ones.
  const placeOfRow = (key: Buffer): number | undefined => {
    byName ??= new Map(rows.map((row, i) => [values.rowNameOf(row.key), i]));
    return byName.get(values.rowNameOf(key));
  };
  const last = new Map<string, number | undefined>();
  for (const { key, isDeletion } of records) {
    const place = places.get(key.toString('latin1')) ?? placeOfRow(key);
    const value = place === undefined ? undefined : rows[place]!.value;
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
