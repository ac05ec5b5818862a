import { patchText } from '../../formats/edit.ts';
import { valueReading } from '../../formats/format.ts';
import { RecordRun } from '../../kafka/log.ts';
import { asError, BitacoraError, knownError, orError } from '../../runtime/errors.ts';
import { deferred } from '../../runtime/promises.ts';
import { paced } from '../../runtime/turns.ts';
import { hasSomePrefix } from '../../store/key-run.ts';
import type { DirectPut, FoundRows, RowChange, RowRequest } from '../keys/keys.ts';
import { changesOfOperation, checkOneSpellingEach } from '../keys/operation-rows.ts';
import type { Key, Row } from '../keys/row.ts';
import type { WritePlan } from '../keys/write-plan.ts';
import type { Condition, Operation, OwnedWrite, RowTerms, WrittenRecord } from '../protocol/operation.ts';
import type { Rights } from '../rights.ts';
import { asAnswer } from '../slices.ts';
import { type Executed, type Wait, type Written, writtenOf } from '../write/after-append.ts';
import { expireOperation } from '../write/operations.ts';
import { allWritten, failAll, type OnEnded, reportTo } from '../write/outcomes.ts';
import { patchOperation } from '../write/patch.ts';
import type { Reversion } from '../write/revert.ts';
import { isFrom, type Revival, writtenSince } from '../write/revive.ts';
import { checkHash, checkSchema, checkValueSize, outsidePrefixes } from '../write/write-checks.ts';
import { checkWrittenKey } from '../write/written-key.ts';
import { ApiGroup } from './api-group.ts';
import { type EncodedWrite, encodeAll, expiryOf, type Write } from './encoding.ts';

/** A change to an existing value: a patch, a new time to live, or both. */
export interface Amendment {
  readonly key: Key;
  /** A JSON merge patch (RFC 7396). */
  readonly patch?: Buffer | undefined;
  /**
   * The new time to live. If it is undefined and `patch` is given, the value keeps its present expiry. If both are
   * undefined, the value no longer expires.
   */
  readonly ttlMs: number | undefined;
  readonly onlyIf: Condition | undefined;
}

/** The outcome of a failed write in a request with many writes. */
export interface Failed {
  /** The bytes of the key, or undefined if the client may not know them. */
  readonly key: Buffer | undefined;
  readonly error: BitacoraError;
}

export type OnWritten = (record: Pick<WrittenRecord, 'key' | 'partition' | 'offset'>) => void;

/** A list of independent writes that is being started. */
interface WriteList {
  readonly writes: readonly EncodedWrite[];
  /** The rows of the writes, if they have been looked up. */
  readonly rows: readonly Row[] | undefined;
  /** The rows for which this list has already started a write. It is undefined unless keys may have spellings. */
  readonly begun: Set<string> | undefined;
  readonly wait: Wait;
  readonly onEnded: OnEnded;
}

type Request<T> = Omit<RowRequest<T>, 'view' | 'author' | 'rowRights' | 'check'> &
  Partial<Pick<RowRequest<T>, 'check'>>;

const noKeys: readonly Buffer[] = [];
/**
 * The most writes that may start in one turn of the event loop if each needs extra work. That is so if keys are
 * identified by decoded value, because a write must then look up its key's spellings. It is also so with SHARD, because
 * a write must ask other nodes about its key.
 */
const costlyWritesMax = 32;

/**
 * Writes rows. The public methods report errors only through rejected promises or callbacks, and never throw. The
 * private methods may do either.
 */
export class WriteApi extends ApiGroup {
  readonly #onWritten: OnWritten | undefined;
  readonly #onBuried: OnWritten | undefined;

  /** `onBuried` hears of the further tombstones that a write needs for other spellings of its key. */
  constructor(rights: Rights, onWritten: OnWritten | undefined, onBuried?: OnWritten) {
    super(rights);
    this.#onBuried = onBuried;
    this.#onWritten = onWritten;
  }

