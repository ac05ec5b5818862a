import { attempt } from '../../formats/codec.ts';
import { refuseCompressedKey } from '../../formats/glue.ts';
import type { KeyValues } from '../../formats/key-values.ts';
import { integerText } from '../../formats/sort-text.ts';
import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import type { Copy } from '../../store/copies.ts';
import { endMsOf, hasExpired } from '../../store/expiry.ts';
import { type Consistency, type Deadline, local, waitMsOf } from '../consistency.ts';
import { KeyIndex } from '../index/key-index.ts';
import { type Spelled, spelledOf } from '../index/spelled.ts';
import type { Reading, RowText } from '../peers.ts';
import { clocksDifferMsMax } from '../protocol/records.ts';
import type { ReadParts } from '../read/consistent-reads.ts';
import { notCaughtUp } from '../read/lookup.ts';
import { errorAsAnswer } from '../slices.ts';
import { View } from '../view.ts';
import type { Writes } from '../write/writes.ts';
import { DepartedKeys } from './departed-keys.ts';
import { NewKeys } from './new-keys.ts';
import { type Key, type Lookup, type Row, rowOfBytes } from './row.ts';

/**
 * The reason for looking up a row. `read` is a read, and `put` is a write without a condition. `change` is a deletion
 * or a new expiry, and `condition` is a conditional write.
 */
export type Purpose = 'read' | 'put' | 'change' | 'condition';

export interface Search {
  readonly purpose: Purpose;
  readonly consistency: Consistency;
  readonly view: View;
}

export interface KeyFinderOptions extends ReadParts {
  /**
   * Whether this process can become the owner of a partition, as conditional writes require. The default is true. If it
   * is false, as in `bitacora load`, the process writes like any other Kafka producer, and puts no conditions on its
   * writes.
   */
  readonly isOwner?: boolean;
  readonly keepsAgedKeys?: boolean | undefined;
  readonly values: KeyValues;
  readonly writes: Writes;
  read(key: Buffer, consistency: Consistency): Reading | Promise<Reading>;
}

/**
 * With SHARD, asks the table's holders for stored keys. `texts` are keys as a client wrote them, such as `42`, and
 * `keys` are encoded bytes. The result has every stored key that one of the texts may mean, and every spelling of each
 * of `keys`.
 */
export type Gather = (
  texts: readonly Buffer[],
  keys: readonly Buffer[],
  consistency: Consistency,
  isRemoved?: IsRemoved,
) => Promise<Lookup>;

/** Tests whether a holder has reported that Kafka has removed a record. Another replica may still have it. */
export type IsRemoved = (copy: Pick<Copy, 'partition' | 'offset'>) => boolean;

const sampledKeys = 16;

/** Finds the row that a key names, with the bytes that the topic has for it. See docs/adr/0025-keys-by-value.md. */
export class KeyFinder implements Lookup {
  readonly index: KeyIndex;
  readonly values: KeyValues;
  /** Asks the holders for stored keys. It is set only with SHARD. */
  gather: Gather | undefined;
  readonly departed: DepartedKeys;
  readonly #options: KeyFinderOptions;
  readonly #newKeys: NewKeys;
  /**
   * A cache for looking up a key such as `{"id":42}` by the text `42`. The key index stores that key as the encoded
   * number, followed by an `ending` that stands for the field name. The ending is the same for all such keys. The cache
   * is valid while two counters are unchanged: `lessons` counts newly seen forms of keys, and `version` counts changes
   * to the order of key fields.
   */
  #short: { readonly lessons: number; readonly version: number; readonly ending: string | undefined } | undefined;

