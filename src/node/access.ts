import { isSigned } from '../cluster/signature.ts';
import { AccessList, type AccessListOptions, type Entry, type Right, seesStatus } from '../runtime/access.ts';
import { BitacoraError } from '../runtime/errors.ts';
import type { Service } from '../runtime/lifecycle.ts';
import { Logins, type LoginsOptions, type Token } from '../runtime/logins/logins.ts';
import { limitOf, UserLimits } from '../runtime/user-limits.ts';
import type { ClientTables, Need, Tables } from './tables.ts';

/**
 * Says where the clients and their rights come from: an access file, or a single client whose token is accepted with
 * any user name.
 */
type Entries = Pick<AccessListOptions, 'path' | 'guards'> | { readonly only: Entry };

export type AccessOptions = Entries & NodeParts;

interface NodeParts extends Omit<LoginsOptions, 'list'> {
  /**
   * The secret with which other nodes sign their requests. If it is undefined, other nodes need a token like any
   * client.
   */
  readonly clusterSecret: string | undefined;
  /** `host:port` under which other nodes reach this one. */
  readonly nodeId: string;
  readonly tables: Tables;
}

/**
 * The proof of a caller's identity. A client has a token or a certificate. Another node has a signature over the path
 * that it requests.
 */
export type Credentials = Token | { readonly signature: string; readonly path: string };

export interface Entrance {
  readonly credentials: Credentials | undefined;
  /**
   * Returns the connection's current credentials, if its protocol allows a new login. A long-running request then gets
   * the rights of the latest login.
   */
  readonly latest?: () => Credentials | undefined;
  readonly need: Need;
  /** The IP address of the client. */
  readonly address: string | undefined;
  /** Whether `enter` leaves this request out of the user's request limit. The caller may then call `count` itself. */
  readonly isFree?: boolean;
}

const all = { table: undefined, prefix: '' };
const otherNode: Entry = {
  name: 'another node',
  key: '',
  grants: [
    { right: 'read', ...all },
    { right: 'write', ...all },
  ],
};
const nobody: Entry = { name: 'nobody', key: '', grants: [] };

/**
 * Decides who may use this node, and for what. With access control, every protocol reaches the tables only through this
 * class.
 */
export class Access implements Service {
  readonly name = 'access control';
  readonly #options: AccessOptions;
  readonly logins: Logins;
  /** The access file, if the clients come from one. */
  readonly file: Pick<AccessList, 'entries' | 'check' | 'changeGuards'> | undefined;
  readonly #limits: UserLimits;

  /** Throws a `FatalError` if the file cannot be used. */
  constructor(options: AccessOptions) {
    this.#options = options;
    const list: LoginsOptions['list'] =
      'path' in options
        ? new AccessList(options)
        : {
            run: async () => {},
            stop: async () => {},
            find: (key) => (key === options.only.key ? options.only : undefined),
            jwtLines: [],
            troubles: [],
          };
    this.file = list instanceof AccessList ? list : undefined;
    this.#limits = new UserLimits(options, options.tables.memory);
    this.logins = new Logins({ ...options, list, memory: options.tables.memory });
  }

  run(): Promise<void> {
    return this.logins.run();
  }

  stop(): Promise<void> {
    this.#limits.stop();
    return this.logins.stop();
  }

  /**
   * Verifies the JWT in the credentials, or returns undefined if there is no JWT to verify. Await the result, and then
   * call `enter` with the same credentials object. If the JWT is invalid, it is `enter` that throws the error.
   */
  verify(credentials: Credentials | undefined): Promise<void> | undefined {
    return credentials !== undefined && 'key' in credentials ? this.logins.verify(credentials) : undefined;
  }

