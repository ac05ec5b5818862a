import type { Tables } from '../../node/tables.ts';
import type { Glob } from './glob.ts';

const colon = 0x3a;
/** The maximum length of a table's name, which is that of a topic's name. A table's name has no colon. */
const nameBytesMax = 249;

/**
 * Returns the length of the text before the first colon in `bytes[start, end)`. Returns 0 if there is no colon, or if
 * the text is too long for a table's name.
 */
export function nameLengthIn(bytes: Buffer, start: number, end: number): number {
  const last = Math.min(end - 1, start + nameBytesMax);
  for (let at = start; at <= last; at += 1) if (bytes[at] === colon) return at - start;
  return 0;
}

/**
 * Lets a key `TABLE:KEY` choose its table (BITACORA_REDIS_PREFIXES). Any other key belongs to the default table. The
 * client's rights play no part in the choice, so a key means the same to all clients.
 */
export class Prefixes {
  readonly #tables: Pick<Tables, 'kindOf' | 'first' | 'all'>;

  constructor(tables: Pick<Tables, 'kindOf' | 'first' | 'all'>) {
    this.#tables = tables;
  }

  /** Returns the table or view that the key in `bytes[start, end)` names, or undefined if it names none. */
  nameIn(bytes: Buffer, start = 0, end = bytes.length): string | undefined {
    const length = nameLengthIn(bytes, start, end);
    const name = bytes.toString('latin1', start, start + length);
    return length > 0 && this.#tables.kindOf(name) !== undefined ? name : undefined;
  }

  /** Returns the key as its table stores it. */
  stored(key: Buffer): Buffer {
    const name = this.nameIn(key);
    return name === undefined ? key : key.subarray(name.length + 1);
  }

  /**
   * Returns a key of the default table as a client must send it. If the key begins with a table's name and a colon, it
   * gets the default table's name as a prefix.
   */
  readonly shown = (key: string): string =>
    this.nameIn(Buffer.from(key.slice(0, nameBytesMax + 1), 'latin1')) ? `${this.#tables.first.name}:${key}` : key;

  /**
   * Returns the filter for a pattern of SCAN or KEYS. It takes stored keys, and gives them as clients must send them.
   */
  listing(glob: Glob | undefined): Pick<Glob, 'select'> & Partial<Pick<Glob, 'prefix'>> {
    if (glob === undefined) return { select: async (keys) => keys.map(this.shown) };
    const name = this.nameIn(glob.prefix);
    return {
      prefix: this.stored(glob.prefix),
      select: async (keys) =>
        name === undefined
          ? (await glob.select(keys)).map(this.shown)
          : glob.select(keys.map((key) => `${name}:${key}`)),
    };
  }

  /** The names of the tables that Redis clients can use. */
  get names(): string[] {
    return this.#tables.all.flatMap(({ name, kind }) => (kind.hasRecords ? [] : name));
  }

  tableOf(key: Buffer): string {
    return this.nameIn(key) ?? this.#tables.first.name;
  }
}
