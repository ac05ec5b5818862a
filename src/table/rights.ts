import { embedsSchemas } from '../formats/formats.ts';
import type { NamedView } from '../query/named-view.ts';
import { type Entry, prefixesOf, type Right } from '../runtime/access.ts';
import { BitacoraError, orThrow } from '../runtime/errors.ts';
import { rightsIn } from '../runtime/grant-index.ts';
import type { Place } from '../runtime/user-limits.ts';
import type { LogSource } from './log/source.ts';
import type { RowTerms } from './protocol/operation.ts';
import type { Table } from './table.ts';
import { View, withoutOverlap } from './view.ts';

/** The sender of a request, on a node that has an access file. */
export interface Client {
  readonly entry: Entry;
  /** The client's IP address. */
  readonly address?: string | undefined;
  /** Whether the client is another node. A node is trusted to name the authors of the writes that it forwards. */
  readonly isNode?: boolean;
  /** Returns the client's current rights, for long-running requests. */
  latestEntry(): Entry;
  /**
   * Registers `onEnd`, which is called when the token expires or is no longer trusted. Returns a function that
   * unregisters it. Only a client with a JWT has this member.
   */
  readonly whenLoginEnds?: ((onEnd: (error: BitacoraError) => void) => () => void) | undefined;
  /** Returns the error of `whenLoginEnds` if the login has ended by now. That callback may be a second late. */
  readonly loginError?: (() => BitacoraError | undefined) | undefined;
  /**
   * Counts a request against one of the user's concurrency limits, until the returned function is called. Throws
   * `too_many_requests` at the limit.
   */
  hold?(place: Place): (() => void) | undefined;
  /** Logs a refusal. */
  audit(right: Right, table: string, reason?: string): void;
}

export type RightsSummary = { readonly name: string } & Partial<Record<Right, readonly string[]>>;

const everyKey = Buffer.alloc(0);
/**
 * Caches the views of each table, by entry of the access file and by right. An entry never changes, so its views stay
 * valid.
 */
const views = new WeakMap<Table, WeakMap<Entry, Partial<Record<Right, View>>>>();
/**
 * Caches what each client sees of each named view, given the client's rights and the claims of its JWT. The inner map's
 * key is the client's `Entry`, the object that holds its rights. On a node without an access file there is no such
 * object, so the constant `everyKey` serves as the key.
 */
const boundViews: Record<'read' | 'history', WeakMap<NamedView, WeakMap<object, View | BitacoraError | undefined>>> = {
  read: new WeakMap(),
  history: new WeakMap(),
};

/**
 * Checks what one client may do with one table during one request. It logs at most one refusal, however many keys it
 * refuses.
 */
export class Rights {
  readonly table: Table;
  /** The client, or undefined if there is no access file and so everybody has all rights. */
  readonly client: Client | undefined;
  /**
   * The named view that the request addresses instead of the table, if any. Rights are then checked under the view's
   * name, and callers must get its rows through `readable`.
   */
  readonly named: NamedView | undefined;
  #entry: Entry | undefined;
  #hasRefused: boolean;

  /** With `isQuiet`, no refusal is logged. */
  constructor(table: Table, client: Client | undefined, isQuiet = false, named?: NamedView) {
    this.named = named;
    this.table = table;
    this.client = client;
    this.#entry = client?.entry;
    this.#hasRefused = isQuiet;
  }

  /**
   * Returns the name to put into the author header of the client's records, or undefined if they get no such header.
   */
  get author(): string | undefined {
    return this.table.recordsAuthors && !this.client?.isNode ? this.#entry?.name : undefined;
  }

  /** The prefixes by which an owner judges a row's other spellings. They are undefined if none limit the client. */
  get rowRights(): RowTerms | undefined {
    const readable = this.view('read').granted;
    const writable = this.view('write').granted;
    return readable === undefined && writable === undefined ? undefined : { readable, writable };
  }

  /**
   * The `rowRights` of a client that must not bring a new schema, because that would fill the rows of other clients.
   * They are undefined if the client may write all keys, or if no value's schema fills other rows.
   */
  get schemaTerms(): RowTerms | undefined {
    const { versions, names } = this.table.format;
    return versions?.fills && embedsSchemas(names.value) && !this.allow('write') ? this.rowRights : undefined;
  }

  /** Reloads the client's rights, which may have changed. */
  renew(): this {
    this.#entry = this.client?.latestEntry();
    return this;
  }

  /** Returns the name of the table or the view, as the access file has it. */
  get name(): string {
    return this.named?.name ?? this.table.name;
  }

