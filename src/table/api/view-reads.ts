import { awaitRowSchemas, shownJson } from '../../formats/documents/documents.ts';
import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import type { StoredValue } from '../../store/store.ts';
import { type Consistency, type Timed, timed } from '../consistency.ts';
import { Includes } from '../include/includes.ts';
import { Inclusion } from '../include/inclusion.ts';
import { checkKey } from '../key-limits.ts';
import { countingKey, isWithin, type Key, type Row } from '../keys/row.ts';
import type { PageMemory } from '../memory/page-memory.ts';
import type { Reading } from '../peers.ts';
import type { Readings } from '../read/batch-reads.ts';
import { notCaughtUp, readingOf } from '../read/lookup.ts';
import { ValueRoom } from '../read/value-room.ts';
import { ShownValue } from '../shown-value.ts';
import { errorAsAnswer, inSlices } from '../slices.ts';
import { atOnce, inSteps, type Steps } from '../steps.ts';
import type { View } from '../view.ts';
import { type Copied, type Resolved, readInPortions } from './portions.ts';
import { type EachFound, type FoundIncluding, including, ReadApi, type ReadRows } from './reads.ts';

/**
 * A read of many keys copies their values out of the store in portions of about this many bytes. Each portion is copied
 * synchronously, so its rows are all from the same point in time.
 */
const copiedBytesMax = 4 * 1024 * 1024;

/** The state that the portions of one read share. */
export interface Copying {
  readonly here: Consistency;
  /** Whether the read as a whole has several keys that must be of one moment, even if a portion has only one. */
  readonly isBatch: boolean;
  /** The positions of other nodes' answers so far. A node that answers for a later portion should have reached them. */
  readonly seen: Map<number, number>;
}

/**
 * Reads keys through a named view. The client must not be able to tell a row that the view hides from a missing one. An
 * ordinary read would show the difference. It finds a hidden row at once, whereas a missing key makes it ask peers, or
 * respond with 503 while the topic is loading. So a view never asks peers for a missing key, and serves no reads until
 * the node has read the whole topic. Nor does it refuse a read that may be torn, because that would depend on the
 * size and the changes of hidden rows.
 */
export class ViewReadApi extends ReadApi {
  override get(text: Buffer, consistency: Consistency): FoundIncluding | Promise<FoundIncluding> {
    return (
      (consistency.level === 'local' ? this.recall(text) : undefined) ?? this.#find({ text }, undefined, consistency)
    );
  }

  override getRow(key: Key, consistency: Consistency): FoundIncluding | Promise<FoundIncluding> {
    return Buffer.isBuffer(key) ? this.#find(key, undefined, consistency) : this.get(key.text, consistency);
  }

