import { plain } from '../../formats/format.ts';
import type { HeaderList } from '../../kafka/log.ts';
import type { Hint } from '../../query/hints/field-check.ts';
import { BitacoraError, orError } from '../../runtime/errors.ts';
import { type KeyRun, keyStates } from '../../store/key-run.ts';
import { type Consistency, linearizable, local, type Timed, timed } from '../consistency.ts';
import type { HistoryPage, HistoryRequest } from '../history/history.ts';
import { Includes } from '../include/includes.ts';
import { type Included, type IncludedTables, Inclusion } from '../include/inclusion.ts';
import { countingKey, isWithin, type Key, type Row } from '../keys/row.ts';
import type { PageMemory, ReserveValues } from '../memory/page-memory.ts';
import type { Reading } from '../peers.ts';
import { ValueRoom } from '../read/value-room.ts';
import { errorAsAnswer, inSlices } from '../slices.ts';
import { atOnce, inSteps, type Steps } from '../steps.ts';
import type { Asked, Readings, Table } from '../table.ts';
import type { View } from '../view.ts';
import { ApiGroup } from './api-group.ts';
import type { Resolved } from './portions.ts';

/** The estimated memory of a parsed key and its row. */
const waitingKeyBytes = 400;
/** The most times that a batch is read, if its rows get other spellings meanwhile. */
const attemptsMax = 3;
const noKey = Buffer.alloc(0);

/** The result of reading a key, together with the key bytes that were read. */
export interface Found {
  readonly key: Buffer;
  readonly reading: Reading;
}

/**
 * The result of reading a key, with the related rows that the request's `include` asked for. The three members below
 * are undefined if the key has no value.
 */
export interface FoundIncluding extends Found {
  readonly included?: Included | undefined;
  readonly tables?: IncludedTables | undefined;
  readonly hints?: readonly Hint[] | undefined;
}

/**
 * The result for one key of a request that reads many. `key` is the encoded key. It may be undefined if the client gave
 * the key as text and is not allowed to read the row, because the stored bytes must not be revealed then.
 */
export interface EachFound {
  readonly key: Buffer | undefined;
  readonly reading: Reading | BitacoraError;
}

/** The result for each key of a batch, and the stored bytes under which its row was read. */
export interface ReadRows {
  readonly all: EachFound[];
  readonly stored: readonly Resolved[];
  /** Whether the read has waited for memory. */
  readonly hasWaited: boolean;
}

/** Reads keys for one client. A record outside the client's view is treated as if it did not exist. */
export class ReadApi extends ApiGroup {
  /** Tells a client which keys of a divided table this node keeps. See `Table.keptHomes`. */
  keptHomes(): Table['keptHomes'] {
    this.rights.checkAny('read');
    return this.table.keptHomes;
  }

  /**
   * Looks up the keys of `run` in memory, for a local read. It neither waits nor logs. A key that the client may not
   * read causes no error, but gets the state `unusual`. If `form` is `text`, the keys are as a client writes them, and
   * this method replaces them with their stored bytes. `hasBatch` says that some keys must be read at one moment.
   */
  find(run: KeyRun, form: 'bytes' | 'text' = 'bytes', hasBatch = false): void {
    const { table, rights } = this;
    const mayBeTorn = hasBatch && table.replica.mayBeTorn;
    if (mayBeTorn || rights.named !== undefined || (form === 'text' && table.kind.hasRecords)) {
      run.giveUp();
      return;
    }
    const view = rights.view('read');
    const { key, names } = table.format;
    // Texts must be converted to stored bytes. The format `string` stores UTF-8 unchanged, so ASCII needs no work.
    const isSpelled = form === 'text' && key !== plain.key && !(names.key === 'string' && run.isAscii);
    if (isSpelled) this.#spell(run, view);
    if (view.granted !== undefined) run.keepWithin(view.granted);
    table.find(run);
    if (table.keys.areBytes || !(isSpelled || table.keys.haveSpellings)) return;
    // Leave a key without a value to the slower read, because its row may be stored under another spelling.
    for (let i = 0; i < run.count; i += 1) {
      const isRow = run.states[i] === keyStates.found && (isSpelled || table.keys.isCurrent(run.keyAt(i)));
      if (!isRow) run.states[i] = keyStates.unusual;
    }
  }

