import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { rankMs } from '../../store/copies.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Spelled } from '../index/spelled.ts';
import type { Consistency } from '../peers.ts';
import type { OwnedWrite, WrittenRecord } from '../write/operation.ts';
import { expireOperation } from '../write/operations.ts';
import type { Wait, Writes, Written } from '../write/writes.ts';
import type { KeyFinder, Purpose } from './key-finder.ts';
import { type Key, type Row, rowOfBytes } from './row.ts';
import { RowTurns } from './row-turns.ts';
import type { Scope } from './scope.ts';
import { type Intent, leftoversOf, planWrite, type WritePlan } from './write-plan.ts';

export interface RowWritesOptions {
  readonly finder: KeyFinder;
  readonly writes: Pick<Writes, 'write' | 'execute' | 'checkWritable' | 'hasConditions'>;
  readonly clock: Clock;
  read(key: Buffer): Promise<StoredValue | undefined>;
}

export interface RowChange extends Intent {
  readonly key: Key;
}

/** Writes that are made together or not at all. */
export interface RowRequest<T> {
  readonly changes: readonly RowChange[];
  readonly scope: Scope | undefined;
  readonly wait: Wait;
  /** Throws if the client may not write these rows, one for each change. */
  check(rows: readonly Row[]): void;
  /** Writes the records, with one plan for each change. */
  make(plans: readonly WritePlan[]): Promise<T>;
  /** The records that `make` has written, in their order. */
  recordsOf(made: T): readonly Pick<WrittenRecord, 'key' | 'isDeletion'>[];
}

/** The rows of a request's changes, for which the caller has looked already. */
export interface FoundRows {
  readonly rows: readonly Row[];
  /** They only give the request its turn, and are found again then. */
  readonly mayBeOld: boolean;
}

const local: Consistency = { level: 'local' };
const linearizable: Consistency = { level: 'linearizable' };
const attemptsMax = 8;
/** By then, a write that another node began before the value expired has arrived. */
const expiryGraceMs = 2_000;

/** Carries out the plans of all writes to a table whose rows may have several spellings. */
export class RowWrites {
  readonly #options: RowWritesOptions;
  readonly #turns = new RowTurns();
  /** Resolves when the earlier writes by bytes have found their rows, since clients of Avro and Redis rely on their order. */
  #finding: Promise<unknown> | undefined;

  constructor(options: RowWritesOptions) {
    this.#options = options;
  }

