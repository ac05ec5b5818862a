import { attempt } from '../../formats/codec.ts';
import type { TableFormat } from '../../formats/format.ts';
import type { KeyValues } from '../../formats/key-values.ts';
import { integerText } from '../../formats/sort-text.ts';
import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Store } from '../../store/store.ts';
import { KeyIndex, type Spelled } from '../index/key-index.ts';
import type { Consistency, Peers, Reading } from '../peers.ts';
import type { ConsistentReads } from '../read/consistent-reads.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { Replica } from '../replica/replica.ts';
import type { Agreement } from '../write/agreement.ts';

/** `put`: a write without a condition. `change`: a deletion or a new expiry. `condition`: any write with one. */
export type Purpose = 'read' | 'put' | 'change' | 'condition';

/** What a text means in a table. */
export interface Row {
  /** The bytes to read or write. */
  readonly key: Buffer;
  /** The stored keys with this value, the one that counts first. None if keys are bytes. */
  readonly spellings: readonly Spelled[];
  /** Another node that finds the row deleted would write it under other bytes, so a write must make sure that it is not. */
  readonly isAstray?: boolean;
}

/** The stored keys of a table, at one moment. */
export interface Lookup {
  spellings(value: string): readonly Spelled[];
  /** A key that is only bytes. */
  exactly(key: Buffer): Spelled | undefined;
}

export interface KeyFinderOptions {
  readonly topic: string;
  /** false: this process writes like any other producer, without conditions. */
  readonly isOwner?: boolean;
  readonly peers?: Pick<Peers, 'oldNode'> | undefined;
  readonly format: TableFormat;
  readonly values: KeyValues;
  readonly store: Store;
  readonly replica: Replica;
  readonly reads: ConsistentReads;
  readonly agreement: Pick<Agreement, 'spelling' | 'agreeOnSpelling'>;
  readonly readTimeoutMs: number;
  readonly clock: Clock;
  read(key: Buffer, consistency: Consistency): Reading | Promise<Reading>;
}

/** Asks the nodes that keep the table for all that the texts and keys may mean. */
export type Gather = (texts: readonly Buffer[], keys: readonly Buffer[], consistency: Consistency) => Promise<Lookup>;

const local: Consistency = { level: 'local' };
const none: readonly Spelled[] = [];
const sampledKeys = 16;

/** Turns what people call a key into the bytes that the topic has. See docs/adr/0025-keys-by-value.md. */
export class KeyFinder implements Lookup {
  readonly index: KeyIndex;
  readonly values: KeyValues;
  /** undefined: this node keeps the whole table. */
  gather: Gather | undefined;
  readonly #options: KeyFinderOptions;
  /** See `#shortMeaning`. */
  #short: { readonly lessons: number; readonly version: number; readonly ending: string | undefined } | undefined;

  constructor(options: KeyFinderOptions) {
    this.#options = options;
    this.values = options.values;
    const { key } = options.format.names;
    this.index = new KeyIndex({ ...options, skipsBytes: key === 'auto' });
    if (key === 'connect') this.index.buildEarly();
  }

  /** Whether the format is `auto`, and no key seems to name a schema. */
  get isPlain(): boolean {
    const { format, values, store } = this.#options;
    if (format.names.key !== 'auto' || values.hasAny) return false;
    if (this.index.isBuilt) return this.index.working === undefined;
    return !store.sample(sampledKeys).some(({ key }) => values.mayHaveValue(key));
  }

  /** Whether a scan can be by value. Nodes of release 0.1.0 that keep a part of the table know only bytes. */
  get haveOrder(): boolean {
    const { peers, topic } = this.#options;
    return !this.isPlain && (this.gather === undefined || peers?.oldNode(topic) === undefined);
  }

  /** Whether nodes have agreed on how to spell new keys, which they do for conditions. */
  get isAgreed(): boolean {
    return this.#options.isOwner !== false && this.#options.agreement.spelling !== undefined;
  }

  /** Why look-ups have to wait, as text for users; undefined if they need not. */
  get delay(): string | undefined {
    if (this.values.areUnique || this.index.isBuilt || this.isPlain) return undefined;
    return this.index.problem === undefined
      ? 'the node is indexing its keys'
      : `the node cannot read its keys yet: ${this.index.problem}`;
  }

  /** Memory has the whole topic. Keys with one spelling need the index only for ranges. */
  begin(): void {
    if (!this.values.areUnique) this.index.build();
  }

  spellings(value: string): readonly Spelled[] {
    return this.index.spellings(value);
  }

