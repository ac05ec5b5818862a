import { withoutOverlap } from '../../formats/query/query.ts';
import { allows, type Entry, prefixesOf, type Right } from '../../runtime/access.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Scope } from '../keys/scope.ts';

/** Who sends a request, where there is an access file. */
export interface Client {
  readonly entry: Entry;
  /** It is another node, which is believed when it names the authors of the writes that it forwards. */
  readonly isNode?: boolean;
  /** Returns the client's current rights, for requests that last. */
  latestEntry(): Entry;
  /** Logs a refusal. */
  audit(right: Right, table: string): void;
}

export type RightsSummary = { readonly name: string } & Partial<Record<Right, readonly string[]>>;

const everyKey = Buffer.alloc(0);

/** What one client may do with one table, for one request: it logs one refusal, however many keys it refuses. */
export class Rights {
  readonly #table: string;
  readonly #client: Client;
  /** In a table of records, prefixes say nothing about the keys of rows: see records.ts. */
  readonly #hasRecords: boolean;
  #entry: Entry;
  #hasRefused = false;

  constructor(table: string, client: Client, hasRecords = false) {
    this.#table = table;
    this.#hasRecords = hasRecords;
    this.#client = client;
    this.#entry = client.entry;
  }

  /** Takes the rights that the client has now. */
  renew(): void {
    this.#entry = this.#client.latestEntry();
  }

  /**
   * Returns a function that tells whether the client now has the right to other keys than at this call. It does not renew these rights,
   * because a live result goes on using them for other clients.
   */
  watch(right: Right): () => boolean {
    const listed = (entry: Entry): string => JSON.stringify(prefixesOf(entry, right, this.#table).toSorted());
    const prefixes = listed(this.#entry);
    let checked = this.#entry;
    return () => {
      const latest = this.#client.latestEntry();
      if (latest !== checked && listed(latest) !== prefixes) return true;
      checked = latest;
      return false;
    };
  }

  /** Whether the client has the right to all keys that begin with `keys`. Logs nothing. */
  allow(right: Right, keys: Buffer = everyKey): boolean {
    return allows(this.#entry, right, this.#table, this.#hasRecords ? everyKey : keys);
  }

  /** Throws `access_denied` unless the client has the right to all keys that begin with `keys`. */
  check(right: Right, keys: Buffer = everyKey): void {
    if (!this.allow(right, keys)) throw this.refusal(right);
  }

  /** Throws `access_denied` unless the client has one of the rights to some key. */
  checkAny(right: Right, other: Right): void {
    const has = (each: Right): boolean => prefixesOf(this.#entry, each, this.#table).length > 0;
    if (!has(right) && !has(other)) throw this.refusal(right);
  }

  checkKeys({ reads, writes }: { readonly reads: readonly Buffer[]; readonly writes: readonly Buffer[] }): void {
    for (const key of reads) this.check('read', key);
    for (const key of writes) this.check('write', key);
  }

  prefixes(right: Right): Buffer[] {
    return prefixesOf(this.#entry, right, this.#table).map((prefix) => Buffer.from(prefix, 'latin1'));
  }

  /** The rows that exist for a request with this right. A writer also knows of those that it may only read. undefined: all. */
  scope(right: Exclude<Right, 'admin'>): Scope | undefined {
    if (this.allow(right)) return undefined;
    const prefixes = this.prefixes(right);
    return { prefixes, seen: right === 'write' ? [...prefixes, ...this.prefixes('read')] : prefixes };
  }

  /** The prefixes of the rows that the status pages may tell of. undefined: all, also for monitoring, whose token has no rights. */
  get shown(): readonly Buffer[] | undefined {
    const isForAll = this.#entry.grants.length === 0 || this.allow('read') || this.allow('write');
    return isForAll ? undefined : [...this.prefixes('read'), ...this.prefixes('write')];
  }

  /** The client's name and, for each right that it has here, its prefixes, percent-encoded. `admin` includes the other rights. */
  get summary(): RightsSummary {
    const rights = new Set<Right>(['read', 'write', ...this.#entry.grants.map(({ right }) => right)]);
    const encoded = (prefix: Buffer): string =>
      prefix
        .toString('latin1')
        .replace(/[^\w.~-]/g, (byte) => `%${Buffer.from(byte, 'latin1').toString('hex').toUpperCase()}`);
    const held = [...rights].map((right) => [right, withoutOverlap(this.prefixes(right)).map(encoded)] as const);
    return { name: this.#entry.name, ...Object.fromEntries(held.filter(([, prefixes]) => prefixes.length > 0)) };
  }

  /** It names no key, so it is the same for all that the client lacks the right to. */
  refusal(right: Right): BitacoraError {
    if (!this.#hasRefused) this.#client.audit(right, this.#table);
    this.#hasRefused = true;
    const shown = this.prefixes(right).map((prefix) => JSON.stringify(prefix.toString()));
    const what = shown.length === 0 ? 'nothing' : `only keys that begin with ${shown.join(' or ')}`;
    const cure = this.#hasRecords && shown.length > 0 && right === 'read' ? ' A query finds those records.' : '';
    return new BitacoraError(
      'access_denied',
      `In table "${this.#table}", "${this.#entry.name}" may ${right === 'history' ? 'see the history of' : right} ${what}.${cure}`,
    );
  }
}