  constructor(options: KeyFinderOptions) {
    this.#options = options;
    this.values = options.values;
    const { key } = options.format.names;
    this.index = new KeyIndex({ ...options, skipsBytes: key === 'auto' });
    this.departed = new DepartedKeys(this, options);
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

  /** Whether a row may have a spelling that the index does not have yet. */
  get lacksKeys(): boolean {
    return this.haveSpellings && !this.isWhole;
  }

  /**
   * The version of the keys' sort order. Each decoded key is turned into an order-preserving string, called its
   * *place*. This number changes whenever keys may get different strings, and the caller must then discard the strings
   * that it has computed.
   */
  get placesVersion(): number {
    return 2 * this.values.version + Number(this.values.hasAny);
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
   * Tells users why the index of decoded keys keeps the node from being ready, or returns undefined if it does not. The
   * first build of the index counts, but a later rebuild counts only if it is stalled. One record can make all nodes
   * rebuild the index, and they would then all be unready at once.
   */
  get whyNotReady(): string | undefined {
    return this.index.wasBuilt && this.index.problem === undefined ? undefined : this.delay;
  }

  /**
   * Starts to build the index of decoded keys. Call this when memory has the whole topic. If each key has only one
   * spelling, look-ups do not need the index, so the build is left to the first request that does, such as a scan in
   * key order.
   */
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

  /**
   * Returns the stored bytes of the key that a client has written as `text`, or undefined if that row has no value. It
   * never waits, so that the library can read synchronously. Throws `not_caught_up` until the index of keys is built.
   */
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
    // While the index is `working`, a key that it has yet to add may be another spelling of this row, so the caller
    // must wait. But if the index is stalled by a `problem`, such as a registry that is down, the spellings known so
    // far have to do.
    const value = this.#isHere && this.index.isSettled ? this.values.valueOf(key, false) : null;
    return value === null ? undefined : this.#rowOfKey(key, value, this, view);
  }

  /**
   * Returns the row of a key that is given as bytes, without waiting. It uses only the spellings that this node has
   * indexed so far.
   */
  rowSoFar(key: Buffer, view: View): Row {
    return this.#rowOfKey(key, this.values.valueOf(key, false) ?? undefined, this, view);
  }

  /**
   * Looks up the row for each of `keys`. Rejects with `parameter_invalid` if a key given as text does not fit the
   * table's key format, and with `schema_unavailable` if a key's schema cannot be fetched. It can also reject with any
   * error of a read, such as `not_caught_up`.
   */
  async find(keys: readonly Key[], search: Search): Promise<readonly Row[]> {
    const { replica, reads, readTimeoutMs, clock } = this.#options;
    const { purpose, consistency, view } = search;
    if (!this.haveSpellings) {
      const encoded = await this.#encoded(keys);
      const isAsGiven = (key: Key, i: number): boolean =>
        Buffer.isBuffer(key) ? !this.values.mayHaveValue(key) : encoded[i] === key.text;
      if (this.values.areUnique || keys.every(isAsGiven)) {
        return encoded.map((key) => rowOfBytes(view.hidesRows ? orThrow(key) : this.#newKeys.orThrow(key)));
      }
    }
    let lookup: Lookup = this;
    if (this.gather !== undefined) {
      const encoded = (await this.#encoded(keys)).filter((key) => Buffer.isBuffer(key));
      const texts = keys.map((key) => (Buffer.isBuffer(key) ? key : key.text));
      lookup = await this.gather(texts, encoded, consistency);
    } else {
      if (consistency.level !== 'local') await reads.reach(consistency);
      const isBytesWrite = purpose !== 'read' && keys.every((key) => Buffer.isBuffer(key));
      // For any write but a plain put, the node must know all spellings of its key, so it must have caught up. Clients
      // that send keys as raw bytes do not expect a `not_caught_up` error, so wait for the node instead of failing at
      // once.
      if (isBytesWrite && purpose !== 'put' && !replica.hasCaughtUp) {
        await withDeadline(replica.caughtUp, readTimeoutMs, clock);
      }
      if (!replica.hasCaughtUp) return this.#findEarly(keys, search);
      if (purpose === 'read' && consistency.level !== 'local') await this.whole(consistency.deadline);
      else await this.ready(purpose !== 'read', isBytesWrite, consistency.deadline);
    }
    const [rows, version]: [Row[], number] = [[], this.placesVersion];
    for (const key of keys) {
      if (Buffer.isBuffer(key)) rows.push(this.#rowOfKey(key, await this.valueOf(key), lookup, view));
      else rows.push(await this.#rowOfText(key.text, search, lookup));
    }
    // With SHARD (`gather` is set), repeat the search if `placesVersion` has changed during the awaits above. The keys
    // from the holders were filed under strings made from their decoded values. A new version means that keys now get
    // different strings, so the look-ups may have missed a row.
    return this.gather !== undefined && version !== this.placesVersion ? this.find(keys, search) : rows;
  }

  /**
   * Says which decoded keys a client's `text` may refer to, even if no such row exists yet. For example, `42` may mean
   * the number, the string `"42"`, or `{"id":42}`. `meaningsOf` lists them.
   */
  rowText(text: Buffer, view: View, lookup: Lookup = this): RowText {
    const value = this.#stored(text, this.#withoutAged(lookup), view)?.value;
    const at = value === undefined ? -1 : this.values.meanings(text).exact.indexOf(value);
    return { text, exactCount: at < 0 ? undefined : at + 1 };
  }

  /** Returns the key of the row that a watch of `text` follows, if that row has a value. */
  watchedKey(text: Buffer, view: View, lookup: Lookup = this): Buffer | undefined {
    const row = this.#stored(text, this.#withoutAged(lookup), view);
    return row?.isAbsent ? undefined : row?.key;
  }

  /**
   * Leaves out the rows that have aged. A watcher is told when a row ages, but not when it leaves memory, so it must
   * turn to the next meaning of its text at once. With `keepsAgedKeys` the row stays, and the text keeps its meaning.
   */
  #withoutAged(lookup: Lookup): Lookup {
    const { store, keepsAgedKeys, clock } = this.#options;
    if (store.maxAgeMs === undefined || keepsAgedKeys) return lookup;
    // A value is also gone by its own expiry or by `keepWhere`, so test its age. A holder's clock may be ahead.
    const aheadMs = this.gather === undefined ? 0 : clocksDifferMsMax;
    const hasAged = ({ copy: { isLive, isTombstone, isLeftOut, timestampMs } }: Spelled): boolean =>
      !isLive &&
      (!isTombstone || isLeftOut === true) &&
      hasExpired(endMsOf({ timestampMs, expiresAtMs: undefined }, store.maxAgeMs), clock.nowMs() + aheadMs);
    const spellings = (value: string): readonly Spelled[] => {
      const all = lookup.spellings(value);
      return all[0] !== undefined && hasAged(all[0]) ? [] : all;
    };
    return { spellings, exactly: (key) => lookup.exactly(key) };
  }

  /**
   * Waits until the index of decoded keys is built. Keys that arrive after the build are indexed only once their schema
   * has been fetched.
   * - With `isWhole`, it waits for these later keys too, and returns false if that wait times out. Otherwise it returns
   *   true.
   * - With `givesUp`, it rejects as soon as fetching a schema fails, instead of waiting for retries until the timeout.
   *
   * Rejects with `schema_unavailable` if a schema still cannot be fetched, and with `not_caught_up` if the index is not
   * built in time.
   */
  async ready(isWhole: boolean, givesUp = false, deadline?: Deadline): Promise<boolean> {
    const { replica, readTimeoutMs, clock } = this.#options;
    const { index } = this;
    if (!replica.hasCaughtUp) throw notCaughtUp('It does not know all keys yet.');
    index.build();
    if (index.isBuilt && !isWhole) return true;
    const working = givesUp ? index.trying : index.working;
    if (working !== undefined) await withDeadline(working, waitMsOf(deadline, readTimeoutMs), clock);
    if (index.problem !== undefined) {
      throw new BitacoraError('schema_unavailable', `The node cannot read some of its keys. ${index.problem}`);
    }
    if (!index.isBuilt) throw stillIndexing();
    return working === undefined || index.working !== working;
  }

  /**
   * Waits until all keys are indexed. If `deadline` passes first, it rejects, so that the request does not miss a key.
   */
  async whole(deadline: Deadline | undefined): Promise<void> {
    if (!(await this.ready(true, false, deadline)) && deadline !== undefined) throw stillIndexing();
  }

  /**
   * Makes the nodes agree on a spelling for new keys, unless they have one. `key` is the key of a conditional write.
   */
  async agree(key: Key, view: View): Promise<void> {
    const { agreement, admission } = this.#options.writes;
    if (agreement.spelling !== undefined) return;
    const own = Buffer.isBuffer(key) ? key : await this.#newKeys.spell(key.text, view);
    // Stop if the client may not write `own`, the bytes of the key in its request. The lines below make all nodes agree
    // for good on how to encode new keys, which conditional writes need. A write that will be refused for lack of
    // rights must not decide that.
    if (own === undefined || !view.grants(own)) return;
    const example = this.#newKeys.example(view) ?? own;
    if (!this.values.mayHaveValue(example) || (await this.valueOf(example)) === undefined) return;
    admission.begin();
    await agreement.agreeOnSpelling(example);
  }

  /** With SHARD, returns for each stored key the spellings of its row in all partitions, the current one first. */
  async spellingsEverywhere(
    keys: readonly Buffer[],
    consistency: Consistency,
    isRemoved?: IsRemoved,
  ): Promise<(readonly Spelled[])[]> {
    const lookup = await this.gather!([], keys, consistency, isRemoved);
    return keys.map((key) => lookup.spellings(this.index.placeOf(key)));
  }

  /**
   * Finds stored keys for a node that asks this holder. `texts` are keys as a client wrote them, such as `42`, and
   * `keys` are encoded bytes. Returns every stored key that one of the texts may mean, and every spelling of each of
   * `keys`. The caller supplies `wait`, a function that waits until the index of decoded keys is built.
   */
  async meant(texts: readonly Buffer[], keys: readonly Buffer[], wait: () => Promise<unknown>): Promise<Buffer[]> {
    for (const key of keys) await this.values.prepare(key);
    // `isPlain` says that no key has a schema, so that there is no need to wait for the index of decoded keys. Read the
    // getter only once, before the loop. A rebuild of that index may begin during a wait and make the node forget which
    // key schemas it has seen. The getter could then wrongly return true.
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
      // Repeat if a rebuild of the index has begun meanwhile, because the results may be incomplete. Another request
      // can start a rebuild. So can the look-ups above, if they find that a key schema which was missing has turned up.
    } while (!isPlain && !this.index.isBuilt);
    const hasSchema = (key: Buffer): boolean => this.values.mayHaveValue(key);
    // The asking node learns from this reply how the table's keys are encoded. So add an unrelated key as a sample in
    // two cases:
    // - A requested key has a schema, but no found key has. The asker treats plain-text keys as spellings only after it
    //   has seen a stored key with a schema.
    // - Fewer keys were found than `texts` names. The asker may have to create the others, and may store no key whose
    //   encoding it could copy.
    const needsSchema = keys.some(hasSchema) && !stored.some(hasSchema);
    const example = this.index.example ?? (needsSchema ? this.values.example : undefined);
    return example !== undefined && (needsSchema || stored.length < texts.length) ? [...stored, example] : stored;
  }

  /** Returns the strings by which this node's index would order the given keys, which are stored at other nodes. */
  async placesOf(keys: readonly Buffer[]): Promise<string[]> {
    for (const key of keys) await this.values.prepare(key);
    // First let the node learn the order of fields in each of these keys. Keys are sorted field by field, so an order
    // not seen before can change the sort strings of all keys. `index.learn` below then restarts the key index, so that
    // no request uses outdated strings.
    for (const key of keys) this.values.valueOf(key, true);
    this.index.learn([]);
    return keys.map((key) => this.index.placeOf(key));
  }

  /**
   * Decodes a key to an order-preserving string that is the same for all its spellings. Returns undefined if the key
   * cannot be decoded. With `learns`, the node remembers the key's encoding and field order as one that the table uses.
   * So set it only for keys that some node stores, not for a client's input.
   */
  async valueOf(key: Buffer, learns = false): Promise<string | undefined> {
    await this.values.prepare(key);
    return this.values.valueOf(key, learns) ?? undefined;
  }

  /**
   * A fast path for tables whose keys are Connect records with one integer field. It guesses that a client's text such
   * as `42` means `{"id":42}`, without trying any schema, and returns that key's string in the key index. Returns
   * undefined for other tables and texts.
   *
   * That string is the encoded number, followed by a suffix for the field name. The suffix is cached from the general
   * conversion of the text `1`.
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
   * Returns the stored row that best matches a client's key text. A text can match several rows: `42` matches the key
   * `42` exactly, and `{"id":42}` as a short form. An exact match wins even if it is deleted, so that repeating a
   * deletion does not delete the next best match.
   */
  #stored(text: Buffer, lookup: Lookup, view: View): Row | undefined {
    const likely = this.#shortMeaning(text);
    const found = likely === undefined ? undefined : liveAmong([likely], lookup, view);
    if (found !== undefined) return found;
    const { exact, short } = this.values.meanings(text);
    for (const value of exact) {
      const spellings = lookup.spellings(value);
      const [first] = spellings;
      if (first === undefined || !view.hasKey(first.key)) continue;
      if (first.copy.isLive) return { key: first.key, value, spellings };
      // The exact match is deleted, which normally ends the search. But if the table's keys are records with a schema,
      // such as `{"id":42}`, then a bare key such as `42` was written by mistake. Skip its tombstone, so that the text
      // `42` still finds the real row.
      const isMistake = short.length > 0 && this.#options.format.names.key !== 'json';
      if (!isMistake) return { key: first.key, value, spellings, isAbsent: true };
    }
    const { values } = this;
    const isBytes =
      view.hasKey(text) &&
      lookup.exactly(text)?.copy.isLive &&
      (values.takesText ? !values.valueOf(text, false) : values.isJsonWithoutValue(text));
    return isBytes ? rowOfBytes(text) : liveAmong(short, lookup, view);
  }

  #rowOfKey(key: Buffer, value: string | undefined, lookup: Lookup, view: View): Row {
    const spellings = value === undefined ? [] : withCopies(lookup.spellings(value), lookup);
    const isNew =
      key.length > 0 &&
      !this.values.beginsFramed(key) &&
      !spellings.some((each) => each.copy.isLive && view.hasKey(each.key)) &&
      !lookup.exactly(key)?.copy.isLive;
    const named = isNew ? this.#stored(key, lookup, view) : undefined;
    const wouldHide = named !== undefined && !named.isAbsent && named.value !== value;
    const [first] = spellings;
    const isElsewhere = first?.copy.isLive === true && !first.key.equals(key) && view.hasKey(first.key);
    return { key, value, spellings, isElsewhere, wouldHide };
  }

  async #rowOfText(text: Buffer, { purpose, view }: Search, lookup: Lookup): Promise<Row> {
    const stored = this.#stored(text, lookup, view) ?? (await this.#byDefaults(text, lookup, view));
    const found = stored?.isAbsent ? undefined : stored;
    if (found !== undefined && (purpose === 'read' || found.value === undefined)) return found;
    if (purpose === 'condition') await this.agree(found?.key ?? { text }, view);
    const agreed = this.#options.writes.agreement.spelling;
    if (agreed !== undefined) await this.values.prepare(agreed);
    const like = agreed && this.values.spell(text, agreed, true);
    const home = like && view.grants(like) ? like : undefined;
    if (found !== undefined) {
      const isAstray = this.isAgreed && !home?.equals(found.key);
      return { key: found.key, value: found.value, spellings: withCopies(found.spellings, lookup), isAstray };
    }
    // At this point the row has no live value. So if it is stored and is not a tombstone, its value has expired, and
    // the write should reuse its key bytes. A node is about to write a tombstone for the expired value, unless those
    // bytes get a newer record first. A value under other bytes would not stop that tombstone, and would be hidden by
    // it.
    const isExpired = stored !== undefined && !stored.spellings[0]!.copy.isTombstone;
    let key = home ?? (isExpired ? stored.key : await errorAsAnswer(() => this.#newKey(text, view, stored)));
    // A format that only reads needs a stored key to imitate. Without one, no row can have this key.
    if (purpose === 'read' && hasCode(key, 'read_only')) {
      return { ...rowOfBytes(text), ...(view.hidesRows ? { isRefused: true } : { isAbsent: true }) };
    }
    key = orThrow(key);
    if (key === undefined) return { ...rowOfBytes(text), isRefused: true };
    let value = await this.valueOf(key);
    if (stored !== undefined && value !== stored.value) ({ key, value } = stored);
    const spellings = value === undefined ? [] : withCopies(lookup.spellings(value), lookup);
    const [first] = spellings;
    // Encoding the client's key can reveal an existing row that the earlier look-up missed, because that look-up tried
    // only the schemas of known keys. If that row has a value, use the bytes of its current spelling, which comes first
    // in `spellings`.
    if (first?.copy.isLive && view.hasKey(first.key)) return { key: first.key, value, spellings };
    if (purpose !== 'read' && this.values.isCompressed(key) && !key.equals(text)) {
      key = spellings.find((each) => view.hasKey(each.key))?.key ?? refuseCompressedKey();
    }
    return { key, value, spellings, isAbsent: value !== undefined };
  }

  /**
   * Chooses the key bytes for a row that has no value, by encoding the client's key `text`. Encoding can fail, for
   * example if the key does not fit the present schema. A `deleted` row then reuses its former bytes, so that it stays
   * writable.
   */
  async #newKey(text: Buffer, view: View, deleted: Row | undefined): Promise<Buffer | undefined> {
    if (deleted === undefined) return this.#newKeys.spell(text, view);
    return (await this.#newKeys.spell(text, view).catch(() => undefined)) ?? deleted.key;
  }

  /**
   * Finds a row whose key has fields that the client's `text` leaves out. Encoding the text with the latest schema
   * fills in the defaults of those fields, and the completed key is then looked up.
   */
  async #byDefaults(text: Buffer, lookup: Lookup, view: View): Promise<Row | undefined> {
    const key = await this.#newKeys.encoded(text);
    const value = Buffer.isBuffer(key) ? await this.valueOf(key) : undefined;
    return value === undefined ? undefined : liveAmong([value], lookup, view);
  }

  /**
   * Finds rows before the node has caught up. It can only look for the encoded bytes then, and cannot rule out other
   * spellings.
   */
  async #findEarly(keys: readonly Key[], { purpose, view }: Search): Promise<readonly Row[]> {
    const encoded = await this.#encoded(keys);
    const isUsable = async (key: Buffer | BitacoraError): Promise<boolean> =>
      Buffer.isBuffer(key) &&
      view.hasKey(key) &&
      (purpose === 'put' || (purpose === 'read' && (await this.#options.read(key, local)).found !== undefined));
    const areUsable = await Promise.all(encoded.map(isUsable));
    if (areUsable.includes(false)) throw notCaughtUp('It does not know all keys yet.');
    return (encoded as Buffer[]).map((key) => ({
      ...rowOfBytes(key),
      value: this.values.valueOf(key, false) ?? undefined,
    }));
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
    if (first?.copy.isLive && view.hasKey(first.key)) return { key: first.key, value, spellings };
  }
  return undefined;
}

/** Sets `hidesValue` on each tombstone that hides a value in another partition. Only writes need that flag. */
function withCopies(spellings: readonly Spelled[], lookup: Lookup): readonly Spelled[] {
  return spellings.map((each) => (each.copy.isTombstone ? (lookup.exactly(each.key) ?? each) : each));
}
