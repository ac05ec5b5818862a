import { hash, randomBytes } from 'node:crypto';
import type { Claims } from './claims.ts';
import type { Clock } from './clock.ts';
import { FatalError } from './errors.ts';
import { WatchedFiles } from './file-watch.ts';
import { grantsNaming } from './grant-index.ts';
import type { Service } from './lifecycle.ts';
import type { Logger } from './logger.ts';
import { getOrAdd } from './maps.ts';
import { type Trouble, trouble } from './troubles.ts';
import { isLimit, type Limits, parseLimits } from './user-limits.ts';
import { conflictsOf, type Guards, noGuards } from './view-guards.ts';

/**
 * A kind of access that a client may have. `admin` includes the other rights, and the actions that only operators may
 * take.
 */
export type Right = 'read' | 'write' | 'history' | 'sql' | 'status' | 'admin';

export interface Grant {
  readonly right: Right;
  /** The table to which the right applies, or undefined for every table. */
  readonly table: string | undefined;
  /** The prefix that keys must have, with one character for each byte. */
  readonly prefix: string;
  /**
   * The claim placeholders of a key prefix such as `user:{sub}:`, in a right for JWTs. `prefix` then holds only the
   * text before the first placeholder, here `user:`. Each item has a claim's name and the text that follows it, here
   * `{ name: 'sub', after: ':' }`.
   */
  readonly claims?: readonly { readonly name: string; readonly after: string }[];
}

/**
 * A client's name and rights, normally from one line of the access file. Several lines may have the same name, so that
 * a token can be replaced without an interruption.
 */
export interface Entry {
  readonly name: string;
  /** Identifies the client: the `hashOf` its token, or the `certificateKey` of its certificate. */
  readonly key: string;
  readonly grants: readonly Grant[];
  readonly limits?: Limits;
  /**
   * The client's verified JWT, if it logged in with one. Such a client has the combined rights of all lines of the
   * access file that match the JWT's claims.
   */
  readonly login?: Login;
  /**
   * A sentence that explains why a JWT has fewer rights than its user may expect. It is appended to the error when
   * access is denied.
   */
  readonly lack?: string | undefined;
}

/**
 * A line of the access file that gives its rights to each JWT that meets the condition. Its `key` is a placeholder that
 * matches no token.
 */
export interface JwtLine extends Entry {
  readonly condition: Condition;
}

/**
 * Selects the JWTs to which a line of the access file applies. The file has it as `jwt:ISSUER/CLAIM` or
 * `jwt:ISSUER/CLAIM=VALUE`.
 */
export interface Condition {
  readonly issuer: string;
  readonly claim: string;
  readonly value: string | undefined;
}

/** Holds the issuer, the claims and the expiry of a JWT whose signature has been verified. */
export interface Login {
  /** The name of the issuer in the configuration file. */
  readonly issuer: string;
  readonly claims: Claims;
  readonly expiresAtMs: number;
}

/** The suffix of the topic through which nodes find each other. Whoever may write to this topic can mislead them. */
export const membersSuffix = '-members';

export const grantForm =
  'RIGHT, RIGHT:TABLE or RIGHT:TABLE/PREFIX, where RIGHT is read, write, history or admin; or sql, sql:TABLE or status';

/**
 * The valid names of clients in the access file. They have no colon, because a colon ends the user name in HTTP's Basic
 * authentication.
 */
const names = /^[\w.@-]{1,64}$/;

/**
 * Returns `sha256:` and the token's hash in hex. A slow hash as for passwords would gain nothing, because nobody can
 * guess 256 random bits. The look-up by hash need not take constant time either: a part of the hash reveals nothing
 * about the token.
 */
export function hashOf(token: string | Buffer): string {
  // Convert a string to a buffer first, because `hash` takes almost twice as long if it gets a JWT as a string.
  return `sha256:${hash('sha256', typeof token === 'string' ? Buffer.from(token) : token)}`;
}

/**
 * Returns the id under which the access list finds a client that logs in with a TLS certificate. `name` is the
 * certificate's common name.
 */
export function certificateKey(name: string): string {
  return `certificate:${name}`;
}