  override async getIncluding(key: Key, include: string, consistency: Consistency): Promise<FoundIncluding> {
    const includes = new Includes(include, this.rights, this.others);
    return this.running(() => this.#find(key, includes, consistency));
  }

  override recall(text: Buffer, include?: string): FoundIncluding | undefined {
    const { table, rights } = this;
    if (!rights.mayRead || table.kind.hasRecords || !table.replica.hasCaughtUp) return undefined;
    const key = table.keys.recall(text, rights.readable);
    const reading = key !== undefined && rights.readable.hasKey(key) ? table.recall(key) : undefined;
    if (reading === undefined) return undefined;
    const includes = include === undefined ? undefined : new Includes(include, rights, this.others, true);
    return atOnce(this.#shown(key!, reading, includes && new Inclusion(includes)));
  }

  protected override async readRows(
    keys: readonly Key[],
    consistency: Timed,
    valueBytesMax: number,
    memory?: PageMemory,
  ): Promise<ReadRows> {
    const rows = await this.#keysOf(keys, consistency);
    const reserving = this.reserveValues(
      memory,
      rows.filter((key) => Buffer.isBuffer(key)),
      valueBytesMax,
    );
    await reserving;
    const copying: Copying = {
      here: asLocal(consistency),
      isBatch: this.table.batches.isBatch(keys.length),
      seen: new Map(),
    };
    const pace = paced(this.table.clock, this.rights.user);
    const all: EachFound[] = [];
    const copy = (some: readonly Resolved[], withValues: boolean) => this.#copiesOf(some, copying, withValues);
    await readInPortions(rows, copy, async (places, copies) => {
      for (const [at, i] of places.entries()) {
        const key = rows[i];
        const reading = key instanceof BitacoraError ? key : copies[at];
        copies[at] = undefined;
        // A row keeps its earlier result if reading it again fails.
        if (reading instanceof BitacoraError) all[i] ??= { key: undefined, reading };
        else {
          const found = reading && (await inSteps(this.#shown(key as Buffer, reading)));
          all[i] = { key: found?.key, reading: (found ?? this.#missing(keys[i]!, copying)).reading };
        }
        await pace();
      }
      keepWithin(all, valueBytesMax);
    });
    return { all, stored: rows, hasWaited: reserving !== undefined };
  }

  protected override storedKeysOf(keys: readonly Key[], here: Consistency): Promise<Resolved[]> {
    return this.#keysOf(keys, here);
  }

  async #find(named: Key, includes: Includes | undefined, asked: Consistency): Promise<FoundIncluding> {
    const consistency = timed(asked, this.table);
    const [[row]] = await Promise.all([this.#keysOf([named], consistency), includes?.reach(consistency)]);
    const key = orThrow(row);
    const copying: Copying = { here: asLocal(consistency), isBatch: false, seen: new Map() };
    const copy = orThrow((await this.#copiesOf([key], copying))[0]);
    return this.making(consistency, async (memory) => {
      const inclusion = includes && new Inclusion(includes, consistency.deadline, { memory });
      return (copy && (await inSteps(this.#shown(key!, copy, inclusion)))) ?? this.#missing(named, copying);
    });
  }

  /** Waits until local reads meet `consistency`, and resolves the keys. */
  async #keysOf(keys: readonly Key[], consistency: Consistency): Promise<Resolved[]> {
    const { table, rights } = this;
    const view = rights.readable;
    await table.reach(consistency);
    this.checkWhole();
    if (consistency.level !== 'local') await table.keys.whole(consistency.deadline);
    const here = asLocal(consistency);
    // Even if the client gave the key as exact bytes, read the row's current spelling. An older spelling may hold an
    // outdated value that still passes the view's filter, although the current value does not.
    const rowOf = (key: Key, own: View): Promise<Row> => table.keys.currentRowOf(key, own, here);
    return inSlices(keys, async (key) => {
      checkKey(bytesOf(key), table.format);
      const found = await errorAsAnswer(() => this.searching((hasRow) => rowOf(key, view.keeping(hasRow)), here));
      // If the client's key cannot be encoded, report a missing row instead of the error. Where keys have several
      // spellings, a look-up first searches the stored keys, and encodes the client's key only if none matches. So the
      // error would tell the client that no hidden row has this key.
      const { haveSpellings } = table.keys;
      if (haveSpellings && table.keys.meansNoRow(found)) return undefined;
      const row = orThrow(found);
      if (isWithin(view, row)) return countingKey(view, row);
      return haveSpellings ? undefined : rights.refusal('read');
    });
  }

  /** Runs a search for a key's row. `hasRow` tells it whether the client may see a row that the key may mean. */
  protected searching<T>(search: (hasRow: (key: Buffer) => boolean) => Promise<T>, _here: Consistency): Promise<T> {
    return search((key) => this.mayShow(key, this.table.view(key)?.copy()));
  }

  protected mayShow(key: Buffer, stored: StoredValue | undefined): boolean {
    return stored !== undefined && this.rights.readable.hasValue(this.table.format, key, stored) !== false;
  }

  /** Reads the keys at other nodes. Returns undefined if this node's memory has to answer. */
  protected async fetch(
    keys: readonly Buffer[],
    { isBatch, seen }: Copying,
    bytesMax: number,
  ): Promise<Readings | undefined> {
    const { replica, batches } = this.table;
    const isBehind =
      replica.mayBeTorn || [...seen].some(([partition, position]) => replica.position(partition) < position);
    return isBatch && isBehind ? batches.readAtPeer(keys, seen, bytesMax) : undefined;
  }

  /** Returns copies of the keys' values. To limit the bytes, it may cover only the first keys, but at least one. */
  async #copiesOf(keys: readonly Resolved[], copying: Copying, withValues = true): Promise<Copied[]> {
    const stored = keys.filter(Buffer.isBuffer);
    const readings = stored.length === 0 ? [] : await this.fetch(stored, copying, withValues ? copiedBytesMax : 0);
    if (readings === undefined) return this.#ownCopiesOf(keys, copying, withValues);
    const copies: Copied[] = [];
    let at = 0;
    for (const key of keys) {
      const reading = Buffer.isBuffer(key) ? readings[at++]! : undefined;
      // End the list before a value that did not fit, because the error would reveal the size of a hidden row. The
      // caller asks for the remaining keys again.
      if (hasCode(reading, 'answer_too_large') && copies.length > 0) break;
      copies.push(reading instanceof BitacoraError || reading?.found !== undefined ? reading : undefined);
    }
    return copies;
  }

  #ownCopiesOf(keys: readonly Resolved[], copying: Copying, withValues: boolean): Copied[] {
    this.checkWhole();
    // A row that is missing here may exist at the positions of a peer that has answered for an earlier portion.
    if (withValues) copying.seen.clear();
    const copies: Copied[] = [];
    for (let bytes = 0; copies.length < keys.length && bytes < copiedBytesMax; ) {
      const key = keys[copies.length];
      const stored = Buffer.isBuffer(key) ? this.table.view(key)?.copy(withValues) : undefined;
      copies.push(stored && readingOf(stored, 0, this.table.replica));
      bytes += stored?.latin1.length ?? 0;
    }
    return copies;
  }

  protected checkWhole(): void {
    if (!this.table.replica.hasCaughtUp) throw notCaughtUp('A view needs all of it.');
  }

  /** Returns the row with only the fields that the view shows, or undefined if the row is outside of the view. */
  *#shown(key: Buffer, reading: Reading, inclusion?: Inclusion): Steps<FoundIncluding | undefined> {
    const { format, kind } = this.table;
    const view = this.rights.readable;
    const stored = reading.found!;
    const positions =
      inclusion && this.table.readPositions.map((own, at) => (at === stored.partition ? reading.position : own));
    if (!view.seesRecord(stored)) return undefined;
    let isIn = view.hasValue(format, key, stored);
    for (; isIn === 'lacking'; isIn = view.hasValue(format, key, stored)) {
      yield () => awaitRowSchemas(format.value, key, stored);
    }
    if (!isIn) return undefined;
    const schemas = kind.hasRecords ? format.value.prepare?.(stored.latin1, stored.contentType) : undefined;
    if (schemas !== undefined) yield schemas;
    const found = new ShownValue(stored, shownJson(format.value, stored, view.shownFields));
    const more = inclusion && (yield* including({ key, reading }, inclusion, positions!));
    return { ...more, key, reading: { ...reading, found } };
  }

  /**
   * Returns the result for a missing or hidden row. It has the client's key and that key's home, so that it cannot
   * reveal a hidden row's spelling or partition.
   */
  #missing(key: Key, { seen }: Copying): FoundIncluding {
    const { table } = this;
    const partition = table.homeOf(bytesOf(key));
    const position = Math.max(table.position(partition), seen.get(partition) ?? 0);
    return {
      key: bytesOf(key),
      reading: { partition, position, found: undefined, source: 'log' },
    };
  }
}

/** Replaces the first value that does not fit into the response, and all later ones, with `answer_too_large`. */
function keepWithin(all: EachFound[], valueBytesMax: number): void {
  const room = new ValueRoom(valueBytesMax);
  let refusal: BitacoraError | undefined;
  for (const [i, { key, reading }] of all.entries()) {
    const hasValue = !(reading instanceof BitacoraError) && reading.found !== undefined;
    const admitted = (hasValue && refusal) || room.admit(reading);
    if (hasCode(admitted, 'answer_too_large')) refusal = admitted as BitacoraError;
    all[i] = { key, reading: admitted };
  }
}

function asLocal({ deadline, age }: Consistency): Consistency {
  return { level: 'local', deadline, age };
}

function bytesOf(key: Key): Buffer {
  return Buffer.isBuffer(key) ? key : key.text;
}
