import { membersOf } from '../../../formats/json/text.ts';
import { plainNumber } from '../../../formats/numbers.ts';
import { UnusualFile } from './byte-window.ts';
import { RowError, repeatedKeyCure, shown } from './row.ts';

const keyBytesMax = 65_536;
const keysMax = 100_000_000;
/**
 * The 32-bit words in a slot of the hash table: three for the key's hash, and one for its line number, which is 0 in a
 * free slot.
 */
const slotWords = 4;
/** A hash table with fewer words than this grows fourfold, which saves time and costs little memory. */
const quickGrowthWords = 2 ** 22;

const seedA = 0x811c9dc5 | 0;
const seedB = 0x1b873593;
const folded = (hash: number, bits: number): number => hash ^ (hash >>> bits);
const mixedA = (hash: number, unit: number): number => folded(Math.imul(hash ^ unit, 0x9e3779b1), 15);
const mixedB = (hash: number, unit: number): number => folded(Math.imul(hash ^ unit, 0x85ebca6b), 13);
const mixedC = (hash: number, unit: number): number => folded(Math.imul(hash ^ unit, 0xc2b2ae35), 16);

/**
 * The set of a file's keys, for finding duplicates. It stores 96-bit hashes outside the JavaScript heap, so a key of a
 * large file takes 21 to 43 bytes, however long it is.
 */
export class KeySet {
  readonly #isComposite: boolean;
  #slots = new Int32Array(1024 * slotWords);
  #size = 0;
  readonly #hash = new Int32Array(3);
  /** The keys from `addAscii` that are not yet checked for duplicates. Each is laid out like a hash table slot. */
  readonly #waiting = new Int32Array(64 * slotWords);
  #waitingEnd = 0;

  constructor(isComposite: boolean) {
    this.#isComposite = isComposite;
  }

  get size(): number {
    return this.#size + this.#waitingEnd / slotWords;
  }

  /**
   * Adds the key of the row on `line`. Throws a `RowError` if the key is repeated or too long, or if there are too many
   * keys.
   */
  add(key: string, line: number): void {
    if (key.length * 3 > keyBytesMax && Buffer.byteLength(key) > keyBytesMax) {
      throw new RowError(`the key on line ${line} has more than ${keyBytesMax} bytes: choose another --key`);
    }
    this.settle();
    const at = this.#slotOfKey(key);
    const slots = this.#slots;
    if (slots[at + 3] !== 0) {
      const advice = `${repeatedKeyCure}, add another --key column that tells the rows apart, or use --row-numbers`;
      throw new RowError(`line ${line} repeats the key ${shown(key)} of line ${slots[at + 3]}: ${advice}`);
    }
    this.#fill(at, line);
  }

  /** Stores `number` for a key that may be repeated. Returns the key's previous number, or 0 if the key is new. */
  put(key: string, number: number): number {
    const at = this.#slotOfKey(key);
    const earlier = this.#slots[at + 3]!;
    if (earlier === 0) this.#fill(at, number);
    else this.#slots[at + 3] = number;
    return earlier;
  }

