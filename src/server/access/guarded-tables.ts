import { type Query, withinPrefixes } from '../../formats/query/query.ts';
import { allows, type Entry, prefixesOf, type Right } from '../../runtime/access.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type {
  CallOutcome,
  ChangeListener,
  ChangePage,
  Consistency,
  Executed,
  GivenKey,
  HeaderList,
  HolderAnswer,
  HolderQuestion,
  KeyRange,
  Operation,
  OperationKeys,
  OwnerCall,
  QueryResult,
  Reading,
  Readings,
  Rehomed,
  RehomeRequest,
  StoredValue,
  WatchRequest,
  WriteGroup,
  WriteOptions,
  Written,
} from '../../table/table.ts';
import type { ClientTable, ClientTables, Need, Tables } from '../tables.ts';

export interface Client {
  readonly entry: Entry;
  /** Returns the client's current rights, for requests that last. */
  latestEntry(): Entry;
  /** Logs a refusal. */
  audit(right: Right, table: string): void;
}

/** The tables of a node as one client may use them. */
export class GuardedTables implements ClientTables {
  readonly #tables: Tables;
  readonly #client: Client;

  constructor(tables: Tables, client: Client) {
    this.#tables = tables;
    this.#client = client;
  }

  named(name: string | null | undefined, need: Need, mayBeTopic?: boolean): ClientTable {
    const table = new GuardedTable(this.#tables.named(name, need, mayBeTopic), this.#client);
    if (need !== 'login' && need !== 'nothing') table.check(need);
    return table;
  }
}

const noBytes = Buffer.alloc(0);

/** Refuses with `access_denied` what the entry does not allow. For one request: it notes one refusal, however many keys it refuses. */
class GuardedTable implements ClientTable {
  readonly #table: ClientTable;
  readonly #client: Client;
  #entry: Entry;
  #hasRefused = false;

  constructor(table: ClientTable, client: Client) {
    this.#table = table;
    this.#client = client;
    this.#entry = client.entry;
  }

  get name() {
    return this.#table.name;
  }

  get topic() {
    return this.#table.topic;
  }

  get format() {
    return this.#table.format;
  }

  /** It only finds bytes. Their use is checked. */
  get keys() {
    return this.#table.keys;
  }

  likenessOf(key: GivenKey) {
    return this.#table.likenessOf(key);
  }

  get shard() {
    return this.#table.shard;
  }

  get areHomesKept() {
    return this.#table.areHomesKept;
  }

  get hasOwners() {
    return this.#table.hasOwners;
  }

  homeOf(key: Buffer) {
    return this.#table.homeOf(key);
  }