  /**
   * Sets or deletes rows. Each write has one outcome, and fails by itself, except that all fail if a value does not fit
   * the table's format. Deleting a missing row is a write like any other. Writes to one row keep their order. The
   * buffers must not change. Writes of bytes have started when the call returns, so later ones cannot overtake them.
   *
   * With `isAtomic`, all writes are made or none, and no reader sees only some of them. They fail with
   * `partitions_differ` unless their keys belong to one partition. `beginsAtOnce` tells whether they have started.
   */
  submit(writes: readonly Write[] | RecordRun, wait: Wait, onEnded: OnEnded, isAtomic = false): void {
    const end = this.#onWritten === undefined ? onEnded : this.#reporting(onEnded);
    const fail = (error: unknown): void => failAll(onEnded, writes.length, error);
    let encoded: ReturnType<typeof encodeAll> | RecordRun;
    try {
      const isRun = writes instanceof RecordRun;
      encoded = isRun && this.#takesAsBytes(writes) ? writes : encodeAll(this.rights, isRun ? writes.toList() : writes);
    } catch (error) {
      fail(error);
      return;
    }
    if (encoded instanceof RecordRun) this.table.writes.submit(encoded, wait, end, isAtomic);
    else if (encoded instanceof Promise) encoded.then((all) => this.#beginAll(all, wait, end, isAtomic), fail);
    else this.#beginAll(encoded, wait, end, isAtomic);
  }

  /** Submits one write, and returns a promise of its outcome. */
  one(write: Write, wait: Wait): Promise<Written> {
    return new Promise((resolve, reject) => {
      this.submit([write], wait, (outcome) => (outcome instanceof Error ? reject(outcome) : resolve(outcome)));
    });
  }

  /** Submits atomic writes, and returns a promise of their outcomes. */
  all(writes: readonly Write[], wait: Wait): Promise<readonly Written[]> {
    return allWritten(writes.length, (onEnded) => this.submit(writes, wait, onEnded, true));
  }

  /**
   * Returns whether these atomic writes would start synchronously, so that later writes cannot overtake
   * them. The answer holds only for keys that are given as bytes, not as text.
   */
  beginsAtOnce(writes: readonly Write[]): boolean {
    return this.table.keys.beginsAtOnce(writes);
  }

  /**
   * Performs independent writes: each succeeds or fails by itself. Writes to the same row keep their order. If a key or
   * value does not fit the table's format, the call rejects and writes nothing.
   */
  async each(given: readonly Write[], wait: Wait): Promise<(Written | Failed)[]> {
    const writes = await encodeAll(this.rights, given);
    const rows = await this.#rowsOf(writes);
    const outcomes = new Array<Written | Error>(writes.length);
    const { promise: ended, resolve } = deferred();
    let left = writes.length;
    const onEnded: OnEnded = (outcome, place) => {
      outcomes[place] = outcome;
      left -= 1;
      if (left === 0) resolve();
    };
    const pace = paced();
    const begun = new Set<string>();
    for (let at = 0; at < writes.length; ) {
      if (at > 0) await pace();
      at = this.#beginSome({ writes, rows, begun, wait, onEnded }, at);
    }
    if (left > 0) await ended;
    return outcomes.map((outcome, i) => {
      if (!(outcome instanceof Error)) return outcome;
      return { key: rows[i]!.isRefused || rows[i]!.isForeign ? undefined : rows[i]!.key, error: asAnswer(outcome) };
    });
  }

  /**
   * The most writes that a caller should start in one turn, because more would keep other requests waiting.
   */
  get atOnceMax(): number {
    const { keys, placement } = this.table;
    return keys.areBytes && placement.isWhole ? Number.POSITIVE_INFINITY : costlyWritesMax;
  }

  /** Rejects if a value does not fit the table's format. */
  async checkValues(writes: readonly Write[]): Promise<void> {
    await encodeAll(this.rights, writes);
  }

  /**
   * Resolves the keys of the writes to bytes, and writes nothing. Rejects if a key or value exceeds its size limit, or
   * if a key is empty or reserved.
   */
  async plan(writes: readonly Write[]): Promise<Buffer[]> {
    const encoded = await encodeAll(this.rights, writes);
    return (await this.#rowsOf(encoded)).map(({ key }, i) => {
      checkWrittenKey(key, this.table.format);
      checkValueSize({ key, value: encoded[i]!.value }, this.table.valueBytesMax);
      return key;
    });
  }