  exactly(key: Buffer): Spelled | undefined {
    const { store, clock } = this.#options;
    const [copy] = store.copies(key, clock.nowMs());
    return copy && { key, copy };
  }

  /** A row that has a value in this node's memory. undefined: `find` knows more. */
  recall(text: Buffer, lookup: Lookup = this): Row | undefined {
    const isHere = this.gather === undefined && this.index.isBuilt && !this.values.areUnique;
    if (lookup === this && !isHere) return undefined;
    const likely = this.#shortMeaning(text);
    const found = likely === undefined ? undefined : liveAmong([likely], lookup);
    if (found !== undefined) return found;
    const { exact, short } = this.values.meanings(text);
    const raw = this.#options.format.names.key === 'auto' ? lookup.exactly(text) : undefined;
    return liveAmong(exact, lookup) ?? (raw?.copy.isLive ? { key: text, spellings: none } : liveAmong(short, lookup));
  }

  /** For readers that cannot wait: the bytes of a row that has a value. Throws `not_caught_up`. */
  recallOrAbsent(text: Buffer): Buffer | undefined {
    if (!this.index.isBuilt) throw notCaughtUp('It does not know all keys yet.');
    const found = this.recall(text);
    if (found !== undefined) return found.key;
    const key = attempt(() => this.#options.format.key.bytesOf(text, 'text'));
    if (key instanceof Promise) key.catch(() => {});
    const value = Buffer.isBuffer(key) ? this.values.valueOf(key, false) : undefined;
    return typeof value === 'string' ? liveAmong([value], this)?.key : undefined;
  }

  /**
   * One row for each text, as of `consistency`. Rejects with `parameter_invalid` if a text is no key of the table, as reads do, and
   * with `schema_unavailable`.
   */
  async find(texts: readonly Buffer[], purpose: Purpose, consistency: Consistency = local): Promise<readonly Row[]> {
    const { replica, reads } = this.#options;
    if (this.values.areUnique || this.isPlain) {
      const keys = await this.#encoded(texts);
      const areBytes = this.values.areUnique || keys.every((key, i) => key === texts[i]);
      if (areBytes) return keys.map((key) => ({ key: this.#orThrow(key), spellings: none }));
    }
    let lookup: Lookup = this;
    if (this.gather !== undefined) {
      const keys = (await this.#encoded(texts)).filter((key) => Buffer.isBuffer(key));
      lookup = await this.gather(texts, keys, consistency);
    } else {
      if (consistency.level !== 'local') await reads.reach(consistency);
      if (!replica.hasCaughtUp) return this.#findEarly(texts, purpose);
      await this.ready(purpose !== 'read' || consistency.level !== 'local');
    }
    const rows: Row[] = [];
    for (const text of texts) rows.push(await this.#rowOf(text, purpose, lookup));
    return rows;
  }

  /** Waits for the index. `isWhole`: also for keys that have come since it was built, and wait for their schema. */
  async ready(isWhole: boolean): Promise<void> {
    const { replica, readTimeoutMs, clock } = this.#options;
    const { index } = this;
    if (!replica.hasCaughtUp) throw notCaughtUp('It does not know all keys yet.');
    index.build();
    if (index.isBuilt && !isWhole) return;
    if (index.working !== undefined) await withDeadline(index.working, readTimeoutMs, clock);
    if (index.isBuilt && index.problem === undefined) return;
    throw index.problem === undefined
      ? new BitacoraError('not_caught_up', 'The node is indexing its keys. Try again later, or ask another node.')
      : new BitacoraError('schema_unavailable', `The node cannot read some of its keys. ${index.problem}`);
  }

  /** The stored keys here that any of the texts may mean, and those with the value of any of the keys. */
  async meant(texts: readonly Buffer[], keys: readonly Buffer[]): Promise<Buffer[]> {
    const values = new Set<string>();
    for (const key of keys) {
      const value = await this.valueOf(key);
      if (value !== undefined) values.add(value);
    }
    for (const text of texts) {
      const { exact, short } = this.values.meanings(text);
      for (const value of [...exact, ...short]) values.add(value);
    }
    return [...values].flatMap((value) => this.spellings(value).map(({ key }) => key));
  }

  /** What the index would have for keys that other nodes keep. */
  async placesOf(keys: readonly Buffer[]): Promise<string[]> {
    for (const key of keys) await this.valueOf(key, true);
    this.index.learn([]);
    return keys.map((key) => this.index.placeOf(key));
  }

  /** The sort text of any key. `learns`: it is stored somewhere. undefined: it is only bytes. */
  async valueOf(key: Buffer, learns = false): Promise<string | undefined> {
    await this.values.prepare(key);
    return this.values.valueOf(key, learns) ?? undefined;
  }

  /**
   * The first meaning of a text such as `42`, if Connect's keys are records of one integer. It differs from that of `1` only in the
   * number, which saves trying the schemas.
   */
  #shortMeaning(text: Buffer): string | undefined {
    if (text.length > 9 || this.#options.format.names.key !== 'connect') return undefined;
    const { lessons, orders } = this.values;
    if (this.#short?.lessons !== lessons || this.#short.version !== orders.version) {
      const { exact, short } = this.values.meanings(Buffer.from('1'));
      const one = integerText('1');
      const ending = exact.length === 0 && short[0]?.startsWith(one) ? short[0].slice(one.length) : undefined;
      this.#short = { lessons, version: orders.version, ending };
    }
    const { ending } = this.#short;
    const digits = text.toString('latin1');
    return ending !== undefined && /^[1-9]\d*$/.test(digits) ? integerText(digits) + ending : undefined;
  }

  async #rowOf(text: Buffer, purpose: Purpose, lookup: Lookup): Promise<Row> {
    const { agreement } = this.#options;
    const found = this.recall(text, lookup) ?? (await this.#byDefaults(text, lookup));
    if (found !== undefined && (purpose === 'read' || found.spellings.length === 0)) return found;
    if (purpose === 'condition' && agreement.spelling === undefined) {
      const example = this.index.example ?? found?.key ?? (await this.#newKey(text));
      if ((await this.valueOf(example)) !== undefined) await agreement.agreeOnSpelling(example);
    }
    const agreed = agreement.spelling;
    if (agreed !== undefined) await this.values.prepare(agreed);
    const home = agreed && this.values.spell(text, agreed, true);
    if (found !== undefined) return { ...found, isAstray: this.isAgreed && !home?.equals(found.key) };
    const key = home ?? (await this.#newKey(text));
    const value = await this.valueOf(key);
    const spellings = value === undefined ? none : lookup.spellings(value);
    return { key: purpose === 'read' ? (spellings[0]?.key ?? key) : key, spellings };
  }

  /** The latest schema may fill in fields that the text leaves out. */
  async #byDefaults(text: Buffer, lookup: Lookup): Promise<Row | undefined> {
    const [key] = await this.#encoded([text]);
    const value = Buffer.isBuffer(key) ? await this.valueOf(key) : undefined;
    return value === undefined ? undefined : liveAmong([value], lookup);
  }

  /** As the newest key is written, or else as the format does it. */
  async #newKey(text: Buffer): Promise<Buffer> {
    const { example } = this.index;
    const [encoded] = await this.#encoded([text]);
    // These bytes name their schema themselves.
    const isFramed = encoded === text && text[0]! < 2;
    return (example && !isFramed ? this.values.spell(text, example, false) : undefined) ?? this.#orThrow(encoded!);
  }

  /** While the node reads the topic, only bytes find a key, and it cannot know that there is no other spelling. */
  async #findEarly(texts: readonly Buffer[], purpose: Purpose): Promise<readonly Row[]> {
    const keys = await this.#encoded(texts);
    const isUsable = async (key: Buffer | BitacoraError): Promise<boolean> =>
      Buffer.isBuffer(key) &&
      (purpose === 'put' || (purpose === 'read' && (await this.#options.read(key, local)).found !== undefined));
    if ((await Promise.all(keys.map(isUsable))).includes(false)) throw notCaughtUp('It does not know all keys yet.');
    return keys.map((key) => ({ key: key as Buffer, spellings: none }));
  }

  /** What the format makes of the texts without regard to the table. */
  #encoded(texts: readonly Buffer[]): Promise<(Buffer | BitacoraError)[]> {
    return Promise.all(
      texts.map(async (text) => {
        try {
          return await this.#options.format.key.bytesOf(text, 'text');
        } catch (error) {
          if (error instanceof BitacoraError) return error;
          throw error;
        }
      }),
    );
  }

  #orThrow(key: Buffer | BitacoraError): Buffer {
    if (Buffer.isBuffer(key)) return key;
    // The keys of the table show that the text is none, even if the registry has no schema for new ones.
    if (key.code === 'schema_unavailable' && this.index.example !== undefined) {
      throw this.values.refusal("The key does not fit the schema of the table's keys.");
    }
    throw key.code === 'parameter_invalid' ? this.values.refusal(key.detail) : key;
  }
}

function liveAmong(values: readonly string[], lookup: Lookup): Row | undefined {
  for (const value of values) {
    const spellings = lookup.spellings(value);
    if (spellings[0]?.copy.isLive) return { key: spellings[0].key, spellings };
  }
  return undefined;
}