  write<T>(request: RowRequest<T>, found?: FoundRows): Promise<T> {
    const { changes, scope } = request;
    if (found !== undefined) return this.#begin(request, found.rows, found.mayBeOld);
    if (!changes.every(({ key }) => Buffer.isBuffer(key))) {
      return this.find(changes, scope).then((rows) => this.#begin(request, rows));
    }
    const known = changes.map(({ key }) => this.#options.finder.rowAtOnce(key as Buffer, scope));
    if (this.#finding === undefined && !known.includes(undefined)) return this.#begin(request, known as Row[]);
    const [earlier, finding] = [this.#finding, this.find(changes, scope)];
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

  /** One row for each change. */
  async find(changes: readonly RowChange[], scope: Scope | undefined, consistency = local): Promise<readonly Row[]> {
    const { finder } = this.#options;
    const keys = changes.map(({ key }) => key);
    // A value for exact bytes does not wait for the registry or for the rest of the topic, and beats the spellings that are known.
    const isUrgent = changes.every(
      ({ key, effect }) => Buffer.isBuffer(key) && (effect === 'put' || effect === 'unknown'),
    );
    const asTheyAre = (): Row[] => keys.map((key) => finder.rowSoFar(key as Buffer, scope));
    if (isUrgent && finder.index.problem !== undefined) return asTheyAre();
    try {
      return await finder.find(keys, { purpose: isUrgent ? 'put' : purposeOf(changes), consistency, scope });
    } catch (error) {
      if (isUrgent && hasCode(error, 'schema_unavailable')) return asTheyAre();
      throw error;
    }
  }

  /** Writes the tombstone of an expired value, unless another spelling has a later value, which the tombstone might hide. */
  async expire(tombstone: OwnedWrite): Promise<void> {
    const { writes, clock } = this.#options;
    const changes = [{ key: tombstone.key, effect: 'expire' } as const];
    const isSuperseded = (row: Row): boolean => row.spellings[0]?.copy.isLive ?? false;
    const [seen] = await this.find(changes, undefined);
    const isShared = seen!.spellings.length > 1;
    if (isSuperseded(seen!) || (isShared && clock.nowMs() < tombstone.expiresAtMs! + expiryGraceMs)) return;
    await this.#turns.take([seen!], true, async (hasWaited) => {
      const [row] =
        isShared || hasWaited ? await this.find(changes, undefined, isShared ? linearizable : local) : [seen];
      if (isSuperseded(row!)) return;
      const { before } = planWrite(row!, changes[0]!);
      const written: Written[] = [];
      try {
        // If a spelling has changed meanwhile, the row is looked at again with the next sweep.
        for (const each of before) written.push(await this.#bury(each, 'applied', true));
        written.push(await writes.write(tombstone, row!.value === undefined ? 'logged' : 'applied'));
      } finally {
        if (row!.value !== undefined && written.length > 0) await this.#restore(row!, written);
      }
    });
  }

  /** Writes a value again that came under any spelling while the row expired, if one of the tombstones hides it. */
  async #restore(row: Row, tombstones: readonly Written[]): Promise<void> {
    const { writes, read } = this.#options;
    const [now] = await this.find([{ key: row.key, effect: 'change' }], undefined, after(tombstones));
    const [first, ...others] = now!.spellings;
    const isOurs = tombstones.some(
      ({ partition, offset }) => first?.copy.partition === partition && first.copy.offset === offset,
    );
    const hidden = others.find((each) => each.copy.isLive && !row.spellings.some((known) => isSame(known, each)));
    const value = isOurs && hidden !== undefined ? await read(hidden.key) : undefined;
    if (value === undefined) return;
    const { key, beatsMs } = planWrite({ ...now!, key: hidden!.key }, { effect: 'change' });
    const onlyIf = { partition: value.partition, offset: value.offset };
    await writes.execute(expireOperation, { key, expiresAtMs: value.expiresAtMs, onlyIf, beatsMs }, 'logged');
  }

  #begin<T>(request: RowRequest<T>, found: readonly Row[], mayBeOld = false): Promise<T> {
    const { changes, scope } = request;
    const isAlone =
      mayBeOld ||
      found.some(({ spellings, key, isAstray }) => isAstray || spellings.some((each) => !each.key.equals(key)));
    const result = this.#turns.take(found, isAlone, async (hasWaited) =>
      this.#make(request, hasWaited || mayBeOld ? await this.find(changes, scope) : found),
    );
    return result.then(({ made, deleted }) =>
      deleted.length === 0 ? made : this.#sweep(deleted, request.wait).then(() => made),
    );
  }

  /** Returns what `make` does, and the rows that are left without a value. */
  async #make<T>(request: RowRequest<T>, found: readonly Row[]): Promise<{ made: T; deleted: readonly Row[] }> {
    const { changes, scope, wait } = request;
    let rows = withOneSpellingEach(found, changes);
    for (let attempt = 1; ; attempt += 1) {
      request.check(rows);
      const plans = rows.map((row, i) => planWrite(row, changes[i]!));
      let made: T;
      try {
        const isDirect = plans.every(({ before, refusal }) => before.length === 0 && refusal === undefined);
        made = await request.make(isDirect ? plans : await this.#prepare(plans, wait));
      } catch (error) {
        const isDoubtful = hasCode(error, 'condition_failed') || hasCode(error, 'key_not_found');
        const isByText = (i: number): boolean => !Buffer.isBuffer(changes[i]!.key);
        if (!isDoubtful || !rows.some(({ spellings }, i) => isByText(i) && spellings.length > 0)) throw error;
        const isGone =
          (error as BitacoraError).current === undefined && rows.some(({ isAstray, isAbsent }) => isAstray || isAbsent);
        const before = rows;
        rows = withOneSpellingEach(await this.find(changes, scope, linearizable), changes);
        const hasMoved = rows.some(
          ({ key, isAstray, isAbsent }, i) =>
            !key.equals(before[i]!.key) || isAstray !== before[i]!.isAstray || (before[i]!.isAbsent && !isAbsent),
        );
        if (!hasMoved && !(isGone && attempt === 1)) throw error;
        if (attempt < attemptsMax) continue;
        throw new BitacoraError('log_unavailable', 'The key keeps changing its bytes. Nothing was written. Try again.');
      }
      const records = request.recordsOf(made);
      if (!records.some(({ isDeletion }) => isDeletion)) return { made, deleted: [] };
      const deleted = deletedBy(records, rows);
      const written = new Set(records.map(({ key }) => key.toString('latin1')));
      const left = deleted.flatMap((row) => plans[rows.indexOf(row)]!.after);
      await this.#buryAll(
        left.filter(({ key }) => !written.has(key.toString('latin1'))),
        wait,
      ).catch(notAllDeleted);
      return { made, deleted };
    }
  }

