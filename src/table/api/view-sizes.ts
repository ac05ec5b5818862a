import { shownJson } from '../../formats/documents/documents.ts';
import { viewKeyBytes } from '../../query/named-view.ts';
import type { Place } from '../../query/order.ts';
import { parseQuery } from '../../query/query.ts';
import { writeLimits } from '../../query/write-rule.ts';
import { pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { paced } from '../../runtime/turns.ts';
import type { Holding } from '../../runtime/working-memory.ts';
import { local } from '../consistency.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import { RecentInserts } from './recent-inserts.ts';

/** A number of rows and the bytes of their shown fields, or a change of both. */
export interface Size {
  readonly rows: number;
  readonly bytes: number;
}

/** The room that one write holds in a client's view. */
export interface Room {
  readonly size: Size;
  /** The error for a write that needs more than `size`. It is set if the view lacks the room that was asked for. */
  readonly refusal: BitacoraError | undefined;
  /** Must be called once, with the change that the write has made or may have made. */
  settle(change: Size): void;
}

interface Count {
  readonly endedMs: number;
  /** How long the count serves once the view seems full. */
  readonly fullForMs: number;
  /** The counted size, with the growth of the writes that the count may have missed. */
  grown: Size;
  /** The negative changes of the writes that began after the count. */
  shrunk: Size;
}

/** The sizes of one table's views. */
interface Sizes {
  readonly byName: Map<string, ViewSize>;
  readonly memory: Holding;
}

export const unchanged: Size = { rows: 0, bytes: 0 };

/** A count serves for this long at most. */
const validForMs = 10_000;
const fullForMsMin = 1_000;
/** A client that keeps writing to a full view makes the node count for this share of the time. */
const countingShare = 0.05;
const rowsPerPage = 2_000;
/** An estimate of the memory that a `ViewSize` and its view take, besides the view's name. */
const sizeBytes = 4_096;
const sizesByTable = new WeakMap<Table, Sizes>();

/**
 * Applies `rowsMax` and `bytesMax` to the rows that one client has in a named view. Clients with the same claims share
 * one object, which lasts until it is idle. It counts the rows now and then, and adds this node's writes in between.
 * See docs/adr/0060-one-users-share.md.
 */
export class ViewSize {
  readonly #table: Table;
  readonly #view: View;
  #count: Count | undefined;
  #counting: { readonly user: string | undefined; readonly ended: Promise<void> } | undefined;
  /** The growth of each write that is under way. */
  readonly #held = new Set<{ size: Size }>();

  static of(table: Table, view: View): ViewSize {
    const known = sizesByTable.get(table);
    const sizes = known ?? { byName: new Map<string, ViewSize>(), memory: table.working.account.open('bookkeeping') };
    if (known === undefined) void ViewSize.#keep(table, sizes);
    return getOrAdd(sizes.byName, view.name, () => {
      sizes.memory.add(sizeBytes + view.name.length);
      return new ViewSize(table, view);
    });
  }

  /** Keeps the table's sizes and drops the idle ones, until none is left or the table stops. */
  static async #keep(table: Table, sizes: Sizes): Promise<void> {
    const { stopping } = table.replica;
    sizesByTable.set(table, sizes);
    do {
      await pause(table.clock, validForMs, stopping);
      for (const [name, size] of sizes.byName) {
        if (!stopping.aborted && !size.#isIdle) continue;
        sizes.byName.delete(name);
        sizes.memory.add(-(sizeBytes + name.length));
      }
    } while (sizes.byName.size > 0);
    sizesByTable.delete(table);
  }

  private constructor(table: Table, view: View) {
    this.#table = table;
    this.#view = view;
  }

  /**
   * Holds room for a write. If the view lacks it, an insert gets none, and an update gets the bytes that are left.
   * A count takes the turns and the working memory of `user`.
   */
  async take(wanted: Size, user: string | undefined): Promise<Room> {
    if (wanted.rows === 0 && wanted.bytes === 0) return this.#hold(unchanged);
    // Only a fresh count may give away freed room, because the freed rows may have come from other nodes after it.
    const seemsFull = this.#count !== undefined && this.#refusalOf(this.#count.grown, wanted) !== undefined;
    if (this.#counting !== undefined && this.#counting.user !== user) {
      // Another user's count may fail because of that user's other requests.
      await this.#counting.ended.catch(() => this.#joinCount(user));
    } else if (this.#counting !== undefined || this.#ageMs >= (seemsFull ? this.#count!.fullForMs : validForMs)) {
      await this.#joinCount(user);
    }
    const size = sum(this.#count!.grown, this.#count!.shrunk);
    const refusal = this.#refusalOf(size, wanted);
    if (refusal === undefined) return this.#hold(wanted);
    return this.#hold({ rows: 0, bytes: wanted.rows > 0 ? 0 : Math.max(0, this.#freeBytes(size, unchanged)) }, refusal);
  }

  get #ageMs(): number {
    return this.#table.clock.monotonicMs() - (this.#count?.endedMs ?? Number.NEGATIVE_INFINITY);
  }

  get #isIdle(): boolean {
    const isInUse = this.#held.size > 0 || this.#counting !== undefined;
    return !isInUse && this.#ageMs >= validForMs;
  }

  #refusalOf(size: Size, wanted: Size): BitacoraError | undefined {
    const { name, bytesMax, rowsMax } = { ...writeLimits, ...this.#view.declaration!.settings };
    const full = (limit: string, cure: string): BitacoraError =>
      new BitacoraError('view_full', `The view "${name}" may have up to ${limit}. Nothing was written. ${cure}`);
    if (wanted.rows > 0 && size.rows >= rowsMax) return full(`${rowsMax} rows for one user (rowsMax)`, 'Delete some.');
    if (this.#freeBytes(size, wanted) >= 0) return undefined;
    const orWait = this.#recentInserts() > size.rows ? ', or wait until the keys of deleted rows no longer count' : '';
    return full(`${bytesMax} bytes for one user (bytesMax)`, `Delete or shorten rows${orWait}.`);
  }

  /** Returns the bytes that a view of this size would have left after the growth. */
  #freeBytes(size: Size, growth: Size): number {
    const { bytesMax = writeLimits.bytesMax } = this.#view.declaration!.settings;
    const keys = Math.max(size.rows, this.#recentInserts()) + growth.rows;
    return bytesMax - Math.max(0, size.bytes) - growth.bytes - keys * viewKeyBytes;
  }

  #hold(size: Size, refusal?: BitacoraError): Room {
    const countBefore = this.#count;
    const takeKeyBack = size.rows > 0 ? RecentInserts.add(this.#table, this.#view.name) : undefined;
    const grow = (growth: Size): void => {
      if (this.#count !== undefined) this.#count.grown = sum(this.#count.grown, growth);
    };
    const held = { size };
    const settle = (change: Size): void => {
      this.#held.delete(held);
      if (change.rows <= 0) takeKeyBack?.();
      held.size = { rows: Math.max(0, change.rows), bytes: Math.max(0, change.bytes) };
      grow({ rows: held.size.rows - size.rows, bytes: held.size.bytes - size.bytes });
      const hasShrunk = change.rows < 0 || change.bytes < 0;
      if (hasShrunk && countBefore !== undefined) countBefore.shrunk = sum(countBefore.shrunk, change);
    };
    this.#held.add(held);
    grow(size);
    return { size, refusal, settle };
  }

  /** The keys of these inserts take memory even if their rows were deleted since. */
  #recentInserts(): number {
    return RecentInserts.countOf(this.#table, this.#view.name);
  }

  /** Waits for the running count, or begins one. */
  #joinCount(user: string | undefined): Promise<void> {
    const forget = (): void => {
      this.#counting = undefined;
    };
    this.#counting ??= { user, ended: this.#countAnew(user).finally(forget) };
    return this.#counting.ended;
  }

  async #countAnew(user: string | undefined): Promise<void> {
    // The count may miss the writes that are under way. No further write takes room until it has ended.
    const held = [...this.#held];
    const { clock } = this.#table;
    const beganMs = clock.monotonicMs();
    const counted = await measure(this.#table, this.#view, user);
    const endedMs = clock.monotonicMs();
    const fullForMs = Math.min(validForMs, Math.max(fullForMsMin, (endedMs - beganMs) / countingShare));
    this.#count = { endedMs, fullForMs, grown: held.map(({ size }) => size).reduce(sum, counted), shrunk: unchanged };
  }
}

/** Counts a view's rows and their bytes. A view far beyond `bytesMax` gets an infinite size. */
async function measure(table: Table, view: View, user: string | undefined): Promise<Size> {
  const { bytesMax = writeLimits.bytesMax } = view.declaration!.settings;
  const query = parseQuery({ limit: rowsPerPage });
  const pace = paced(table.clock, user);
  const size = { rows: 0, bytes: 0 };
  let after: Place | undefined;
  do {
    const page = await table.query({ ...view.ask(query), after, user }, local);
    for (const [, value] of page.entries) {
      size.rows += 1;
      size.bytes += Buffer.byteLength(shownJson(table.format.value, value, view.shownFields));
      if (size.bytes + size.rows * viewKeyBytes > 2 * bytesMax) return { ...size, bytes: Number.POSITIVE_INFINITY };
      await pace();
    }
    after = page.after;
  } while (after !== undefined);
  return size;
}

function sum(a: Size, b: Size): Size {
  return { rows: a.rows + b.rows, bytes: a.bytes + b.bytes };
}