  /** Changes fields of a value, or when it expires. Rejects with `key_not_found` if the key has no value. */
  async amend({ key, patch, ttlMs, onlyIf }: Amendment, wait: Wait): Promise<Written> {
    const { table } = this;
    const { format } = table;
    const expiresAtMs = expiryOf(this.rights, ttlMs);
    // Checks the patch here, so that an invalid one is not sent to the owner.
    if (patch !== undefined) patchText(patch);
    const make = async ([plan]: readonly WritePlan[], rows?: RowTerms): Promise<Written> => {
      // If the owner refused the patch with `read_only`, this node would look for another owner.
      if (patch !== undefined) format.value.checkWritable?.();
      const args = { key: plan!.key, expiresAtMs, onlyIf: plan!.onlyIf, beatsMs: plan!.beatsMs };
      const executed = await (patch === undefined
        ? this.#execute(expireOperation, args, wait, rows)
        : this.#execute(patchOperation(format), { ...args, patch, format: valueReading(format) }, wait, rows));
      return writtenOf(executed.records[0]!, executed);
    };
    // A patch also needs the right to read: if the patched value does not fit its schema, the error may quote part of
    // that value. Changing only the expiry reveals nothing of the value, so it needs no such right.
    const check = ([row]: readonly Row[]): void => patch && this.rights.check('read', row!.key);
    const changes = [{ key, effect: 'change', onlyIf } as const];
    return table.keys.write(this.#withRights({ changes, wait, check, make, recordsOf: () => [] }));
  }

  /** Sets fields that have the expected values. Rejects with `condition_failed` otherwise. */
  async revert(reversion: Omit<Reversion, 'format' | 'beatsMs'>, wait: Wait): Promise<Written> {
    const { keys, format, writes } = this.table;
    const make = async ([plan]: readonly WritePlan[], rows?: RowTerms): Promise<Written> => {
      const args = { ...reversion, key: plan!.key, beatsMs: plan!.beatsMs, format: valueReading(format) };
      const executed = await this.#execute(writes.reversion, args, wait, rows);
      return writtenOf(executed.records[0]!, executed);
    };
    const check = ([row]: readonly Row[]): void => this.rights.check('history', row!.key);
    const changes = [{ key: reversion.key, effect: 'change' } as const];
    return keys.write(this.#withRights({ changes, wait, check, make, recordsOf: () => [] }));
  }

  /**
   * Gives a value to a row that has none, and has had no record from the position `quietFrom` on. Rejects with
   * `condition_failed` otherwise.
   */
  async revive(write: Omit<Revival, 'buried' | 'beatsMs'>, wait: Wait): Promise<Written> {
    const { keys, writes } = this.table;
    const make = async ([plan]: readonly WritePlan[], rows?: RowTerms): Promise<Written> => {
      const { key, beatsMs, buried = [] } = plan!;
      const executed = await this.#execute(writes.revival, { ...write, key, beatsMs, buried }, wait, rows);
      return writtenOf(executed.records[0]!, executed);
    };
    // The owner sees only the spellings in its own partition.
    const check = ([row]: readonly Row[]): void => {
      if (row!.spellings.some(({ copy }) => isFrom(copy, write.quietFrom))) throw writtenSince();
    };
    const changes = [{ key: write.key, effect: 'put', onlyIf: 'absent' } as const];
    return keys.write(this.#withRights({ changes, wait, check, make, recordsOf: () => [] }));
  }

  /**
   * Runs an operation on keys that are given as bytes, and resolves when this node's reads see its writes. `replaced`
   * lists the keys that the operation overwrites regardless of their present value.
   */
  execute<Args, Result>(operation: Operation<Args, Result>, args: Args, replaced = noKeys): Promise<Executed<Result>> {
    try {
      const { table, client } = this.rights;
      if (client !== undefined) this.rights.checkKeys(operation.keys(args));
      const executed = table.keys.areBytes
        ? this.#execute(operation, args, 'applied')
        : this.#executeOnRows(operation, args, replaced);
      return this.#onWritten === undefined
        ? executed
        : executed.then((each) => this.#reportWritten(each.records, each));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Returns the partition in which an operation on this key would run now. */
  homeOf(key: Buffer): number {
    return this.table.homeOf(this.table.keys.anchorOf(key));
  }

  /**
   * Removes expired values now. It needs no right, because the node would do so by itself within seconds. See
   * `Expiry.remove`.
   */
  removeExpired(keys?: readonly Buffer[]): Promise<boolean> {
    return this.table.writes.removeExpired(keys);
  }

  /** Starts writes that `Keys` has to plan: atomic ones, or a single one to a row that may have other spellings. */
  #beginPlanned(writes: readonly EncodedWrite[], wait: Wait, onEnded: OnEnded, how: 'atomic' | FoundRows | undefined) {
    const { keys } = this.table;
    const isAtomic = how === 'atomic';
    const make = (plans: readonly WritePlan[], terms?: RowTerms): Promise<readonly Written[]> => {
      const records = writes.map((write, i) => this.#recordOf(write, plans[i]!, terms));
      const waited = this.#waitFor(writes, wait);
      return allWritten(records.length, (ended) => this.table.writes.submit(records, waited, ended, isAtomic));
    };
    const recordsOf = (all: readonly Written[]) => all.map(({ key }, i) => ({ key, isDeletion: !writes[i]!.value }));
    const write = async (): Promise<readonly Written[]> => {
      if (writes.some(({ isRefused }) => isRefused)) throw this.rights.refusal('write');
      const request = this.#withRights({ changes: writes.map(changeOf), wait, make, recordsOf });
      return isAtomic ? keys.writeMany(request) : keys.write(request, how);
    };
    reportTo(onEnded, writes.length, write());
  }

  /** Whether the records of `run` can be written unchanged, and the client may write all of them. */
  #takesAsBytes({ bytes, bounds }: RecordRun): boolean {
    const { rights, table } = this;
    const isPlain = table.keys.areBytes && rights.author === undefined && rights.schemaTerms === undefined;
    if (!isPlain || this.#onWritten !== undefined) return false;
    const { granted } = rights.view('write');
    for (let at = 0; granted !== undefined && at < bounds.length; at += 4) {
      if (!hasSomePrefix(bytes, bounds[at]!, bounds[at + 1]!, granted)) return false;
    }
    return true;
  }

  #beginAll(writes: readonly EncodedWrite[], wait: Wait, onEnded: OnEnded, isAtomic: boolean): void {
    if (isAtomic) {
      this.#beginPlanned(writes, wait, onEnded, 'atomic');
      return;
    }
    const begun = this.table.keys.areBytes ? undefined : new Set<string>();
    const list = { writes, rows: undefined, begun, wait, onEnded };
    let at = 0;
    try {
      while (at < writes.length) at = this.#beginSome(list, at);
    } catch (error) {
      // Fail the writes that have not started. Only a bug throws here.
      for (; at < writes.length; at += 1) onEnded(asError(error), at, 1);
    }
  }

  /**
   * Starts the next writes of a list, and returns the index behind them. Consecutive writes start together if each
   * needs only one record. A write that needs more, such as the deletion of a row with several spellings, starts alone.
   */
  #beginSome({ writes, rows: found, begun, wait, onEnded }: WriteList, from: number): number {
    const { keys } = this.table;
    const end = Math.min(writes.length, from + this.atOnceMax);
    const records: (OwnedWrite | BitacoraError)[] = [];
    const rows: Row[] = [];
    for (let at = from; at < end; at += 1) {
      const write = writes[at]!;
      let direct: DirectPut | undefined;
      if (!keys.areBytes) {
        direct = this.#planDirectPut(write, found?.[at]);
        if (direct === undefined || !isFirst(direct.row, begun!)) break;
        rows.push(direct.row);
      }
      try {
        records.push(this.#plainRecord(write, direct?.plan.key ?? found?.[at]?.key, direct));
      } catch (error) {
        records.push(knownError(error));
      }
    }
    if (records.length === 0) {
      const row = found?.[from];
      // If an earlier write of the list went to the same row, the row may have changed, and is looked up again.
      const known = row && { rows: [row], mayBeOld: !isFirst(row, begun!) };
      this.#beginPlanned([writes[from]!], wait, (outcome) => onEnded(outcome, from, 1), known);
      return from + 1;
    }
    // Each row has its own queue, so that a slow partition does not delay later writes to rows in other partitions.
    const turnEnds = rows.map((row) => keys.takeTurn(row));
    this.table.writes.submit(records, wait, (outcome, place) => {
      turnEnds[place]?.();
      onEnded(outcome, from + place, 1);
    });
    return from + records.length;
  }

  #planDirectPut({ key, value, onlyIf, keepsHeaders }: EncodedWrite, found: Row | undefined): DirectPut | undefined {
    if (value === null || onlyIf !== undefined || keepsHeaders) return undefined;
    if (found === undefined && !Buffer.isBuffer(key)) return undefined;
    const direct = orError(() =>
      this.table.keys.planDirectPut(key, this.rights.view('write'), this.rights.rowRights, found),
    );
    // On an error, return undefined. The caller then runs this write separately from the batch, and the same error is
    // reported there.
    return direct instanceof BitacoraError ? undefined : direct;
  }

  #rowsOf(writes: readonly EncodedWrite[]): Promise<readonly Row[]> {
    return this.table.keys.rowsToWrite(writes.map(changeOf), this.rights.view('write'));
  }

  /** Only the owner knows the values that an operation writes, so it gets the terms by which to check their schemas. */
  #execute<Args, Result>(operation: Operation<Args, Result>, args: Args, wait: Wait, terms?: RowTerms) {
    const { author, schemaTerms } = this.rights;
    const rows = schemaTerms === undefined ? terms : { ...terms, ...schemaTerms };
    return this.table.writes.execute(operation, args, wait, { author, rows });
  }

  #executeOnRows<Args, Result>(operation: Operation<Args, Result>, args: Args, replaced: readonly Buffer[]) {
    const { table } = this;
    const changes = changesOfOperation(operation.keys(args), replaced, table.hasMaxAge);
    const check = (rows: readonly Row[]): void => checkOneSpellingEach(rows, changes);
    const make = (plans: readonly WritePlan[], rows?: RowTerms): Promise<Executed<Result>> => {
      const times = plans.flatMap(({ beatsMs }) => beatsMs ?? []);
      const all = times.length === 0 ? args : { ...args, beatsMs: Math.max(...times) };
      return this.#execute(operation, all, 'applied', rows);
    };
    return table.keys.write(
      this.#withRights({ changes, wait: 'applied', check, make, recordsOf: (each) => each.records }),
    );
  }

  /**
   * Completes a write request with what depends on the client: the rows that it may write (`view`), its user name
   * (`author`), and a check of its rights.
   */
  #withRights<T>({ changes, wait, make, recordsOf, check: checkMore }: Request<T>): RowRequest<T> {
    const rights = this.rights;
    const check = (rows: readonly Row[]): void => {
      const written = rows.filter((_, i) => changes[i]!.effect !== 'read');
      if (written.some(({ key, isRefused }) => isRefused || !rights.allow('write', key))) throw rights.refusal('write');
      if (written.some(({ isForeign }) => isForeign)) {
        // This call only logs the refusal.
        rights.refusal('write');
        throw outsidePrefixes();
      }
      checkMore?.(rows);
    };
    const { author, rowRights } = rights;
    return {
      changes,
      view: rights.view('write'),
      author,
      rowRights,
      wait,
      onBuried: this.#onBuried,
      check,
      make,
      recordsOf,
    };
  }

  /**
   * Returns the `Wait` mode for the writes, which is normally the caller's `wait`. If keys have several spellings, a
   * deletion always waits until this node has applied it. The node must write a tombstone for every spelling of the
   * row, and knows them all only after it has read the topic up to the deletion.
   */
  #waitFor(writes: readonly EncodedWrite[], wait: Wait): Wait {
    return this.table.keys.haveSpellings && writes.some(({ value }) => value === null) ? 'applied' : wait;
  }

