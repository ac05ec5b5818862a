import { attempt } from '../../formats/codec.ts';
import type { KeyValues } from '../../formats/key-values.ts';
import { integerText } from '../../formats/sort-text.ts';
import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, orThrow } from '../../runtime/errors.ts';
import { type Consistency, type Deadline, local, waitMsOf } from '../consistency.ts';
import { KeyIndex } from '../index/key-index.ts';
import { type Spelled, spelledOf } from '../index/spelled.ts';
import type { Reading } from '../peers.ts';
import type { ReadParts } from '../read/consistent-reads.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { View } from '../view.ts';
import type { Writes } from '../write/writes.ts';
import { NewKeys } from './new-keys.ts';
import { type Key, type Lookup, type Row, rowOfBytes } from './row.ts';

/**
 * The reason for looking up a row. `read` is a read, and `put` is a write without a condition. `change` is a deletion or a new expiry, and
 * `condition` is a conditional write.
 */
export type Purpose = 'read' | 'put' | 'change' | 'condition';

export interface Search {
  readonly purpose: Purpose;
  readonly consistency: Consistency;
  readonly view: View;
}

export interface KeyFinderOptions extends ReadParts {
  /** If this is false, the process writes like any other producer, without conditions. */
  readonly isOwner?: boolean;
  readonly values: KeyValues;
  readonly writes: Writes;
  read(key: Buffer, consistency: Consistency): Reading | Promise<Reading>;
}

/** Asks the table's holders for all stored keys that the given key texts may refer to, and for all spellings of the given keys. */
export type Gather = (texts: readonly Buffer[], keys: readonly Buffer[], consistency: Consistency) => Promise<Lookup>;

const sampledKeys = 16;

/** Finds the row that a key names, with the bytes that the topic has for it. See docs/adr/0025-keys-by-value.md. */
export class KeyFinder implements Lookup {
  readonly index: KeyIndex;
  readonly values: KeyValues;
  /** Asks the holders for stored keys. It is set only with SHARD. */
  gather: Gather | undefined;
  readonly #options: KeyFinderOptions;
  readonly #newKeys: NewKeys;
  /** The cache of `#shortMeaning`. `ending` is the part of a key's sort text after the number. It is valid while `lessons` and `version` are unchanged. */
  #short: { readonly lessons: number; readonly version: number; readonly ending: string | undefined } | undefined;

  constructor(options: KeyFinderOptions) {
    this.#options = options;
    this.values = options.values;
    const { key } = options.format.names;
    this.index = new KeyIndex({ ...options, skipsBytes: key === 'auto' });
    this.#newKeys = new NewKeys({ ...options, index: this.index });
    if (key === 'connect') this.index.buildEarly();
  }

  /** Whether keys can be treated as plain bytes: the format is `auto`, and no key seems to name a schema. */
  get isPlain(): boolean {
    const { format, values, store } = this.#options;
    if (format.names.key !== 'auto' || values.hasAny) return false;
    if (this.index.isBuilt) return this.index.working === undefined;
    return !store.sample(sampledKeys).some(({ key }) => values.mayHaveValue(key));
  }

  /** Whether a row may have several spellings. */
  get haveSpellings(): boolean {
    return !this.values.areUnique && !this.isPlain;
  }

  /** Whether the index has every key, so that `ready` would not wait. */
  get isWhole(): boolean {
    const { index } = this;
    return index.isBuilt && index.working === undefined && index.problem === undefined;
  }

  /** Returns a number that changes whenever `placeOf` may return another result for some key. */
  get placesVersion(): number {
    return 2 * this.values.version + Number(this.values.hasAny);
  }

  /** Whether a scan can be ordered by the values of keys. Holders of release 0.1.0 can order only by bytes. */
  get haveOrder(): boolean {
    const { peers, topic } = this.#options;
    return !this.isPlain && (this.gather === undefined || peers?.oldNode(topic) === undefined);
  }

  /** Whether the nodes have agreed on how to spell new keys, which conditional writes need. */
  get isAgreed(): boolean {
    return this.#options.isOwner !== false && this.#options.writes.agreement.spelling !== undefined;
  }

  /** Tells users why look-ups have to wait. Returns undefined if they need not wait. */
  get delay(): string | undefined {
    if (this.values.areUnique || this.index.isBuilt || this.isPlain) return undefined;
    return this.index.problem === undefined
      ? 'the node is indexing its keys'
      : `the node cannot read its keys yet: ${this.index.problem}`;
  }