  /**
   * Authenticates a request, and returns the tables with the client's current rights. Rights can change, so call it for
   * each request, even on a connection that stays open. Throws `login_required`, `issuer_unavailable` or
   * `too_many_requests`. If the request needs the right `status` and the client's JWT does not grant it, throws
   * `access_denied`.
   */
  enter({ credentials, latest, need, address, isFree }: Entrance): ClientTables {
    const { tables, logger } = this.#options;
    const entry = need === 'nothing' ? nobody : this.#entryOf(credentials);
    const note = (what: object, message: string): void =>
      logger.warn({ audit: true, client: address, ...what }, message);
    const token = credentials !== undefined && 'key' in credentials ? credentials : undefined;
    if (entry === undefined && token !== undefined) {
      const refusal = this.logins.refusalOf(token);
      note({ reason: refusal.detail, cause: refusal.cause }, 'refused a request with a wrong token');
      throw refusal;
    }
    if (entry === undefined) {
      note(
        {},
        credentials === undefined ? 'refused a request without a token' : 'refused a request with a wrong token',
      );
      const detail = credentials === undefined ? 'Log in with a token.' : 'The token is not valid.';
      throw new BitacoraError('login_required', detail);
    }
    if (!isFree) this.#limits.count(entry);
    const { name } = entry;
    if (need === 'admin') logger.info({ audit: true, client: address, name }, 'an administrator sent a request');
    const audit = (right: Right, table?: string, reason = entry.lack): void => {
      // The values of claims may be personal, so the log gets only their names.
      const claims = reason && entry.login && Object.keys(entry.login.claims).join(' ').slice(0, 400);
      note({ name, right, table, reason, claims }, 'refused a request: the client lacks the right');
    };
    if (need === 'status' && !seesStatus(entry)) {
      audit(need);
      throw new BitacoraError('access_denied', `"${name}" lacks the right "status", which a JWT needs for this page.`);
    }
    // A long-running request looks up its token again later, to get the client's current rights. That does not apply to
    // requests of other nodes. They have a short-lived signature instead of a token, and a later check of it would
    // wrongly fail.
    const isLasting = need !== 'nothing' && token !== undefined;
    const latestEntry = (): Entry => (isLasting ? (this.#entryOf(latest?.() ?? credentials) ?? nobody) : entry);
    return tables.for({
      entry,
      address,
      isNode: entry === otherNode,
      latestEntry,
      hold: (place) => this.#limits.hold(latestEntry(), place),
      whenLoginEnds: entry.login && ((onEnd) => this.logins.whenEnded(token!, onEnd)),
      loginError: entry.login && (() => (this.logins.find(token!) ? undefined : this.logins.refusalOf(token!))),
      audit,
    });
  }

  /**
   * Returns the tables with the client's rights, but neither logs nor counts the request. Fast paths use it, and leave
   * requests that fail to the normal path. An invalid token gets no rights, and neither does a user who has reached a
   * limit. Call `count` if the request succeeds.
   */
  enterQuietly(credentials: Credentials | undefined): ClientTables {
    const found = this.#entryOf(credentials);
    const entry = found !== undefined && this.#limits.hasRoom(found) ? found : nobody;
    return this.#options.tables.for({ entry, latestEntry: () => entry, audit: () => {} });
  }

  /**
   * Counts one request toward the user's request limit, after `enterQuietly` or `isFree` skipped that. Throws
   * `too_many_requests`.
   */
  count(credentials: Credentials | undefined): void {
    this.#limits.count(this.#entryOf(credentials) ?? nobody);
  }

  limitsRequests(credentials: Credentials | undefined): boolean {
    return limitOf(this.#entryOf(credentials) ?? nobody, 'requests') !== undefined;
  }

  /** Returns the name of the user, or undefined if the credentials are not valid. It logs nothing. */
  userOf(credentials: Credentials | undefined): string | undefined {
    return this.#entryOf(credentials)?.name;
  }

  /** Returns whether the credentials are valid. It logs nothing. */
  knows(credentials: Credentials | undefined): boolean {
    return this.#entryOf(credentials) !== undefined;
  }

  #entryOf(credentials: Credentials | undefined): Entry | undefined {
    if (credentials === undefined) return undefined;
    if ('key' in credentials) return this.logins.find(credentials);
    const { clusterSecret, nodeId: to, clock } = this.#options;
    const { signature, path } = credentials;
    const isNode = clusterSecret !== undefined && isSigned(signature, clusterSecret, { to, path }, clock.nowMs());
    return isNode ? otherNode : undefined;
  }
}