  /**
   * Builds the record for a write that consists of just one record, with no tombstones for other spellings of its key.
   * Throws if the client may not write the key.
   */
  #plainRecord(write: EncodedWrite, found?: Buffer, direct?: DirectPut): OwnedWrite {
    if (write.isRefused) throw this.rights.refusal('write');
    const key = found ?? this.table.keys.bytesOf(write.key);
    this.rights.check('write', key);
    return this.#recordOf(write, { key, onlyIf: write.onlyIf, beatsMs: direct?.plan.beatsMs }, direct?.terms);
  }

  /** Builds the record of a write. It lists each member, because a spread is slow. */
  #recordOf(
    write: EncodedWrite,
    { key, onlyIf, beatsMs }: Pick<WritePlan, 'key' | 'onlyIf' | 'beatsMs'>,
    rows?: RowTerms,
  ): OwnedWrite {
    const { value, expiresAtMs, contentType, headers, keepsHeaders } = write;
    const { author } = this.rights;
    const record = { key, value, expiresAtMs, contentType, onlyIf, headers, keepsHeaders, beatsMs, author, rows };
    checkHash(record);
    checkSchema(record, this.rights.schemaTerms, this.table.format);
    return record;
  }

  #reporting(onEnded: OnEnded): OnEnded {
    return (outcome, ...which) =>
      onEnded(outcome instanceof Error ? outcome : this.#reportWritten([outcome], outcome), ...which);
  }

  #reportWritten<T>(records: readonly Parameters<OnWritten>[0][], result: T): T {
    for (const record of records) this.#onWritten?.(record);
    return result;
  }
}

function changeOf({ key, value, onlyIf }: EncodedWrite): RowChange {
  return { key, effect: value === null ? 'delete' : 'put', onlyIf };
}

/** Notes that a write to the row begins. Returns false if the same batch has already begun a write to that row. */
function isFirst({ value }: Row, begun: Set<string>): boolean {
  return value === undefined || begun.size < begun.add(value).size;
}