  /**
   * Tells users why the key index keeps the node from being ready, if it does. Reindexing does not count, because one record can make all
   * nodes reindex at the same moment.
   */
  get whyNotReady(): string | undefined {
    return this.index.wasBuilt && this.index.problem === undefined ? undefined : this.delay;
  }

  /** Call this when memory has the whole topic. If keys have only one spelling, the index is not built yet, because only ranges need it. */
  begin(): void {
    if (!this.values.areUnique) this.index.build();
  }

  spellings(value: string): readonly Spelled[] {
    return this.index.spellings(value);
  }

  exactly(key: Buffer): Spelled | undefined {
    const { store, clock } = this.#options;
    const copies = store.copies(key, clock.nowMs());
    return copies.length === 0 ? undefined : spelledOf(key, copies);
  }

  /** Returns the row if it has a value in this node's memory. Otherwise it returns undefined; call `find` then. */
  recall(text: Buffer, view: View): Row | undefined {
    const row = this.#isHere ? this.#stored(text, this, view) : undefined;
    return row?.isAbsent ? undefined : row;
  }

  /** Returns the key bytes of a row that has a value, or undefined if there is none. It serves readers that cannot wait. Throws `not_caught_up`. */
  recallOrAbsent(text: Buffer): Buffer | undefined {
    if (!this.index.isBuilt) throw notCaughtUp('It does not know all keys yet.');
    const stored = this.#stored(text, this, View.all);
    if (stored !== undefined) return stored.isAbsent ? undefined : stored.key;
    const key = attempt(() => this.#options.format.key.bytesOf(text, 'text'));
    if (key instanceof Promise) key.catch(() => {});
    const value = Buffer.isBuffer(key) ? this.values.valueOf(key, false) : undefined;
    return typeof value === 'string' ? liveAmong([value], this, View.all)?.key : undefined;
  }

  /** Returns the row of a key that is given as bytes. Returns undefined if that needs a wait; call `find` then. */
  rowAtOnce(key: Buffer, view: View): Row | undefined {
    if (this.values.areUnique || (this.isPlain && !this.values.mayHaveValue(key))) return rowOfBytes(key);
    // While a stored key waits for its schema, the index is incomplete: that key may be another spelling of this row.
    const isWhole = this.index.working === undefined || this.index.problem !== undefined;
    const value = this.#isHere && isWhole ? this.values.valueOf(key, false) : null;
    return value === null ? undefined : this.#rowOfKey(key, value, this, view);
  }

  /** Returns the row of a key that is given as bytes, without waiting. It uses only the spellings that this node has indexed so far. */
  rowSoFar(key: Buffer, view: View): Row {
    return this.#rowOfKey(key, this.values.valueOf(key, false) ?? undefined, this, view);
  }

  /** Returns one row for each key. Rejects with `parameter_invalid` if a text is no key of the table, with `schema_unavailable`, and as reads do. */
  async find(keys: readonly Key[], search: Search): Promise<readonly Row[]> {
    const { replica, reads, readTimeoutMs, clock } = this.#options;
    const { purpose, consistency, view } = search;
    if (!this.haveSpellings) {
      const encoded = await this.#encoded(keys);
      const isAsGiven = (key: Key, i: number): boolean =>
        Buffer.isBuffer(key) ? !this.values.mayHaveValue(key) : encoded[i] === key.text;
      if (this.values.areUnique || keys.every(isAsGiven))
        return encoded.map((key) => rowOfBytes(view.isPrivate ? orThrow(key) : this.#newKeys.orThrow(key)));
    }
    let lookup: Lookup = this;
    if (this.gather !== undefined) {
      const encoded = (await this.#encoded(keys)).filter((key) => Buffer.isBuffer(key));
      const texts = keys.map((key) => (Buffer.isBuffer(key) ? key : key.text));
      lookup = await this.gather(texts, encoded, consistency);
    } else {
      if (consistency.level !== 'local') await reads.reach(consistency);
      const isBytesWrite = purpose !== 'read' && keys.every((key) => Buffer.isBuffer(key));
      // To delete or change a row, the node must know all spellings of its key, so it must have caught up.
      // Clients that send keys as raw bytes do not expect a `not_caught_up` error, so wait for the node instead of failing at once.
      if (isBytesWrite && purpose === 'change' && !replica.hasCaughtUp)
        await withDeadline(replica.caughtUp, readTimeoutMs, clock);
      if (!replica.hasCaughtUp) return this.#findEarly(keys, search);
      if (purpose === 'read' && consistency.level !== 'local') await this.whole(consistency.deadline);
      else await this.ready(purpose !== 'read', isBytesWrite, consistency.deadline);
    }
    const [rows, version]: [Row[], number] = [[], this.placesVersion];
    for (const key of keys) {
      if (Buffer.isBuffer(key)) rows.push(this.#rowOfKey(key, await this.valueOf(key), lookup, view));
      else rows.push(await this.#rowOfText(key.text, search, lookup));
    }
    // If the sort texts have changed meanwhile, a row may have been looked up under an outdated one, so the search is repeated.
    return this.gather !== undefined && version !== this.placesVersion ? this.find(keys, search) : rows;
  }

  /** Returns the sort texts of all rows that a key text may refer to, the closest match first. It includes rows that do not exist yet. */
  candidates(text: Buffer, view: View): readonly string[] {
    const { exact, short } = this.values.meanings(text);
    const value = this.#stored(text, this, view)?.value;
    return value !== undefined && exact.includes(value)
      ? exact.slice(0, exact.indexOf(value) + 1)
      : [...exact, ...short];
  }

  /**
   * Waits until the key index is built. Keys that arrive after the build may still wait for their schema; set `isWhole` to wait for these too. Set
   * `givesUp` to stop waiting if the registry is down. Returns false if the wait timed out and only such later keys are missing. Rejects if the index is
   * not built in time, or has a `problem`.
   */
  async ready(isWhole: boolean, givesUp = false, deadline?: Deadline): Promise<boolean> {
    const { replica, readTimeoutMs, clock } = this.#options;
    const { index } = this;
    if (!replica.hasCaughtUp) throw notCaughtUp('It does not know all keys yet.');
    index.build();
    if (index.isBuilt && !isWhole) return true;
    const working = givesUp ? index.trying : index.working;
    if (working !== undefined) await withDeadline(working, waitMsOf(deadline, readTimeoutMs), clock);
    if (index.problem !== undefined)
      throw new BitacoraError('schema_unavailable', `The node cannot read some of its keys. ${index.problem}`);
    if (!index.isBuilt) throw stillIndexing();
    return working === undefined || index.working !== working;
  }

  /** Waits until all keys are indexed. If `deadline` passes first, it rejects, so that the request does not miss a key. */
  async whole(deadline: Deadline | undefined): Promise<void> {
    if (!(await this.ready(true, false, deadline)) && deadline !== undefined) throw stillIndexing();
  }

  /** With SHARD, returns for each stored key the spellings of its row in all partitions, the current one first. */
  async spellingsEverywhere(keys: readonly Buffer[], consistency: Consistency): Promise<(readonly Spelled[])[]> {
    const lookup = await this.gather!([], keys, consistency);
    return keys.map((key) => lookup.spellings(this.index.placeOf(key)));
  }

  /** Returns this node's stored keys that any of the key texts may refer to, and all spellings of `keys`. `wait` must resolve when the key index is built. */
  async meant(texts: readonly Buffer[], keys: readonly Buffer[], wait: () => Promise<unknown>): Promise<Buffer[]> {
    for (const key of keys) await this.values.prepare(key);
    // `isPlain` is read only once, because it can wrongly become true while the index of a table with a schema is rebuilt.
    const { isPlain } = this;
    let stored: Buffer[];
    do {
      if (!isPlain) await wait();
      const values = new Set(keys.flatMap((key) => this.values.valueOf(key, false) ?? []));
      for (const text of texts) {
        const { exact, short } = this.values.meanings(text);
        for (const value of [...exact, ...short]) values.add(value);
      }
      stored = [...values].flatMap((value) => this.spellings(value).map(({ key }) => key));
      // Repeat if a rebuild of the index has begun meanwhile. Another request can cause that, and so can a schema that these look-ups have met.
    } while (!isPlain && !this.index.isBuilt);
    const hasSchema = (key: Buffer): boolean => this.values.mayHaveValue(key);
    // The answer may include an unrelated key as an example, for two reasons. First, the asking node treats a plain-text key as a spelling of a row only
    // after it has seen a key with a schema. Second, it may have no key of its own whose encoding new keys could copy.
    const needsSchema = keys.some(hasSchema) && !stored.some(hasSchema);
    const example = this.index.example ?? (needsSchema ? this.values.example : undefined);
    return example !== undefined && (needsSchema || stored.length < texts.length) ? [...stored, example] : stored;
  }

  /** Returns the sort texts that the index would have for keys that other nodes keep. */
  async placesOf(keys: readonly Buffer[]): Promise<string[]> {
    for (const key of keys) await this.values.prepare(key);
    // Decoding a key may change the order of key fields, and with it all sort texts. If so, `learn` rebuilds the index before a request can use the old ones.
    for (const key of keys) this.values.valueOf(key, true);
    this.index.learn([]);
    return keys.map((key) => this.index.placeOf(key));
  }

  /** Returns the sort text of a key, or undefined if the key is plain bytes. Set `learns` if the key is stored on some node. */
  async valueOf(key: Buffer, learns = false): Promise<string | undefined> {
    await this.values.prepare(key);
    return this.values.valueOf(key, learns) ?? undefined;
  }

  /**
   * Quickly guesses the sort text for a key text such as `42`, without trying any schema. It applies if the keys are Connect records with one integer field,
   * such as `{"id":42}`, and returns undefined otherwise. It takes the cached sort text for `1`, and replaces the number.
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

  get #isHere(): boolean {
    return this.gather === undefined && this.index.isBuilt && !this.values.areUnique;
  }

  /**
   * Returns the stored row that a key text refers to. An exact match is returned even if it is deleted. Otherwise, repeating a deletion would delete the
   * next closest row.
   */
  #stored(text: Buffer, lookup: Lookup, view: View): Row | undefined {
    const likely = this.#shortMeaning(text);
    const found = likely === undefined ? undefined : liveAmong([likely], lookup, view);
    if (found !== undefined) return found;
    const { exact, short } = this.values.meanings(text);
    for (const value of exact) {
      const spellings = lookup.spellings(value);
      const [first] = spellings;
      if (first === undefined || !view.has(first.key)) continue;
      if (first.copy.isLive) return { key: first.key, value, spellings };
      // If the table's keys are records with a schema, such as `{"id":42}`, then a stored bare key such as `42` was written by mistake. Skip its tombstone,
      // so that the text `42` still finds the real row.
      const isMistake = short.length > 0 && this.#options.format.names.key !== 'json';
      if (!isMistake) return { key: first.key, value, spellings, isAbsent: true };
    }
    const { values } = this;
    const isBytes =
      view.has(text) &&
      lookup.exactly(text)?.copy.isLive &&
      (values.takesText ? !values.valueOf(text, false) : values.isJsonWithoutValue(text));
    return isBytes ? rowOfBytes(text) : liveAmong(short, lookup, view);
  }

  #rowOfKey(key: Buffer, value: string | undefined, lookup: Lookup, view: View): Row {
    const spellings = value === undefined ? [] : withCopies(lookup.spellings(value), lookup);
    const isNew =
      key[0]! > 1 &&
      !spellings.some((each) => each.copy.isLive && view.has(each.key)) &&
      !lookup.exactly(key)?.copy.isLive;
    const named = isNew ? this.#stored(key, lookup, view) : undefined;
    const wouldHide = named !== undefined && !named.isAbsent && named.value !== value;
    const [first] = spellings;
    const isElsewhere = first?.copy.isLive === true && !first.key.equals(key) && view.has(first.key);
    return { key, value, spellings, isElsewhere, wouldHide };
  }

  async #rowOfText(text: Buffer, { purpose, view }: Search, lookup: Lookup): Promise<Row> {
    const stored = this.#stored(text, lookup, view) ?? (await this.#byDefaults(text, lookup, view));
    const found = stored?.isAbsent ? undefined : stored;
    if (found !== undefined && (purpose === 'read' || found.value === undefined)) return found;
    if (purpose === 'condition') await this.#agree(text, found, view);
    const agreed = this.#options.writes.agreement.spelling;
    if (agreed !== undefined) await this.values.prepare(agreed);
    const like = agreed && this.values.spell(text, agreed, true);
    const home = like && view.grants(like) ? like : undefined;
    if (found !== undefined) {
      const isAstray = this.isAgreed && !home?.equals(found.key);
      return { key: found.key, value: found.value, spellings: withCopies(found.spellings, lookup), isAstray };
    }
    // If the row's value has expired, reuse its key bytes. A tombstone for that value is about to be written, on the condition that these bytes have had no
    // new record. The condition would miss a write under other bytes, and the tombstone could then hide it.
    const isExpired = stored !== undefined && !stored.spellings[0]!.copy.isTombstone;
    let key = home ?? (isExpired ? stored.key : await this.#newKey(text, view, stored));
    if (key === undefined) return { ...rowOfBytes(text), isRefused: true };
    let value = await this.valueOf(key);
    if (stored !== undefined && value !== stored.value) ({ key, value } = stored);
    const spellings = value === undefined ? [] : withCopies(lookup.spellings(value), lookup);
    const [first] = spellings;
    // Spelling the new key with its schema may lead to an existing row that the text alone did not find.
    if (first?.copy.isLive && view.has(first.key)) return { key: first.key, value, spellings };
    return { key, value, spellings, isAbsent: value !== undefined };
  }

  /**
   * Chooses the key bytes for a row that has no value. If the text cannot be encoded as a new key, a deleted row reuses its
   * former bytes, so it stays writable.
   */
  async #newKey(text: Buffer, view: View, deleted: Row | undefined): Promise<Buffer | undefined> {
    if (deleted === undefined) return this.#newKeys.spell(text, view);
    return (await this.#newKeys.spell(text, view).catch(() => undefined)) ?? deleted.key;
  }

  async #agree(text: Buffer, found: Row | undefined, view: View): Promise<void> {
    const { agreement, admission } = this.#options.writes;
    if (agreement.spelling !== undefined) return;
    const own = found?.key ?? (await this.#newKeys.spell(text, view));
    // Do not propose a spelling for a write that will be refused, because the agreed spelling binds all nodes.
    if (own === undefined || !view.grants(own)) return;
    const example = this.#newKeys.example(view) ?? own;
    if (!this.values.mayHaveValue(example) || (await this.valueOf(example)) === undefined) return;
    admission.begin();
    await agreement.agreeOnSpelling(example);
  }

  /** Finds the row by encoding the text, because the latest schema may have defaults for fields that the text leaves out. */
  async #byDefaults(text: Buffer, lookup: Lookup, view: View): Promise<Row | undefined> {
    const key = await this.#newKeys.encoded(text);
    const value = Buffer.isBuffer(key) ? await this.valueOf(key) : undefined;
    return value === undefined ? undefined : liveAmong([value], lookup, view);
  }

  /** Finds rows before the node has caught up. It can only look for the encoded bytes then, and cannot rule out other spellings. */
  async #findEarly(keys: readonly Key[], { purpose, view }: Search): Promise<readonly Row[]> {
    const encoded = await this.#encoded(keys);
    const isUsable = async (key: Buffer | BitacoraError): Promise<boolean> =>
      Buffer.isBuffer(key) &&
      view.has(key) &&
      (purpose === 'put' || (purpose === 'read' && (await this.#options.read(key, local)).found !== undefined));
    const areUsable = await Promise.all(encoded.map(isUsable));
    if (areUsable.includes(false)) throw notCaughtUp('It does not know all keys yet.');
    return encoded.map((key) => rowOfBytes(key as Buffer));
  }

  #encoded(keys: readonly Key[]): Promise<(Buffer | BitacoraError)[]> {
    return Promise.all(keys.map((key) => (Buffer.isBuffer(key) ? key : this.#newKeys.encoded(key.text))));
  }
}

function stillIndexing(): BitacoraError {
  return new BitacoraError('not_caught_up', 'The node is indexing its keys. Try again later, or ask another node.');
}

function liveAmong(values: readonly string[], lookup: Lookup, view: View): Row | undefined {
  for (const value of values) {
    const spellings = lookup.spellings(value);
    const [first] = spellings;
    if (first?.copy.isLive && view.has(first.key)) return { key: first.key, value, spellings };
  }
  return undefined;
}

/** Sets `hidesValue` on each tombstone that hides a value in another partition. Only writes need that flag. */
function withCopies(spellings: readonly Spelled[], lookup: Lookup): readonly Spelled[] {
  return spellings.map((each) => (each.copy.isTombstone ? (lookup.exactly(each.key) ?? each) : each));
}