  count() {
    return allows(this.#entry, 'read', this.name, noBytes) ? this.#table.count() : undefined;
  }

  randomKey() {
    return allows(this.#entry, 'read', this.name, noBytes) ? this.#table.randomKey() : undefined;
  }

  /** Clients see it only beside `count`. */
  get expiring() {
    return this.#table.expiring;
  }

  get staleMs() {
    return this.#table.staleMs;
  }

  read(key: Buffer, consistency?: Consistency): Reading | Promise<Reading> {
    this.check('read', key);
    return this.#table.read(key, consistency);
  }

  async headersOf(key: Buffer, found: StoredValue): Promise<HeaderList | undefined> {
    this.check('read', key);
    return this.#table.headersOf(key, found);
  }

  view(key: Buffer) {
    this.check('read', key);
    return this.#table.view(key);
  }

  peek(key: Buffer) {
    this.check('read', key);
    return this.#table.peek(key);
  }

  async hold(question: HolderQuestion): Promise<HolderAnswer> {
    for (const key of question.keys) this.check('read', key);
    if (question.meant !== undefined || question.query !== undefined) this.check('read', noBytes);
    if (question.range !== undefined) this.check('read', question.range.prefix ?? noBytes);
    return this.#table.hold(question);
  }

  async readMany(keys: readonly Buffer[], consistency: Consistency, valueBytesMax: number): Promise<Readings> {
    const refusals = keys.map((key) => this.#refusalOf('read', key));
    const allowed = keys.filter((_, i) => refusals[i] === undefined);
    const found = (await this.#table.readMany(allowed, consistency, valueBytesMax)).values();
    return refusals.map((refusal) => refusal ?? found.next().value!);
  }

  async scan(consistency: Consistency, asRows?: boolean) {
    const scan = await this.#table.scan(consistency, asRows);
    const checked = (range: KeyRange): KeyRange => {
      this.check('read', range.prefix ?? noBytes);
      return range;
    };
    return {
      get positions() {
        return scan.positions;
      },
      fetch: (range: KeyRange) => scan.fetch(checked(range)),
      page: (range: KeyRange) => scan.page(checked(range)),
      pages: (range: KeyRange) => scan.pages(checked(range)),
    };
  }

  /** Covers only the keys that the client may read. */
  async query(query: Query, consistency: Consistency): Promise<QueryResult> {
    const allowed = prefixesOf(this.#entry, 'read', this.#table.name).map((prefix) => Buffer.from(prefix, 'latin1'));
    const within = withinPrefixes(query, allowed);
    if (within.prefixes.length === 0) this.check('read', query.prefixes[0] ?? noBytes);
    return this.#table.query(within, consistency);
  }

  /** Checks the rights before and after the wait, so that a client gets nothing after it has lost them. */
  async watch(request: WatchRequest): Promise<ChangePage> {
    const { keys } = request;
    const check = (): void => {
      this.#entry = this.#client.latestEntry();
      this.check('read', 'key' in keys ? keys.key : keys.prefix);
    };
    check();
    const page = await this.#table.watch(request);
    check();
    return page;
  }

  listen(prefix: Buffer, listener: ChangeListener): () => void {
    this.check('read', prefix);
    const stop = this.#table.listen(prefix, {
      changed: (key, record) => {
        this.#entry = this.#client.latestEntry();
        if (this.#refusalOf('read', prefix) === undefined) return listener.changed(key, record);
        stop();
        listener.refused?.();
      },
      cleared: () => listener.cleared(),
      refused: () => listener.refused?.(),
    });
    return stop;
  }

  async put(key: Buffer, value: Buffer, options: WriteOptions): Promise<Written> {
    this.check('write', key);
    return this.#table.put(key, value, options);
  }

  async delete(key: Buffer, options: WriteOptions): Promise<Written> {
    this.check('write', key);
    return this.#table.delete(key, options);
  }

  /** The response has no part of the value, so the right to write is enough. */
  async expireAt(key: Buffer, expiresAtMs: number | undefined, options: WriteOptions): Promise<Written> {
    this.check('write', key);
    return this.#table.expireAt(key, expiresAtMs, options);
  }

  async writeTogether(group: WriteGroup, options: Pick<WriteOptions, 'wait'>): Promise<readonly Written[]> {
    for (const { key } of group) this.check('write', key);
    return this.#table.writeTogether(group, options);
  }

  async execute<Args, Result>(
    operation: Operation<Args, Result>,
    args: Args,
    options: Pick<WriteOptions, 'wait'>,
  ): Promise<Executed<Result>> {
    this.#checkKeys(operation.keys(args));
    return this.#table.execute(operation, args, options);
  }

  writeAsOwner(request: OwnerCall): Promise<readonly CallOutcome[]> {
    return this.#table.writeAsOwner(request, (keys) => this.#checkKeys(keys));
  }

  async rehome(request: RehomeRequest): Promise<Rehomed> {
    this.check('admin', noBytes);
    return this.#table.rehome(request);
  }

  #checkKeys({ reads, writes }: OperationKeys): void {
    for (const key of reads) this.check('read', key);
    for (const key of writes) this.check('write', key);
  }

  /** Throws `access_denied` unless the client has the right to all keys that begin with `keys`; without `keys`, to any key. */
  check(right: Right, keys?: Buffer): void {
    const refusal = this.#refusalOf(right, keys);
    if (refusal !== undefined) throw refusal;
  }

  #refusalOf(right: Right, keys: Buffer | undefined): BitacoraError | undefined {
    const { name } = this.#table;
    const prefixes = prefixesOf(this.#entry, right, name);
    if (keys === undefined ? prefixes.length > 0 : allows(this.#entry, right, name, keys)) return undefined;
    if (!this.#hasRefused) this.#client.audit(right, name);
    this.#hasRefused = true;
    const shown = prefixes.map((prefix) => JSON.stringify(Buffer.from(prefix, 'latin1').toString())).join(' or ');
    const what = shown === '' ? 'nothing' : `only keys that begin with ${shown}`;
    const detail = `In table "${name}", "${this.#entry.name}" may ${right} ${what}.`;
    return new BitacoraError('access_denied', detail);
  }
}