  /**
   * Adds an ASCII key that is not composite. Such keys are checked for duplicates in batches, at the latest by
   * `settle`. A duplicate or a key that is too long throws an `UnusualFile`.
   */
  addAscii(bytes: Buffer, start: number, end: number, line: number): void {
    if (end - start > keyBytesMax) throw new UnusualFile();
    let a = seedA;
    let b = seedB;
    let c = end - start;
    for (let at = start; at < end; at += 1) {
      const unit = bytes[at]!;
      a = mixedA(a, unit);
      b = mixedB(b, unit);
      c = mixedC(c, unit);
    }
    const waiting = this.#waiting;
    const at = this.#waitingEnd;
    waiting[at] = a;
    waiting[at + 1] = b;
    waiting[at + 2] = c;
    waiting[at + 3] = line;
    this.#waitingEnd += slotWords;
    if (this.#waitingEnd === waiting.length) this.settle();
  }

  /**
   * Adds the keys that `addAscii` has queued, and throws an `UnusualFile` on a duplicate. It first reads all their
   * slots, so that the cache misses overlap.
   */
  settle(): void {
    const waiting = this.#waiting;
    const end = this.#waitingEnd;
    const slots = this.#slots;
    let sum = 0;
    for (let at = 0; at < end; at += slotWords) sum |= slots[firstSlotOf(slots, waiting[at]!, waiting[at + 1]!)]!;
    // Storing the sum keeps V8 from dropping the reads.
    this.#hash[0] = sum;
    this.#waitingEnd = 0;
    for (let at = 0; at < end; at += slotWords) {
      const slot = this.#slotOfHash(waiting[at]!, waiting[at + 1]!, waiting[at + 2]!);
      if (this.#slots[slot + 3] !== 0) throw new UnusualFile();
      this.#fill(slot, waiting[at + 3]!);
    }
  }

  /** Stores `#hash` and the line number in the free slot at `at`. */
  #fill(at: number, line: number): void {
    const slots = this.#slots;
    if (this.#size === keysMax) throw new RowError(`the file has more than ${keysMax} rows: split it`);
    for (let word = 0; word < 3; word += 1) slots[at + word] = this.#hash[word]!;
    slots[at + 3] = line;
    this.#size += 1;
    if (this.#size * slotWords > slots.length * 0.75) this.#grow();
  }

  has(key: string): boolean {
    if (this.#isComposite && !isObject(key)) return false;
    return this.#slots[this.#slotOfKey(key) + 3] !== 0;
  }

  #slotOfKey(key: string): number {
    const text = this.#isComposite ? comparable(key) : key;
    let a = seedA;
    let b = seedB;
    let c = text.length;
    for (let at = 0; at < text.length; at += 1) {
      const unit = text.charCodeAt(at);
      a = mixedA(a, unit);
      b = mixedB(b, unit);
      c = mixedC(c, unit);
    }
    return this.#slotOfHash(a, b, c);
  }

  #slotOfHash(a: number, b: number, c: number): number {
    this.#hash[0] = a;
    this.#hash[1] = b;
    this.#hash[2] = c;
    return slotOf(this.#slots, a, b, c);
  }

  #grow(): void {
    const old = this.#slots;
    const slots = new Int32Array(old.length * (old.length < quickGrowthWords ? 4 : 2));
    for (let from = 0; from < old.length; from += slotWords) {
      if (old[from + 3] === 0) continue;
      const to = slotOf(slots, old[from]!, old[from + 1]!, old[from + 2]!);
      for (let word = 0; word < slotWords; word += 1) slots[to + word] = old[from + word]!;
    }
    this.#slots = slots;
  }
}

function firstSlotOf(slots: Int32Array, a: number, b: number): number {
  return ((a ^ b) << 2) & (slots.length - 1);
}

/** Returns the slot that has this hash, or the free slot where the hash belongs. */
function slotOf(slots: Int32Array, a: number, b: number, c: number): number {
  const mask = slots.length - 1;
  let at = firstSlotOf(slots, a, b);
  while (slots[at + 3] !== 0 && (slots[at] !== a || slots[at + 1] !== b || slots[at + 2] !== c)) {
    at = (at + slotWords) & mask;
  }
  return at;
}

function isObject(text: string): boolean {
  try {
    JSON.parse(text);
    return text.trimStart().startsWith('{');
  } catch {
    return false;
  }
}

/** Returns a text that is the same for all spellings of a composite key. */
function comparable(key: string): string {
  const members = membersOf(key).map(([name, json]) => {
    if (json.startsWith('"')) return `${name}:${json.includes('\\') ? JSON.stringify(JSON.parse(json)) : json}`;
    return `${name}:${/^-?\d+[.eE]/.test(json) ? plainNumber(json) : json}`;
  });
  return members.sort().join('\n');
}