  /**
   * Asks peers for the keys that `find` has just left `unknown`, between the indexes `from` and `to`. Call `find` again
   * afterwards, because a record in memory takes precedence over a peer's answer.
   */
  async askPeers(run: KeyRun, from: number, to: number, valueBytesMax: number): Promise<Asked> {
    const asked: Asked = new Array(to - from).fill(undefined);
    await this.table.askPeers(run, from, asked, valueBytesMax);
    return asked;
  }

  /** Returns the partition to report for key `i` of `run`. The key's state must be `found` or `absent`. */
  partitionAt(run: KeyRun, i: number): number {
    return this.table.partitionAt(run, i);
  }

  /** Returns the next offset that this node applies in the partition. */
  position(partition: number): number {
    return this.table.replica.position(partition);
  }

  /** Whether a read with this consistency has nothing to wait for, so that `find` can answer it. */
  isReached(consistency: Consistency): boolean {
    const { level } = consistency;
    return level === 'local' || (level === 'session' && this.table.isReached(consistency));
  }

  /** Replaces the key texts in `run` with stored bytes. A key that memory alone cannot resolve becomes `unusual`. */
  #spell(run: KeyRun, view: View): void {
    const keys = Array.from({ length: run.count }, (_, i) => orError(() => this.table.keys.recall(run.keyAt(i), view)));
    run.beginWith(keys.map((key) => (Buffer.isBuffer(key) ? key : noKey)));
    for (const [i, key] of keys.entries()) if (!Buffer.isBuffer(key)) run.states[i] = keyStates.unusual;
  }

  /** Reads a row by its key text. Returns a promise only if it has to wait. */
  get(text: Buffer, consistency: Consistency): Found | Promise<Found> {
    const { table } = this;
    const view = this.rights.view('read');
    const key = table.keys.recall(text, view, consistency);
    const waitsOnce = consistency.level === 'local' && table.placement.isWhole;
    if (key === undefined) return this.#find({ text }, view, waitsOnce ? consistency : timed(consistency, table));
    if (!view.hasKey(key)) throw this.rights.refusal('read');
    const reading = table.read(key, consistency);
    return reading instanceof Promise ? reading.then((each) => foundIn(view, key, each)) : foundIn(view, key, reading);
  }

  /** Reads a row by its key text or by its stored bytes. */
  getRow(key: Key, consistency: Consistency): Found | Promise<Found> {
    if (!Buffer.isBuffer(key)) return this.get(key.text, consistency);
    return this.#find(key, this.rights.view('read'), timed(consistency, this.table));
  }

  /** Reads a row together with the related rows that `include` asks for. */
  async getIncluding(key: Key, include: string, asked: Consistency): Promise<FoundIncluding> {
    const includes = new Includes(include, this.rights, this.others);
    const consistency = timed(asked, this.table);
    const before = this.table.readPositions;
    const [found] = await Promise.all([(async () => this.getRow(key, consistency))(), includes.reach(consistency)]);
    // The response promises that the row includes all writes before the positions that it reports. So report the
    // current positions only if the row has not changed since it was read, and otherwise those from before the read.
    const read = found.reading.found;
    const latest = Buffer.isBuffer(key) ? undefined : this.recall(key.text)?.reading.found;
    const isLatest = latest !== undefined && latest.partition === read?.partition && latest.offset === read.offset;
    const positions = isLatest ? this.table.readPositions : before;
    if (found.reading.source === 'peer' && !this.table.placement.isWhole) {
      positions[found.reading.partition] = found.reading.position;
    }
    const { deadline } = consistency;
    return this.running(() =>
      this.making(consistency, (memory) =>
        inSteps(including(found, new Inclusion(includes, deadline, { memory }), positions)),
      ),
    );
  }

  /**
   * Reads a row synchronously from memory, with the related rows that `include` asks for. Returns undefined if memory
   * alone cannot answer, or if the client may not read the row; call `get` then. This method writes no denied access to
   * the node's log.
   */
  recall(text: Buffer, include?: string): FoundIncluding | undefined {
    const { table } = this;
    const view = this.rights.view('read');
    const key = table.kind.hasRecords ? undefined : table.keys.recall(text, view);
    const reading = key !== undefined && view.hasKey(key) ? table.recall(key) : undefined;
    const found = reading && { key: key!, reading };
    if (found === undefined || include === undefined) return found;
    const includes = new Includes(include, this.rights, this.others, true);
    return atOnce(including(found, new Inclusion(includes), table.readPositions));
  }

  /**
   * Reads many rows by key text or bytes. Each key gets its own result or error. Rejects if a text is not a valid key
   * for the table.
   */
  async getMany(
    keys: readonly Key[],
    consistency: Consistency,
    valueBytesMax: number,
    memory?: PageMemory,
  ): Promise<EachFound[]> {
    const { table } = this;
    for (let attempt = 1; ; attempt += 1) {
      const before = table.keys.haveSpellings ? String(table.replica.positions) : undefined;
      // Only the first attempt reserves memory. Its results are dropped, so the reservation serves the next one.
      const read = await this.readRows(
        keys,
        timed(consistency, table),
        valueBytesMax,
        attempt === 1 ? memory : undefined,
      );
      const isUnchanged =
        before === undefined || (table.placement.isWhole && before === String(table.replica.positions));
      if (isUnchanged || attempt === attemptsMax || !(await this.#hasMoved(keys, read))) return read.all;
    }
  }

  /** Finds the stored bytes of each key's row, and then reads them. */
  protected async readRows(
    keys: readonly Key[],
    consistency: Timed,
    valueBytesMax: number,
    memory?: PageMemory,
  ): Promise<ReadRows> {
    const { table } = this;
    const view = this.rights.view('read');
    if (view.isScattered && view.isEmpty && keys.length > 0) throw this.rights.refusal('read');
    const { rows, consistency: left } = await table.keys.rowsToRead(keys, view, consistency);
    const allowed = rows.filter((row) => isWithin(view, row));
    const counting = allowed.map((row) => countingKey(view, row));
    const asked = allowed.map(({ key }, i) => counting[i] ?? key);
    let reserving: Promise<void> | undefined;
    const reserve: ReserveValues = (read) => {
      reserving = this.reserveValues(memory, read, valueBytesMax);
      return reserving;
    };
    const readings = await (view.isScattered
      ? this.#ownRecords(asked, left, valueBytesMax, reserve)
      : table.readMany(asked, left, valueBytesMax, reserve));
    // The size of the values from other nodes is known only now.
    await memory?.reach(valueBytesOf(readings));
    let at = -1;
    const all = rows.map((row): EachFound => {
      if (row !== allowed[at + 1]) {
        return { key: row.isRefused ? undefined : row.key, reading: this.rights.refusal('read') };
      }
      at += 1;
      return { key: row.key, reading: counting[at] ? readings[at]! : withoutValue(readings[at]!) };
    });
    return { all, stored: rows.map((row) => countingKey(view, row)), hasWaited: reserving !== undefined };
  }

  /** Returns the stored bytes of each key's row, as `readRows` finds them. */
  protected async storedKeysOf(keys: readonly Key[], here: Consistency): Promise<Resolved[]> {
    const view = this.rights.view('read');
    return (await this.table.keys.rowsToRead(keys, view, here)).rows.map((row) => countingKey(view, row));
  }

  /** Whether a row has got another spelling since its stored bytes were found, so that the read has missed it. */
  async #hasMoved(keys: readonly Key[], { all, stored, hasWaited }: ReadRows): Promise<boolean> {
    const { table } = this;
    if (!table.replica.hasCaughtUp || (keys.length < 2 && !hasWaited)) return false;
    const doubted = [...all.keys()].filter((i) => {
      const [{ reading }, key] = [all[i]!, stored[i]];
      if (reading instanceof BitacoraError) return false;
      return reading.found === undefined || (Buffer.isBuffer(key) && !table.keys.isCurrent(key));
    });
    if (doubted.length === 0) return false;
    const now = await errorAsAnswer(() =>
      this.storedKeysOf(
        doubted.map((i) => keys[i]!),
        timed(local, table),
      ),
    );
    if (now instanceof BitacoraError) return false;
    return doubted.some((i, at) => {
      const [then, key] = [stored[i], now[at]];
      return Buffer.isBuffer(key) && !(Buffer.isBuffer(then) && then.equals(key));
    });
  }

  /** Reserves memory for the values of these keys, before they are copied. */
  protected reserveValues(
    memory: PageMemory | undefined,
    keys: readonly Buffer[],
    bytesMax: number,
  ): Promise<void> | undefined {
    if (memory === undefined) return undefined;
    memory.keptBytes = keys.length * waitingKeyBytes;
    if (!this.table.placement.isWhole) return this.#expectValues(memory, keys, bytesMax);
    const storedBytes = keys.reduce((bytes, key) => bytes + (this.table.view(key)?.valueBytes ?? 0), 0);
    return memory.add(Math.min(storedBytes, bytesMax), 0);
  }

  /** Counts the values that shards will send, and assumes that they are as large as this node's on average. */
  #expectValues(memory: PageMemory, keys: readonly Buffer[], bytesMax: number): Promise<void> | undefined {
    const { store, clock } = this.table;
    const sizes = keys.flatMap((key) => store.view(key, () => clock.nowMs())?.valueBytes ?? []);
    const meanBytes = sizes.reduce((sum, bytes) => sum + bytes, 0) / Math.max(sizes.length, 1);
    const room = memory.add(Math.min(meanBytes * keys.length, bytesMax), 0);
    if (room === undefined) memory.stepAside();
    return room?.then(() => memory.stepAside());
  }

  /** Rejects if a key text is not valid in the table's key format. */
  async checkKeys(keys: readonly Key[]): Promise<void> {
    await this.table.keys.rowsToRead(keys, this.rights.view('read'), local);
  }

  /** Reads the row of a key that is given as bytes, in whatever spelling it is stored. Returns at once if it can. */
  read(key: Buffer, consistency: Consistency = local): Reading | Promise<Reading> {
    const { table } = this;
    this.rights.check('read', key);
    if (!table.keys.haveSpellings) return table.read(key, consistency);
    const recalled = consistency.level === 'local' && table.keys.isCurrent(key) ? table.recall(key) : undefined;
    return (
      recalled ?? this.#find(key, this.rights.view('read'), timed(consistency, table)).then(({ reading }) => reading)
    );
  }

  /**
   * Reads the record with exactly these bytes, which must be current. Returns at once if there is nothing to wait for.
   */
  readExactly(key: Buffer, consistency?: Consistency): Reading | Promise<Reading> {
    this.rights.check('read', key);
    return this.table.read(key, consistency);
  }

  /** Reads the rows of keys that are given as bytes. Each key gets its own result or error. */
  async readMany(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<Readings> {
    const { rights, table } = this;
    return this.making(consistency, async (memory) => {
      if (rights.allow('read') && !table.keys.haveSpellings) {
        return table.readMany(keys, consistency, valueBytesMax, (read) =>
          this.reserveValues(memory, read, valueBytesMax),
        );
      }
      return (await this.getMany(keys, consistency, valueBytesMax, memory)).map(({ reading }) => reading);
    });
  }

  /** Throws `access_denied` unless the client may read the key. */
  check(key: Buffer): void {
    this.rights.check('read', key);
  }

  /**
   * Converts a key text into the key bytes to read, without waiting. Returns undefined if the row is known not to
   * exist. Throws `not_caught_up`.
   */
  keyAtOnce(text: Buffer): Buffer | undefined {
    this.rights.checkIsTable();
    return this.table.keys.recallOrAbsent(text);
  }

  /**
   * Returns the record headers of a value that a read has returned, or undefined if Kafka has removed the record. It
   * may have to fetch them from Kafka.
   */
  async headersOf({ key, reading: { found } }: Found): Promise<HeaderList | undefined> {
    this.rights.checkIsTable();
    return found === undefined ? [] : this.table.headersOf(key, found);
  }

  /**
   * Returns a page of the key's records in Kafka, the newest first. A client with prefixes gets only the records whose
   * key bytes begin with one of them.
   */
  async history(
    key: Key,
    request: Omit<HistoryRequest, 'text' | 'consistency'>,
  ): Promise<HistoryPage & { readonly mayWrite: boolean }> {
    const { rights, table } = this;
    rights.checkAny('history');
    table.kind.refuse?.('history', table.name);
    const view = rights.view('history');
    const consistency = timed(linearizable, table);
    const find = async (): Promise<Row> => {
      const [row] = (await table.keys.rowsToRead([key], view, consistency)).rows;
      if (!isWithin(view, row!)) throw rights.refusal('history');
      return row!;
    };
    const text = Buffer.isBuffer(key) ? key : key.text;
    const page = await this.running(() => table.history.page({ ...request, text, consistency }, find, view));
    return { ...page, mayWrite: !table.writes.isReadOnly && rights.allow('write', page.key) };
  }

  async #find(asked: Key, view: View, consistency: Consistency): Promise<Found> {
    const { rows, consistency: left } = await this.table.keys.rowsToRead([asked], view, consistency);
    if (!isWithin(view, rows[0]!)) throw this.rights.refusal('read');
    const counting = countingKey(view, rows[0]!);
    const key = counting ?? rows[0]!.key;
    const reading = await this.table.read(key, left);
    return { key, reading: counting ? reading : withoutValue(reading) };
  }

  /**
   * Reads keys from a table of records, for a client that may see only some of the records. A hidden record is returned
   * as missing. This method applies `bytesMax` only after that, because counting hidden values against the limit would
   * reveal their size.
   */
  async #ownRecords(
    keys: readonly Buffer[],
    consistency: Consistency,
    bytesMax: number,
    reserve?: ReserveValues,
  ): Promise<Readings> {
    const room = new ValueRoom(bytesMax);
    return inSlices([...(await this.table.readMany(keys, consistency, 0, reserve)).entries()], async ([i, reading]) => {
      const own = reading instanceof BitacoraError ? undefined : this.table.recall(keys[i]!);
      return own && this.rights.view('read').seesRecord(own.found) ? room.admit(own) : withoutValue(reading);
    });
  }
}

function valueBytesOf(readings: Readings): number {
  return readings.reduce(
    (bytes, each) => bytes + (each instanceof BitacoraError ? 0 : (each.found?.latin1.length ?? 0)),
    0,
  );
}

function foundIn(view: View, key: Buffer, reading: Reading): Found {
  return { key, reading: view.seesRecord(reading.found) ? reading : withoutValue(reading) };
}

function withoutValue<T extends Reading | BitacoraError>(reading: T): T {
  return reading instanceof BitacoraError ? reading : { ...reading, found: undefined };
}

export function* including({ key, reading }: Found, inclusion: Inclusion, positions: number[]): Steps<FoundIncluding> {
  if (reading.found === undefined) return { key, reading };
  const included = yield* inclusion.of(key, reading.found);
  return { key, reading, included, hints: yield* inclusion.hints(), tables: inclusion.end(positions) };
}