  /**
   * Returns the rows of the table that exist for the client when it uses this right. Throws `parameter_invalid` if the
   * request addresses a named view instead of the table. Requests that support named views use the getter `readable`
   * instead.
   */
  view(right: Right): View {
    this.checkIsTable();
    return viewOf(this.table, this.#entry, right);
  }

  /**
   * Returns the records of the table's log that exist for the client, and a function that throws once that has changed.
   * Throws `access_denied` if there are none, and `parameter_invalid` for a named view without `log`.
   */
  get log(): Pick<LogSource, 'view' | 'checkRights'> {
    const { table, client, named } = this;
    this.checkAny('history');
    if (named !== undefined) return this.#logThrough(named);
    if (this.#entry === undefined) return { view: View.all };
    const { name } = this.view('history');
    const checkRights = (): void => {
      if (viewOf(table, client!.latestEntry(), 'history').name === name) return;
      throw new BitacoraError('access_denied', `The rights to "${table.name}" have changed. Send the query again.`);
    };
    return { view: View.ofRecords(this.#prefixes('history')), checkRights };
  }

  #logThrough(named: NamedView): Pick<LogSource, 'view' | 'checkRights'> {
    const { table, client } = this;
    if (!named.settings.log) {
      const detail = `"${named.name}" is a view without the setting "log", so it shows only what is in memory. Use a query, or a table.`;
      throw new BitacoraError('parameter_invalid', detail);
    }
    const view = orThrow(boundViewOf(table, named, this.#entry, 'history')!);
    const checkRights = (): void => {
      const latest = table.views.get(named.name);
      if ((latest && boundViewOf(table, latest, client?.latestEntry(), 'history'))?.name === view.name) return;
      throw viewChanged(named);
    };
    return { view, checkRights };
  }

  /** Whether the client may query any record of the log. It logs no refusal. */
  get mayQueryLog(): boolean {
    const hasLog = this.named === undefined || this.named.settings.log === true;
    return hasLog && (this.#entry === undefined || this.#prefixes('history').length > 0);
  }

  /** The name of the client's user, or undefined without access control. */
  get user(): string | undefined {
    return this.client?.entry.name;
  }

  /** Throws `parameter_invalid` for a named view. */
  checkIsTable(): void {
    if (this.named === undefined) return;
    const detail = `"${this.name}" is a view, which serves only queries, and over HTTP also look-ups and live results. Use a query, or a table.`;
    throw new BitacoraError('parameter_invalid', detail);
  }

  /**
   * Returns a `View` that describes which rows the client may read. Throws `access_denied` if the request addresses a
   * named view that the client may not read.
   */
  get readable(): View {
    if (this.named === undefined) return this.view('read');
    const view = boundViewOf(this.table, this.named, this.#entry);
    if (view instanceof View) return view;
    // Access is denied. `view` is undefined if the client has no right to the named view, and an error if the client's
    // JWT claims do not fit the view's filter. Call `refusal` in both cases, because it also logs the refusal.
    const refusal = this.client && this.refusal('read', view?.detail);
    throw view ?? refusal;
  }

  /** Returns whether the client may read any row. It logs no refusal. */
  get mayRead(): boolean {
    if (this.named === undefined) return !this.view('read').isEmpty;
    return boundViewOf(this.table, this.named, this.#entry) instanceof View;
  }

  /**
   * Returns a function that tells whether the set of rows that the client may read has changed since this call. That
   * function does not update this `Rights` object, because a shared live result may still use the object for other
   * clients.
   */
  watch(): () => boolean {
    const { table, client, named, readable } = this;
    return () => {
      if (named === undefined) return viewOf(table, client?.latestEntry(), 'read').name !== readable.name;
      const latest = table.views.get(named.name);
      return (latest && boundViewOf(table, latest, client?.latestEntry()))?.name !== readable.name;
    };
  }

  /** Whether the client has the right to all keys that begin with `keys`. Logs nothing. */
  allow(right: Right, keys: Buffer = everyKey): boolean {
    return (this.#entry === undefined && this.named === undefined) || this.view(right).grants(keys);
  }

  /** Throws `access_denied` unless the client has the right to all keys that begin with `keys`. */
  check(right: Right, keys: Buffer = everyKey): void {
    if (!this.allow(right, keys)) throw this.refusal(right);
  }

  /** Throws `access_denied` unless the client has one of the rights to some key. */
  checkAny(right: Right, other = right): void {
    if (this.named !== undefined && right === 'read') return void this.readable;
    const has = (each: Right): boolean =>
      (this.named === undefined ? this.allow(each) : this.#entry === undefined) || this.#prefixes(each).length > 0;
    if (!has(right) && !has(other)) throw this.refusal(right);
  }

  /** Throws `access_denied` unless the client may read and write the named view, without being limited to prefixes. */
  checkWholeView(): void {
    for (const right of this.#entry === undefined ? [] : (['write', 'read'] as const)) {
      const prefixes = this.#prefixes(right);
      if (prefixes.some(({ length }) => length === 0)) continue;
      const refusal = this.refusal(right);
      if (refusal.code !== 'access_denied') throw refusal;
      const need = 'A write through a view needs the rights read and write to it, without a prefix.';
      throw new BitacoraError('access_denied', `${refusal.detail} ${need}`);
    }
  }

  checkKeys({ reads, writes }: { readonly reads: readonly Buffer[]; readonly writes: readonly Buffer[] }): void {
    for (const key of reads) this.check('read', key);
    for (const key of writes) this.check('write', key);
  }

  /**
   * Returns the rows about which the status pages may tell this client: those that it may read or write, or all rows
   * for a monitoring client. A monitoring client has the right `status`, or a token that the access file lists without
   * any right. A JWT without rights does not make a monitoring client.
   */
  get shown(): View {
    const { grants = [], login } = this.#entry ?? {};
    if (grants.length === 0 ? login === undefined : rightsIn(grants).includes('status')) return View.all;
    return this.table.kind.viewOf([...this.#prefixes('read'), ...this.#prefixes('write')]);
  }

  /**
   * Returns the client's name and, for each of its rights to this table, the percent-encoded prefixes. `admin` includes
   * the other rights.
   */
  get summary(): RightsSummary | undefined {
    if (this.#entry === undefined) return undefined;
    const rights = new Set<Right>(['read', 'write', ...rightsIn(this.#entry.grants)]);
    const encoded = (prefix: Buffer): string =>
      prefix
        .toString('latin1')
        .replace(/[^\w.~-]/g, (byte) => `%${Buffer.from(byte, 'latin1').toString('hex').toUpperCase()}`);
    const held = [...rights].map((right) => [right, withoutOverlap(this.#prefixes(right)).map(encoded)] as const);
    return { name: this.#entry.name, ...Object.fromEntries(held.filter(([, prefixes]) => prefixes.length > 0)) };
  }

  /**
   * Logs a refusal with `reason`, and returns its error. The error names no key, so it is the same for all keys that
   * the client lacks the right to.
   */
  refusal(right: Right, reason?: string): BitacoraError {
    if (this.client!.entry.login !== undefined && this.#entry!.login === undefined) {
      return new BitacoraError('login_required', 'The token is no longer valid. Log in with a new one.');
    }
    const { name } = this;
    if (!this.#hasRefused) this.client!.audit(right, name, reason);
    this.#hasRefused = true;
    const shown = this.#prefixes(right).map((prefix) => JSON.stringify(prefix.toString()));
    const what = shown.length === 0 ? 'nothing' : `only keys that begin with ${shown.join(' or ')}`;
    const cure =
      right === 'read' && !this.named && this.view(right).isScattered && !this.view(right).isEmpty
        ? ' A query finds those records.'
        : '';
    const detail = `In table "${name}", "${this.#entry!.name}" may ${right === 'history' ? 'see the history of' : right} ${what}.${cure}`;
    const { lack } = this.#entry!;
    return new BitacoraError('access_denied', lack === undefined ? detail : `${detail} ${lack}`);
  }

  #prefixes(right: Right): Buffer[] {
    return prefixesIn(this, this.#entry!, right);
  }
}

export function viewChanged({ name }: NamedView): BitacoraError {
  return new BitacoraError(
    'access_denied',
    `The view "${name}" or the rights to it have changed. Send the query again.`,
  );
}

function prefixesIn({ name }: Pick<Table, 'name'>, entry: Entry, right: Right): Buffer[] {
  return prefixesOf(entry, right, name).map((prefix) => Buffer.from(prefix, 'latin1'));
}

/**
 * Returns what this client sees of a named view, and caches the result. The claims of the client's JWT are substituted
 * into the view's filter. Returns undefined if the client has no right to the view, and an error if a claim that the
 * filter needs is missing or unusable.
 */
function boundViewOf(
  table: Table,
  named: NamedView,
  entry: Entry | undefined,
  right: keyof typeof boundViews = 'read',
): View | BitacoraError | undefined {
  const byEntry = boundViews[right].get(named) ?? boundViews[right].set(named, new WeakMap()).get(named)!;
  if (!byEntry.has(entry ?? everyKey)) {
    const keys = entry === undefined ? View.all : table.kind.viewOf(prefixesIn(named, entry, right));
    const bound = keys.isEmpty ? undefined : named.bind(entry?.login?.claims, table.format.value.types);
    byEntry.set(entry ?? everyKey, bound === undefined || bound instanceof BitacoraError ? bound : keys.through(bound));
  }
  return byEntry.get(entry ?? everyKey);
}

/**
 * Returns the rows that exist for the client when it uses a right, and caches the result. For `write`, these include
 * the rows that the client may only read, because a write uses the view to find the row that its key names. Whether the
 * client may write that row is checked separately, by `View.grants`.
 */
function viewOf(table: Table, entry: Entry | undefined, right: Right): View {
  if (entry === undefined) return View.all;
  const byEntry = views.get(table) ?? views.set(table, new WeakMap()).get(table)!;
  const own = byEntry.get(entry) ?? byEntry.set(entry, {}).get(entry)!;
  own[right] ??= table.kind.viewOf(
    prefixesIn(table, entry, right),
    right === 'write' ? prefixesIn(table, entry, 'read') : [],
  );
  return own[right];
}
