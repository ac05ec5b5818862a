import { type KeyWrite, resultBytesMax } from '../../../table/protocol/operation.ts';
import { ErrorReply } from '../resp.ts';
import { Fields, fieldOf, hashType, isHash } from './hash-record.ts';
import type { Item } from './item.ts';

/** An error that aborts a whole transaction or script, so that nothing is written. Scripts cannot catch it. */
export class Refusal extends Error {}

export function tooSlow(what: 'script' | 'transaction', msMax: number): Refusal {
  return new Refusal(`The ${what} ran for more than ${msMax} ms. Do less in each, or raise REDIS_TRANSACTION_MAX_MS.`);
}

interface Slot {
  readonly key: Buffer;
  isRead: boolean;
  stored: Item | undefined;
  /** The key's current value. While `isEdited` is true, its bytes are out of date. */
  item: Item | undefined;
  /**
   * The value parsed as a hash, kept so that many commands parse it only once. It is undefined if the value is not
   * parsed.
   */
  fields: Fields | undefined;
  /** Whether `fields` has changed. The fields are turned back into JSON only when it is needed. */
  isEdited: boolean;
  /**
   * Whether a field of this Redis hash has already been read by scanning the hash's JSON text, without parsing it. That
   * shortcut is used only once. The next read parses the whole hash, and caches the result.
   */
  isSearched: boolean;
  writtenBytes: number;
  isChanged: boolean;
  /**
   * Whether the value has been deleted or replaced as a whole. Its record then loses the headers of other producers.
   */
  isReplaced: boolean;
}

/**
 * The default time limit of a transaction. A limit is needed because a transaction blocks the main thread.
 * In a read-only transaction, only the time spent in scripts counts toward it.
 */
export const defaultTransactionMsMax = 1_000;

/** The settings of a node that limit a transaction. */
export interface Limits {
  /** How long one Redis transaction or script may run, from REDIS_TRANSACTION_MAX_MS. */
  readonly msMax?: number | undefined;
  /** The size limit of a value, from VALUE_BYTES_MAX. */
  readonly valueBytesMax?: number | undefined;
}

/**
 * Limits the total size of the values that a transaction holds in memory. The limit applies separately to values read
 * and to values to be written.
 */
export const valuesBytesMax = 4 * resultBytesMax;
/**
 * Limits the total size of the JSON texts whose parsed fields are cached. Parsed JSON can take twenty times the memory
 * of its text.
 */
const parsedBytesMax = 4 * 1024 * 1024;
export const undeclared = new ErrorReply('ERR The script uses a key that is not in KEYS. Pass all of its keys as KEYS');

/**
 * Holds the keys that a command or transaction works on. It collects their changes, so that each key gets one record
 * however often it changes.
 */
export class Keyspace {
  readonly nowMs: number;
  readonly msMax: number;
  /**
   * The deadline of the transaction's scripts, by `performance.now()`. It is undefined until the first script starts.
   */
  endMs: number | undefined;
  /**
   * Whether deleting an absent key writes a tombstone. With a maximum age, Kafka may have a value that memory lacks.
   */
  deletesAbsent = false;
  readonly #newHashBytesMax: number;
  readonly #slots: readonly Slot[];
  /**
   * Finds a key's entry in `#slots`. The map is built on demand, because most commands have only one key and do not
   * need it.
   */
  #byName: Map<string, Slot> | undefined;
  readonly #read: (key: Buffer) => Item | undefined;
  /** The keys that the running script has declared. */
  #allowed: ReadonlySet<Slot> | undefined;
  #writtenBytes = 0;
  #parsedBytes = 0;
  /**
   * An upper bound on the bytes of old JSON text that are kept alive by modified Redis hashes. A hash's parsed fields
   * are slices of the JSON from which they were parsed, so that text cannot be freed until the hash is serialized
   * again.
   */
  #sourceBytes = 0;

