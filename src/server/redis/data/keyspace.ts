import type { StoredValue } from '../../../table/table.ts';
import { type KeyWrite, resultBytesMax } from '../../../table/write/operation.ts';
import { ErrorReply } from '../resp.ts';

/** The value of a key. */
export interface Item extends Pick<StoredValue, 'latin1' | 'expiresAtMs' | 'contentType'> {
  /** What the table's format makes of the bytes; undefined: nothing else. */
  readonly json?: string | undefined;
}

/** Ends a whole transaction or script, which then writes nothing. Scripts cannot catch it. */
export class Refusal extends Error {}

interface Slot {
  readonly key: Buffer;
  isRead: boolean;
  stored: Item | undefined;
  item: Item | undefined;
  isChanged: boolean;
  /** The value has been deleted or replaced as a whole, so its record loses the headers of other producers. */
  isReplaced: boolean;
}

const writtenBytesMax = 4 * resultBytesMax;
const undeclared = new ErrorReply('ERR The script uses a key that is not in KEYS. Pass all of its keys as KEYS');

/** Some keys as commands see them. It collects their changes, so that each key gets one record however often it changes. */
export class Keyspace {
  readonly nowMs: number;
  /** When scripts have used up their time; undefined: none has run. */
  scriptsEndMs: number | undefined;
  readonly #slots: readonly Slot[];
  /** Made when it is needed. Most commands have one key, and need no map. */
  #byName: Map<string, Slot> | undefined;
  readonly #read: (key: Buffer) => Item | undefined;
  /** The keys that the running script has declared. */
  #allowed: ReadonlySet<Slot> | undefined;
  #writtenBytes = 0;

  constructor(keys: readonly Buffer[], read: (key: Buffer) => Item | undefined, nowMs: number) {
    this.nowMs = nowMs;
    this.#read = read;
    this.#slots = distinct(keys).map((key) => {
      return { key, stored: undefined, item: undefined, isRead: false, isChanged: false, isReplaced: false };
    });
  }

  get(key: Buffer): Item | undefined {
    return this.#slot(key).item;
  }

  /** Replaces the value. One that has expired, or undefined, deletes the key. */
  put(key: Buffer, item: Item | undefined): void {
    this.#set(key, item).isReplaced = true;
  }

  /** Changes the bytes or the expiry, and keeps the rest of the record. */
  change(key: Buffer, change: Partial<Item>): void {
    const { latin1 = '', expiresAtMs, contentType } = this.get(key) ?? {};
    const slot = this.#set(key, { latin1, expiresAtMs, contentType, ...change });
    slot.isReplaced ||= slot.item === undefined;
  }

  /** Reads the keys, and lets the work use no others. */
  limitedTo<Result>(keys: readonly Buffer[], work: () => Result): Result {
    this.#allowed = new Set(keys.map((key) => this.#slot(key)));
    try {
      return work();
    } finally {
      this.#allowed = undefined;
    }
  }

  get writes(): KeyWrite[] {
    const writes: KeyWrite[] = [];
    for (const { key, stored, item, isChanged, isReplaced } of this.#slots) {
      if (!isChanged) continue;
      if (item !== undefined) {
        const { latin1, expiresAtMs, contentType } = item;
        writes.push({ key, value: Buffer.from(latin1, 'latin1'), expiresAtMs, contentType, keepsHeaders: !isReplaced });
      } else if (stored !== undefined) writes.push({ key, value: null });
    }
    return writes;
  }

  #set(key: Buffer, given: Item | undefined): Slot {
    const slot = this.#slot(key);
    const item = given?.expiresAtMs !== undefined && given.expiresAtMs <= this.nowMs ? undefined : given;
    this.#writtenBytes += (item?.latin1.length ?? 0) - (slot.isChanged ? (slot.item?.latin1.length ?? 0) : 0);
    if (this.#writtenBytes > writtenBytesMax) throw new Refusal(`The values have more than ${writtenBytesMax} bytes.`);
    slot.item = item;
    slot.isChanged = true;
    return slot;
  }

  #slot(key: Buffer): Slot {
    const slot = this.#slots[0]?.key === key ? this.#slots[0] : this.#named(key);
    if (slot === undefined || this.#allowed?.has(slot) === false) throw undeclared;
    if (!slot.isRead) {
      slot.stored = this.#read(slot.key);
      slot.item = slot.stored;
      slot.isRead = true;
    }
    return slot;
  }

  #named(key: Buffer): Slot | undefined {
    if (this.#slots.length === 1) return key.equals(this.#slots[0]!.key) ? this.#slots[0] : undefined;
    this.#byName ??= new Map(this.#slots.map((slot) => [slot.key.toString('latin1'), slot]));
    return this.#byName.get(key.toString('latin1'));
  }
}

/** The first of equal keys. */
export function distinct(keys: readonly Buffer[]): readonly Buffer[] {
  if (keys.every((key) => key === keys[0])) return keys.length > 1 ? [keys[0]!] : keys;
  const names = new Set<string>();
  return keys.filter((key) => names.size < names.add(key.toString('latin1')).size);
}