/** Returns a random token. Its prefix lets scanners for leaked secrets find it. */
export function newToken(): string {
  return `bitacora_${randomBytes(32).toString('base64url')}`;
}

/** Returns a line for the access file. Throws a `FatalError` if the name or a right is not valid. */
export function entryLine(name: string, token: string, grants: readonly string[]): string {
  const line = [name, hashOf(token), ...grants].join(' ');
  entryOf(line);
  return `${line}\n`;
}

/**
 * Parses the access file, and returns its lines by `Entry.key`, such as the hash of a token. Throws a `FatalError` that
 * names the first wrong line.
 */
export function parseAccessFile(text: string): ReadonlyMap<string, Entry> {
  const entries = new Map<string, Entry>();
  for (const [index, line] of linesOf(text).entries()) {
    if (/^(#|$)/.test(line)) continue;
    try {
      const entry = entryOf(line, index);
      if (entries.has(entry.key)) throw new FatalError('another line has the same token or certificate');
      entries.set(entry.key, entry);
    } catch (error) {
      throw new FatalError(`line ${index + 1}: ${(error as Error).message}`);
    }
  }
  return entries;
}

/** Splits the file into lines, with single spaces between their words. */
function linesOf(text: string): string[] {
  return text.split(/\r\n?|\n/).map((line) => line.trim().replace(/\s+/g, ' '));
}

function entryOf(line: string, index = 0): Entry | JwtLine {
  if (line.includes('\ufffd')) throw new FatalError('it is not UTF-8: save the file as UTF-8');
  const [name = '', written = '', ...words] = line.trim().split(/\s+/);
  const grants = words.filter((word) => !isLimit(word));
  const common = { name, ...(grants.length < words.length && { limits: parseLimits(words) }) };
  const key = written.toLowerCase();
  if (!names.test(name)) {
    throw new FatalError(`${JSON.stringify(name)} is not a name: use up to 64 letters, digits and . _ - @`);
  }
  if (key.startsWith('jwt:')) {
    return { ...common, key: `jwt:${index}`, condition: conditionOf(written), grants: grants.map(jwtGrantOf) };
  }
  if (key !== 'certificate' && !/^sha256:[0-9a-f]{64}$/.test(key)) {
    // The word may be the token itself, so the error does not show it.
    throw new FatalError(
      `after "${name}", expected sha256: and the 64 digits of the hash, certificate, or jwt:ISSUER/CLAIM`,
    );
  }
  return {
    ...common,
    key: key === 'certificate' ? certificateKey(name) : key,
    grants: grants.map((text) => grantOf(text)),
  };
}

function conditionOf(text: string): Condition {
  const [, issuer, claim, value] = /^jwt:([\w.-]+)\/([^=]+)(?:=(.+))?$/i.exec(text) ?? [];
  // The error does not quote the malformed field of the access file, because a user may have pasted a token there.
  if (issuer === undefined) throw new FatalError('expected jwt:ISSUER/CLAIM or jwt:ISSUER/CLAIM=VALUE');
  return { issuer, claim: decoded(claim!), value: value && decoded(value) };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new FatalError(`${JSON.stringify(text)} is not percent-encoded UTF-8: write a percent sign as %25`);
  }
}

function jwtGrantOf(text: string): Grant {
  return grantOf(text, (written) => {
    const [start, ...rest] = written.split(/\{([^{}]+)\}/) as [string, ...string[]];
    const claims = rest.flatMap((name, i) => (i % 2 === 0 ? [{ name: decoded(name), after: rest[i + 1]! }] : []));
    const fault = (cure: string): FatalError => new FatalError(`${JSON.stringify(text)} is not a right: ${cure}`);
    if (/[{}]/.test(start + rest.join(''))) throw fault('write a claim as {NAME}, and other braces as %7B and %7D');
    if (claims.some(({ after }) => after === '')) {
      throw fault('put a separator after each claim, as in {sub}:, or user 1 would get the keys of user 12');
    }
    return { prefix: bytesOf(start), claims: claims.map(({ name, after }) => ({ name, after: bytesOf(after) })) };
  });
}

function grantOf(
  text: string,
  prefixOf = (written: string): Pick<Grant, 'prefix' | 'claims'> => ({ prefix: bytesOf(written) }),
): Grant {
  if (text.toLowerCase() === 'status') return { right: 'status', table: undefined, prefix: '' };
  const [, right, table, prefix = ''] =
    /^(read|write|history|sql|admin)(?::([\w.-]+|\*)(?:\/(.+))?)?$/i.exec(text) ?? [];
  if (right === undefined || /%(?![0-9a-f]{2})/i.test(prefix)) {
    throw new FatalError(`${JSON.stringify(text)} is not a right: expected ${grantForm}`);
  }
  if (right.toLowerCase() === 'sql' && prefix !== '') {
    throw new FatalError(`${JSON.stringify(text)} is not a right: give the prefix to "read", which limits SQL too`);
  }
  return { right: right.toLowerCase() as Right, table: table === '*' ? undefined : table, ...prefixOf(prefix) };
}

/** Decodes percent-encoding as in a URL, and returns one character for each byte. */
function bytesOf(text: string): string {
  const bytes = Buffer.from(text).toString('latin1');
  return bytes.replace(/%(..)/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

/**
 * Returns the prefixes of the table's keys to which the client has the right. The list is empty if it has the right to
 * no key.
 */
export function prefixesOf({ grants }: Pick<Entry, 'grants'>, right: Right, topic: string): readonly string[] {
  return [...grantsNaming(grants, topic), ...grantsNaming(grants, undefined)]
    .filter((grant) => includes(grant, right))
    .map(({ prefix }) => prefix);
}

/**
 * Whether a grant includes the right. `admin` includes all rights, but `admin` for a key prefix lacks `sql`, because
 * SQL uses the whole node's resources.
 */
function includes(grant: Grant, right: Right): boolean {
  return grant.right === right || (grant.right === 'admin' && (right !== 'sql' || grant.prefix === ''));
}

/**
 * Returns whether the client may see the node's status. A JWT needs a right for that, because it may belong to an end
 * user.
 */
export function seesStatus(entry: Entry | undefined): boolean {
  if (entry?.login === undefined) return true;
  return grantsNaming(entry.grants, undefined).some(
    ({ right, prefix }) => (right === 'status' || right === 'admin') && prefix === '',
  );
}

/** Returns whether the client sees this name in lists of tables and views. */
export function knowsOf(entry: Entry | undefined, name: string): boolean {
  return seesStatus(entry) || [undefined, name].some((table) => grantsNaming(entry!.grants, table).length > 0);
}

/**
 * Returns whether a client may use the table in SQL. It needs the right `sql` for the table, and the right `read` for
 * at least some of the table's keys.
 */
export function maySql(entry: Entry, table: string): boolean {
  return prefixesOf(entry, 'sql', table).length > 0 && prefixesOf(entry, 'read', table).length > 0;
}

/** Caches `sqlRightsOf`, which a statement calls for each of its tables and batches. */
const sqlFingerprints = new WeakMap<readonly Grant[], string>();

/**
 * Returns a fingerprint of a client's rights in SQL: clients with the same fingerprint see the same rows. It is empty
 * if the client has no right `sql`.
 */
export function sqlRightsOf({ grants }: Entry): string {
  return getOrAdd(sqlFingerprints, grants, () => sqlFingerprintOf(grants));
}

function sqlFingerprintOf(grants: readonly Grant[]): string {
  const [sql, read] = (['sql', 'read'] as const).map((right) => {
    const own = grants.filter((grant) => includes(grant, right)).map(({ table = '*', prefix }) => `${table}/${prefix}`);
    return own.includes('*/') ? ['*/'] : [...new Set(own)].sort();
  });
  return sql!.length === 0 ? '' : JSON.stringify([sql, read]);
}

export interface AccessListOptions {
  /** The path of the access file, from ACCESS_FILE. */
  readonly path: string;
  /** The file must give no right to write that gets around these views. */
  readonly guards?: Guards | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Holds the clients and rights that the access file lists, and reads the file again when it changes. A file with a
 * mistake grants nothing new, but still revokes: only those lines stay in force that it has unchanged.
 */
export class AccessList implements Service {
  readonly name = 'access control';
  readonly #options: AccessListOptions;
  readonly #file: WatchedFiles;
  guards: Guards;
  /** The text of the last file that had lines and no mistake. An editor may empty the file while it saves. */
  #accepted = '';
  /** All lines by `Entry.key`. Each change of the file replaces the map. */
  entries: ReadonlyMap<string, Entry> = new Map();
  /** The lines for JWTs. Each change of the file replaces the array, so callers can compare it by identity. */
  jwtLines: readonly JwtLine[] = [];
  troubles: readonly Trouble[] = [];

  /** Throws a `FatalError` if the file cannot be used. */
  constructor(options: AccessListOptions) {
    this.#options = options;
    const { path, guards = noGuards } = options;
    this.guards = guards;
    this.#file = new WatchedFiles({ ACCESS_FILE: path }, { mayBeEmpty: true });
    try {
      this.#accept();
    } catch (error) {
      throw new FatalError(`ACCESS_FILE ${JSON.stringify(path)}, ${(error as Error).message}`);
    }
  }

  /** Calls `onChange` after each change of the file, also if it has a mistake. */
  async run(onChange?: () => void): Promise<void> {
    const changed = (): void => {
      this.#reload();
      onChange?.();
    };
    this.#file.watch(this.#options.clock, { changed, failed: (error) => this.#keep(error) });
  }

  /** Throws a `FatalError` if a line in force cannot go with these views. */
  check(guards: Guards): void {
    const [conflict] = conflictsOf([...this.entries.values()], guards).values();
    if (conflict !== undefined) throw new FatalError(`ACCESS_FILE ${JSON.stringify(this.#options.path)}, ${conflict}`);
  }

  /** Judges the file by other views. One that was refused because of the former views may now be taken. */
  changeGuards(guards: Guards): void {
    this.guards = guards;
    const hasConflict = conflictsOf([...this.entries.values()], guards).size > 0;
    if (!this.#file.isLost && (hasConflict || this.troubles.length > 0)) this.#reload();
  }

  async stop(): Promise<void> {
    this.#file.stop();
  }

  /**
   * Looks up a client's line of the access file. `key` is the `hashOf` its token, or the `certificateKey` of its
   * certificate. If `name` is given, the line must have that user name. Rights can change, so call this for each
   * request, even on an open connection.
   */
  find(key: string, name?: string): Entry | undefined {
    const entry = this.entries.get(key);
    return name === undefined || name === entry?.name ? entry : undefined;
  }

  /** Puts the file's lines in force. Throws a `FatalError`, and changes nothing, if one has a mistake. */
  #accept(): void {
    const text = this.#file.texts[0]!;
    const entries = parseAccessFile(text);
    const [conflict] = conflictsOf([...entries.values()], this.guards).values();
    if (conflict !== undefined) throw new FatalError(conflict);
    if (entries.size > 0) this.#accepted = text;
    this.#take(entries);
  }

  #take(entries: ReadonlyMap<string, Entry>): void {
    this.entries = entries;
    this.jwtLines = [...entries.values()].filter((entry): entry is JwtLine => 'condition' in entry);
  }

  #reload(): void {
    try {
      this.#accept();
      this.troubles = [];
      const { length } = this.jwtLines;
      const counts = `${this.entries.size - length} token(s)${length === 0 ? '' : ` and ${length} jwt line(s)`}`;
      this.#options.logger.info({ audit: true }, `loaded ACCESS_FILE again: ${counts}`);
    } catch (error) {
      this.#keep(error as Error);
    }
  }

  #keep({ message }: Error): void {
    const present = new Set(this.#file.isLost ? [] : linesOf(this.#file.texts[0]!));
    const lines = linesOf(this.#accepted).filter((line) => present.has(line));
    const unchanged = parseAccessFile(lines.join('\n'));
    const conflicts = conflictsOf([...unchanged.values()], this.guards);
    this.#take(new Map([...unchanged].filter(([, entry]) => !conflicts.has(entry))));
    const ignored = 'ACCESS_FILE has changed but cannot be used, so only its unchanged lines give rights';
    this.troubles = [trouble('access_file_ignored', ignored)];
    this.#options.logger.error(`${ignored}: ${message}`);
  }
}