  constructor(
    keys: readonly Buffer[],
    read: (key: Buffer) => Item | undefined,
    nowMs: number,
    { msMax = defaultTransactionMsMax, valueBytesMax = 0 }: Limits = {},
  ) {
    this.nowMs = nowMs;
    this.msMax = msMax;
    this.#newHashBytesMax = Math.max(parsedBytesMax, valueBytesMax);
    this.#read = read;
    this.#slots = distinct(keys).map((key) => ({
      key,
      isRead: false,
      stored: undefined,
      item: undefined,
      fields: undefined,
      isEdited: false,
      isSearched: false,
      writtenBytes: 0,
      isChanged: false,
      isReplaced: false,
    }));
  }

  /** Returns the key's value. The bytes of an edited hash may be out of date; use `fields` or `whole` to read them. */
  get(key: Buffer): Item | undefined {
    return this.#slot(key).item;
  }

  whole(key: Buffer): Item | undefined {
    return wholeOf(this.#slot(key));
  }

  /**
   * Returns the value as the fields of a hash. Throws unless it is a JSON object. A caller that changes the fields must
   * call `keepFields`.
   */
  fields(key: Buffer): Fields {
    const slot = this.#slot(key);
    if (slot.fields !== undefined) return slot.fields;
    const bytes = slot.item?.latin1.length ?? 0;
    // A script can build a string far larger than any value of the table. Refuse to parse such a string as a hash,
    // which would take too much memory.
    if (bytes > this.#newHashBytesMax && slot.isChanged && !isHash(slot.item)) {
      throw new Refusal(
        `A new string of more than ${this.#newHashBytesMax} bytes cannot be read as a hash. Raise VALUE_BYTES_MAX.`,
      );
    }
    if (this.#parsedBytes > parsedBytesMax) {
      for (const other of this.#slots) if (!other.isEdited) other.fields = undefined;
      this.#parsedBytes = 0;
    }
    if (this.#sourceBytes > valuesBytesMax || this.#writtenBytes > valuesBytesMax / 2) this.#packEdited();
    this.#sourceBytes += bytes;
    this.#parsedBytes += bytes;
    slot.fields = new Fields(slot.item);
    return slot.fields;
  }

  field(key: Buffer, name: string): string | undefined {
    const slot = this.#slot(key);
    if (slot.isSearched || slot.isChanged) return this.fields(key).get(name);
    slot.isSearched = true;
    return fieldOf(slot.item, name);
  }

  /**
   * Makes the edited fields the key's new value. Call this after changing the object that `fields` returned. A hash
   * without fields is deleted.
   */
  keepFields(key: Buffer): void {
    const slot = this.#slot(key);
    if (slot.fields!.size === 0) this.put(key, undefined);
    else this.#set(slot, { latin1: '', expiresAtMs: slot.item?.expiresAtMs, contentType: hashType }, slot.fields);
  }

  /** Replaces the key's value. If the item is undefined or has expired, the key is deleted. */
  put(key: Buffer, item: Item | undefined): void {
    const slot = this.#slot(key);
    this.#set(slot, item);
    slot.isReplaced = true;
  }

  /**
   * Updates part of a key's entry: the content of a Redis string, or the expiry of a string or hash. Unlike a
   * replacement of the value, it keeps whatever `change` does not name, including the record's headers.
   */
  change(key: Buffer, change: Partial<Item>): void {
    const slot = this.#slot(key);
    const { latin1 = '', expiresAtMs, contentType } = slot.item ?? {};
    this.#set(slot, { latin1, expiresAtMs, contentType, ...change }, slot.isEdited ? slot.fields : undefined);
    slot.isReplaced ||= slot.item === undefined;
  }

  /**
   * Runs `work`, and makes any access to a key outside `keys` throw meanwhile. This enforces the rule that a Redis
   * script may use only the keys that it has declared in KEYS.
   */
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
    for (const slot of this.#slots) {
      const { key, stored, isChanged, isReplaced } = slot;
      if (!isChanged) continue;
      const item = wholeOf(slot);
      if (item !== undefined) {
        const { latin1, expiresAtMs, contentType } = item;
        writes.push({ key, value: Buffer.from(latin1, 'latin1'), expiresAtMs, contentType, keepsHeaders: !isReplaced });
      } else if (stored !== undefined || this.deletesAbsent) writes.push({ key, value: null });
    }
    return writes;
  }

  /**
   * Serializes the edited hashes to JSON to free memory. Parsed fields take more space than JSON, and also keep their
   * whole source text in memory.
   */
  #packEdited(): void {
    for (const slot of this.#slots) {
      const { item, fields, isEdited } = slot;
      if (isEdited) this.#set(slot, { ...item!, latin1: Buffer.from(fields!.latin1, 'latin1').toString('latin1') });
    }
    this.#sourceBytes = 0;
  }

  /** Sets the new value of a key. For an edited hash, `edited` has the fields, and the bytes in `given` are ignored. */
  #set(slot: Slot, given: Item | undefined, edited?: Fields): void {
    const item = given?.expiresAtMs !== undefined && given.expiresAtMs <= this.nowMs ? undefined : given;
    const bytes = item === undefined ? 0 : (edited?.bytes ?? item.latin1.length);
    this.#writtenBytes += bytes - slot.writtenBytes;
    if (this.#writtenBytes > valuesBytesMax) throw new Refusal(`The values take more than ${valuesBytesMax} bytes.`);
    slot.writtenBytes = bytes;
    slot.item = item;
    slot.fields = item && edited;
    slot.isEdited = slot.fields !== undefined;
    slot.isChanged = true;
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

function wholeOf({ item, fields, isEdited }: Slot): Item | undefined {
  return isEdited ? { ...item!, latin1: fields!.latin1 } : item;
}

/** Returns the keys without duplicates, keeping the first of each. */
export function distinct(keys: readonly Buffer[]): readonly Buffer[] {
  if (keys.every((key) => key === keys[0])) return keys.length > 1 ? [keys[0]!] : keys;
  const names = new Set<string>();
  return keys.filter((key) => names.size < names.add(key.toString('latin1')).size);
}
