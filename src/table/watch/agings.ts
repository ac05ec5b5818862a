import { firstWhere } from '../../runtime/first-where.ts';
import type { Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import { endMsOf, hasExpired } from '../../store/expiry.ts';
import type { RecordView, StoredValue } from '../../store/store.ts';
import type { Basics } from '../parts.ts';
import { type Change, type ChangePage, skipCostOf } from './change.ts';
import { Decoded } from './decoded.ts';
import { gone } from './positions.ts';
import { pageBytesMax, type Selection } from './recent-changes.ts';
import type { AgeCursor, WatchPosition } from './watch-position.ts';

/** A row that has become older than `maxAge`. */
interface Aging {
  /** The key, one character for each byte. */
  readonly name: string;
  /** The row's record, without its value. */
  readonly record: StoredValue;
  /** The time under which the row is listed. It is when the row aged, unless the clock has been set back. */
  readonly listedMs: number;
}

const bytesMax = 16 * 1024 * 1024;
/** The memory that an item takes besides its key. */
const itemBytes = 160;
/** A page ends once skipping unwatched rows has cost this much. See `skipCostOf`. */
const passedMax = 10_000;
const empty = Buffer.alloc(0);

/**
 * Lists the rows that have recently become older than `maxAge`, for all watchers. No record announces that a row has
 * aged, so a watcher's position has the time up to which it has been told of such rows. That time means the same at
 * every node. See docs/adr/0086-age-and-kept-rows.md.
 */
export class Agings {
  readonly #parts: Pick<Basics, 'store' | 'clock'>;
  readonly #held: Holding;
  /** Every row that aged after `#fromMs` and up to `#toMs`, sorted by time, partition and offset. */
  #listed: Aging[] = [];
  /** The aged rows that wait for the next `publish`. It is undefined if there were too many to keep. */
  #found: Aging[] | undefined = [];
  /** The rows whose records arrived after they had aged. They still have to be sorted into `#listed`. */
  #late: Aging[] = [];
  #fromMs: number;
  #toMs: number;

  constructor(parts: Pick<Basics, 'store' | 'clock'>, account: WorkingMemory) {
    this.#parts = parts;
    this.#held = account.open('caches', { giveWay: () => this.clear() });
    this.#fromMs = parts.clock.nowMs();
    this.#toMs = this.#fromMs;
  }

  /** Notes a row that has aged. Watchers get it after the next `publish`. */
  add(name: string, record: StoredValue, endMs: number): void {
    const aging = { name, record, listedMs: endMs };
    const listed = this.#sorted[firstWhere(this.#listed, (each) => inOrder(each, aging) >= 0)];
    if (this.#found === undefined || (listed !== undefined && inOrder(listed, aging) === 0)) return;
    this.#found.push({ ...aging, listedMs: Math.max(endMs, this.#toMs + 1) });
    this.#charge(name);
  }

  /**
   * Notes a row that had already aged when its record arrived. The row is listed at once, under the time at which it
   * aged, because a watcher may have got its value from a faster node.
   */
  addLate(view: RecordView, endMs: number): void {
    if (endMs <= this.#fromMs) return;
    const { buffer, keyStart, keyEnd, partition, offset, timestampMs, expiresAtMs } = view;
    const name = buffer.toString('latin1', keyStart, keyEnd);
    const record = { partition, offset, timestampMs, expiresAtMs, contentType: undefined, value: empty, latin1: '' };
    const aging = { name, record, listedMs: endMs };
    if (endMs <= this.#toMs) this.#late.push(aging);
    else if (this.#found === undefined) return;
    else this.#found.push(aging);
    this.#charge(name);
  }

  /** Returns `#listed`, after sorting the rows of `#late` into it. */
  get #sorted(): Aging[] {
    if (this.#late.length > 0) this.#listed = this.#listed.concat(this.#late.splice(0)).sort(inOrder);
    return this.#listed;
  }

  #charge(name: string): void {
    this.#held.add(itemBytes + name.length);
    while (this.#held.bytes > bytesMax && this.#sorted.length > 0) this.#trim();
    if (this.#held.bytes > bytesMax) this.clear();
  }

  /** Notes that a row which aged at `endMs` will never be listed, so the list is complete only after that time. */
  passOver(endMs: number): void {
    this.#fromMs = Math.max(this.#fromMs, endMs);
    this.#toMs = Math.max(this.#toMs, endMs);
  }

  /** Lists the rows that were noted as aged by `timeMs`. Returns their keys, or undefined if some were not kept. */
  publish(timeMs: number): string[] | undefined {
    const found = this.#found;
    this.#found = [];
    this.#toMs = Math.max(timeMs, this.#toMs + (found?.length === 0 ? 0 : 1));
    if (found === undefined) this.passOver(this.#toMs);
    for (const each of found?.sort(inOrder) ?? []) {
      const last = this.#sorted.at(-1);
      // A row from `addLate` may have aged after `timeMs`, and then waits. If `add` has noted it too, list it once.
      if (each.listedMs > this.#toMs) this.#found.push(each);
      else if (last === undefined || inOrder(last, each) !== 0) this.#listed.push(each);
      else this.#held.add(-itemBytes - each.name.length);
    }
    return found?.map(({ name }) => name);
  }

  clear(): void {
    this.passOver(this.#sorted.at(-1)?.listedMs ?? 0);
    this.#listed = [];
    if (this.#found?.length !== 0) this.#found = undefined;
    this.#held.release();
  }

  /** Returns the position for a watcher that has been told of all listed rows. */
  told(position: WatchPosition): WatchPosition {
    return { ...position, aged: this.#cursorOf(undefined, position.seen.length) };
  }

  /**
   * Adds to the page the rows that have aged since `given`, once the watcher has all other changes. Throws
   * `position_gone` if the list does not reach back that far.
   */
  extend(page: ChangePage, given: AgeCursor | undefined, { keys, matches, limit, isLive }: Selection): ChangePage {
    const { position } = page;
    const aged = this.#cursorOf(given, position.seen.length);
    const firstMs = aged.timesMs.reduce((a, b) => Math.min(a, b));
    if (firstMs <= this.#fromMs) throw gone('rows have aged since then, and this node cannot name all of them');
    const changes = page.changes.map((change) => this.#judged({ ...change, position: { ...change.position, aged } }));
    if (!page.isCurrent) return { changes, position: { ...position, aged }, isCurrent: false };
    const listed = this.#sorted;
    let [bytes, passed] = [0, 0];
    let last: Aging | undefined;
    const after = (aging: Aging | undefined): WatchPosition => ({ ...position, aged: movedPast(aged, aging) });
    for (let i = firstWhere(listed, ({ listedMs }) => listedMs >= firstMs); i < listed.length; i += 1) {
      const aging = listed[i]!;
      if (isBefore(aging, aged)) continue;
      if (changes.length >= limit || bytes >= pageBytesMax || passed >= passedMax) {
        return { changes, position: after(last), isCurrent: false };
      }
      last = aging;
      if (matches(aging.name, aging)) {
        const change = this.#changeOf(aging, after(aging), isLive);
        changes.push(change);
        bytes += aging.name.length + (change.transition?.former?.stored ?? change.record).latin1.length;
      } else passed += skipCostOf(keys);
    }
    return { changes, position: this.told(position), isCurrent: true };
  }

  /**
   * Returns the watcher's cursor for this node. A time of 0 stands for the present. A time beyond this node's list is
   * lowered to the list's end, because this node has yet to send the rows after that.
   */
  #cursorOf(given: AgeCursor | undefined, length: number): AgeCursor {
    const nextMs = this.#toMs + 1;
    const timesMs = Array.from({ length }, (_, at) => Math.min(given?.timesMs[at] || nextMs, nextMs));
    return { timesMs, offsets: timesMs.map((ms, at) => (ms < nextMs && given?.offsets[at]) || 0) };
  }

  /** Returns the change, or an expiry in its place if the changed value has since become older than `maxAge`. */
  #judged(change: Change): Change {
    const { store, clock } = this.#parts;
    const { key, record, position, transition } = change;
    const { partition, offset, timestampMs, expiresAtMs } = record;
    const endMs = endMsOf({ timestampMs, expiresAtMs: undefined }, store.maxAgeMs);
    if (change.gone !== undefined || !hasExpired(endMs, clock.nowMs())) return change;
    return {
      key,
      record: { partition, offset, timestampMs, expiresAtMs, contentType: undefined, value: empty, latin1: '' },
      gone: 'expired',
      position,
      transition: transition && { former: transition.former, value: undefined },
    };
  }

  /** Returns the change to send for an aged row: an expiry, or the key's present state if it was written since. */
  #changeOf({ name, record }: Aging, position: WatchPosition, isLive: boolean): Change {
    const { store, clock } = this.#parts;
    const key = Buffer.from(name, 'latin1');
    const state = store.state(key, clock.nowMs());
    if (state !== undefined && (state.record.partition !== record.partition || state.record.offset !== record.offset)) {
      return { ...state, position };
    }
    const former = isLive ? store.get(key, Number.NEGATIVE_INFINITY) : undefined;
    const transition = former && { former: new Decoded(former), value: undefined };
    return { key, record, gone: 'expired', position, transition };
  }

  #trim(): void {
    const dropped = this.#listed.splice(0, Math.ceil(this.#listed.length / 4));
    this.passOver(dropped.at(-1)!.listedMs);
    this.#held.add(-dropped.reduce((sum, { name }) => sum + itemBytes + name.length, 0));
  }
}

function inOrder(a: Aging, b: Aging): number {
  return a.listedMs - b.listedMs || a.record.partition - b.record.partition || a.record.offset - b.record.offset;
}

function isBefore({ listedMs, record: { partition, offset } }: Aging, { timesMs, offsets }: AgeCursor): boolean {
  return listedMs < timesMs[partition]! || (listedMs === timesMs[partition] && offset < offsets[partition]!);
}

/** Returns the cursor after an item of the list, and after all items before it. */
function movedPast(cursor: AgeCursor, aging: Aging | undefined): AgeCursor {
  if (aging === undefined) return cursor;
  const { partition, offset } = aging.record;
  const timesMs = cursor.timesMs.map((ms, at) => Math.max(ms, aging.listedMs + (at < partition ? 1 : 0)));
  const offsets = cursor.offsets.map((each, at) => (timesMs[at] === cursor.timesMs[at] ? each : 0));
  return { timesMs, offsets: offsets.with(partition, offset + 1) };
}