  /** Writes the tombstones that come first. Returns plans that beat them. */
  async #prepare(plans: readonly WritePlan[], wait: Wait): Promise<WritePlan[]> {
    this.#options.writes.checkWritable();
    for (const { refusal } of plans) if (refusal !== undefined) throw refusal;
    const isWritten = ({ key }: Spelled): boolean => plans.some((plan) => plan.key.equals(key));
    const spellings = plans.flatMap(({ before }) => before).filter((each) => !isWritten(each));
    const tombstones = await this.#buryAll(spellings, wait).catch((error: unknown) => {
      if (!hasCode(error, 'write_outcome_unknown')) throw error;
      const detail = 'An older spelling of the key could not be deleted. Nothing was written. Try again.';
      throw new BitacoraError('log_unavailable', detail, { cause: error });
    });
    const latestMs = Math.max(0, ...tombstones.map(({ timestampMs }) => rankMs(timestampMs)));
    return plans.map((plan) =>
      plan.before.length === 0 ? plan : { ...plan, beatsMs: Math.max(plan.beatsMs!, latestMs) },
    );
  }

  /** The node may have read other spellings only together with the tombstones that hide them. */
  async #sweep(deleted: readonly Row[], wait: Wait): Promise<void> {
    const changes = deleted.map(({ key }): RowChange => ({ key, effect: 'delete' }));
    const newLeftovers = async (): Promise<Spelled[]> =>
      (await this.find(changes, undefined)).flatMap((row, i) =>
        leftoversOf(row).filter((each) => !deleted[i]!.spellings.some((known) => isSame(known, each))),
      );
    try {
      if ((await newLeftovers()).length === 0) return;
      await this.#turns.take(deleted, true, async () => this.#buryAll(await newLeftovers(), wait));
    } catch (error) {
      // A node that is still reading the topic cannot tell.
      if (!hasCode(error, 'not_caught_up')) notAllDeleted(error);
    }
  }

  /** Where conditions are in use, a spelling gets no tombstone if another node was faster. */
  async #buryAll(spellings: readonly Spelled[], wait: Wait): Promise<Written[]> {
    const { finder, writes } = this.#options;
    const distinct = new Map(spellings.map((each) => [each.key.toString('latin1'), each]));
    const written = [...distinct.values()].map((each) =>
      this.#bury(each, wait, finder.isAgreed || writes.hasConditions).catch((error: unknown) => {
        if (!hasCode(error, 'condition_failed')) throw error;
        return [];
      }),
    );
    return (await Promise.all(written)).flat();
  }

  async #bury({ key, copy }: Spelled, wait: Wait, ifUnchanged: boolean): Promise<Written> {
    const onlyIf = copy.isLive ? copy : 'absent';
    return this.#options.writes.write({ key, value: null, onlyIf: ifUnchanged ? onlyIf : undefined }, wait);
  }
}

function purposeOf(changes: readonly RowChange[]): Purpose {
  if (changes.some(({ onlyIf }) => onlyIf !== undefined)) return 'condition';
  return changes.every(({ effect }) => effect === 'put') ? 'put' : 'change';
}

/** Several texts for one new row get the same bytes, so that their writes keep their order. */
function withOneSpellingEach(rows: readonly Row[], changes: readonly RowChange[]): readonly Row[] {
  if (rows.length === 1) return rows;
  const firsts = new Map<string | undefined, Row>();
  return rows.map((row, i) => {
    if (row.value === undefined) return row;
    if (!firsts.has(row.value)) firsts.set(row.value, row);
    return Buffer.isBuffer(changes[i]!.key) ? row : { ...row, key: firsts.get(row.value)!.key };
  });
}

/** The rows whose last record is a tombstone, each once. */
function deletedBy(records: ReturnType<RowRequest<unknown>['recordsOf']>, rows: readonly Row[]): Row[] {
  const byKey = new Map(rows.map((row) => [row.key.toString('latin1'), row]));
  const last = new Map<string, Row | undefined>();
  for (const { key, isDeletion } of records) {
    const row = byKey.get(key.toString('latin1')) ?? rowOfBytes(key);
    if (row.value !== undefined) last.set(row.value, isDeletion ? row : undefined);
  }
  return [...last.values()].filter((row) => row !== undefined);
}

function isSame(a: Spelled, b: Spelled): boolean {
  return a.copy.partition === b.copy.partition && a.copy.offset === b.copy.offset;
}

/** A read that sees the records. */
function after(written: readonly Written[]): Consistency {
  const positions = new Map<number, number>();
  for (const { partition, offset } of written)
    positions.set(partition, Math.max(offset + 1, positions.get(partition) ?? 0));
  return { level: 'session', positions };
}

function notAllDeleted(cause: unknown): never {
  const detail = 'The key is deleted, but perhaps not its older spellings, which may come back. Delete it again.';
  throw new BitacoraError('write_outcome_unknown', detail, { cause });
}

function hasCode(error: unknown, code: BitacoraError['code']): boolean {
  return error instanceof BitacoraError && error.code === code;
}
