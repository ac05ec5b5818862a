import { type AccessList, type Entry, hashOf, type JwtLine } from '../access.ts';
import type { Clock } from '../clock.ts';
import { BitacoraError } from '../errors.ts';
import type { Logger } from '../logger.ts';
import { getOrAdd } from '../maps.ts';
import { type Trouble, troublesOf } from '../troubles.ts';
import { type Holding, WorkingMemory } from '../working-memory.ts';
import { entryOfLogin, warningsOf } from './entry.ts';
import { IssuerKeys } from './keys.ts';
import type { IssuerSettings } from './settings.ts';
import { expiredToken, type Issuer, invalidToken, jwtBytesMax, type Signed, verifyJwt } from './verify.ts';

/**
 * A token or certificate that a client has presented. A connection keeps this object, so it also keeps the result of
 * `verify`.
 */
export interface Token {
  /**
   * The id by which the client is looked up in the access file: the token's hash, or the `certificateKey` of the
   * certificate.
   */
  readonly key: string;
  /**
   * The user name that the client gave, if any. It must match the name on the token's line in the access file. A JWT is
   * accepted with any name.
   */
  readonly name?: string | undefined;
  /** The token's text, if it looks like a JWT. For any other token, only the hash is kept. */
  readonly jwt?: string;
  /**
   * The result of verifying the JWT. It keeps a connection or stream logged in even if the JWT is evicted from the
   * cache. Only `Logins` uses this field.
   */
  outcome?: Verified | BitacoraError | undefined;
}

export interface LoginsOptions {
  readonly list: Pick<AccessList, 'run' | 'stop' | 'find' | 'jwtLines' | 'troubles'>;
  readonly issuers?: readonly IssuerSettings[] | undefined;
  /** Returns the names of the node's tables and views. */
  readonly names?: () => readonly string[];
  readonly cacheBytesMax?: number;
  /** The account in which the cache of verified JWTs counts. */
  readonly memory?: WorkingMemory;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Verified extends Signed {
  readonly bytes: number;
  /**
   * Caches the client's name and rights (`entry`), as computed from this JWT's claims and from the access file's rules
   * for JWTs (`lines`). They are computed again when the rules change.
   */
  made?: { readonly lines: readonly JwtLine[]; readonly entry: Entry };
}

/** The size of the cache of verified JWTs. About 18,000 tokens of 1 KiB fit. */
const loginCacheBytesMax = 64 * 1024 * 1024;
const bytesBesideClaims = 1_500;
const checkEveryMs = 1_000;
/**
 * The most requests that may wait for a verification. Beyond that, a JWT with an unknown key gets 503 at once, so that
 * strangers cannot fill the memory.
 */
const waitingMax = 1_000;

export function tokenOf(secret: string | Buffer, name?: string): Token {
  const key = hashOf(secret);
  const text = typeof secret === 'string' ? secret : secret.toString('latin1', 0, jwtBytesMax + 1);
  // A JWT begins with a JSON object in base64, so its first letter is "e".
  return text.startsWith('e') && text.includes('.') ? { key, name, jwt: text, outcome: undefined } : { key, name };
}

/**
 * Finds a client's rights by its token. They come from the token's own line in the access file or, for a JWT, from all
 * lines that match its claims.
 */
export class Logins {
  readonly #options: LoginsOptions;
  #issuers: readonly Issuer[];
  /** Holds verified JWTs by their hashes, the oldest first. */
  readonly #cache = new Map<string, Verified>();
  readonly #cached: Holding;
  readonly #verifying = new Map<string, Promise<Verified | BitacoraError>>();
  /** Counts the requests that await a verification. */
  #waiting = 0;

  /** Throws a `FatalError` if a file of keys cannot be used. */
  constructor(options: LoginsOptions) {
    this.#options = options;
    this.#cached = (options.memory ?? new WorkingMemory()).open('caches', { giveWay: () => this.#cache.clear() });
    this.#issuers = (options.issuers ?? []).map((each) => ({ ...each, keys: new IssuerKeys(each, options) }));
  }

  get issuers(): readonly Issuer[] {
    return this.#issuers;
  }

  /** Returns a message if the node has not read some issuer's keys yet. That issuer's JWTs cannot log in until then. */
  get whyNotReady(): string | undefined {
    const issuer = this.#issuers.find(({ keys }) => !keys.wereRead);
    return issuer && `the node has not read the keys of issuer "${issuer.name}" yet`;
  }

  get troubles(): Trouble[] {
    return troublesOf([this.#options.list, ...this.#issuers.map(({ keys }) => keys)]);
  }

  async run(): Promise<void> {
    await this.#options.list.run(() => this.#warnOfIdleLines());
    for (const { keys } of this.#issuers) keys.run();
    this.#warnOfIdleLines();
  }

  async stop(): Promise<void> {
    for (const { keys } of this.#issuers) keys.stop();
    await this.#options.list.stop();
  }

  /**
   * Replaces the issuers. Logins from a removed or changed issuer become invalid. `changeRest` applies the caller's
   * other changes first. Throws a `FatalError`, and changes nothing, if a file of keys cannot be used or if
   * `changeRest` throws one.
   */
  changeIssuers(settings: readonly IssuerSettings[], changeRest?: () => void): void {
    const trustOf = ({ name, url, audience, audienceClaim, keysFile, allowHttp }: IssuerSettings): string =>
      JSON.stringify([name, url, audience, audienceClaim, keysFile, allowHttp]);
    const before = new Map(this.#issuers.map((each) => [trustOf(each), each.keys]));
    const issuers = settings.map((each) => ({
      ...each,
      keys: before.get(trustOf(each)) ?? new IssuerKeys(each, this.#options),
    }));
    changeRest?.();
    this.#issuers = issuers;
    for (const each of issuers) if (!before.delete(trustOf(each))) each.keys.run();
    for (const keys of before.values()) keys.stop();
    this.#warnOfIdleLines();
  }

  /**
   * Verifies a JWT, and stores the result in `token.outcome`. Await it before calling `find`. Returns undefined if
   * there is nothing to verify. Never rejects.
   */
  verify(token: Token): Promise<void> | undefined {
    const { key, jwt } = token;
    if (jwt === undefined || this.#issuers.length === 0 || this.find(token) !== undefined) return undefined;
    const mayWait = this.#waiting < waitingMax;
    const start = (): Promise<Verified | BitacoraError> =>
      verifyJwt(jwt, this.#issuers, this.#options.clock, mayWait)
        .then((signed) => this.#remember(key, { ...signed, bytes: 2 * jwt.length + bytesBesideClaims }))
        .catch((error: unknown) => (error instanceof BitacoraError ? error : this.#internal(error)));
    const shared = () => start().finally(() => this.#verifying.delete(key));
    this.#waiting += 1;
    return (mayWait ? getOrAdd(this.#verifying, key, shared) : start()).then((outcome) => {
      this.#waiting -= 1;
      token.outcome = outcome;
    });
  }

  /**
   * Returns the name and rights of the client that has this token, or undefined if the token is not valid. Rights can
   * change, so call this for each request, even on an open connection.
   */
  find(token: Token): Entry | undefined {
    const { list } = this.#options;
    const listed = list.find(token.key, token.name);
    if (listed !== undefined || token.jwt === undefined) return listed;
    let verified = token.outcome;
    if (!this.#isValid(verified)) {
      verified = this.#cache.get(token.key);
      if (!this.#isValid(verified)) return undefined;
      token.outcome = verified;
    }
    const lines = list.jwtLines;
    if (verified.made?.lines !== lines) {
      verified.made = { lines, entry: entryOfLogin(token.key, verified.login, lines) };
    }
    return verified.made.entry;
  }

  /** Returns the error for a token that `find` has rejected. */
  refusalOf(token: Token): BitacoraError {
    const { outcome } = token;
    if (this.#issuers.length > 0 && token.jwt === undefined && token.key.startsWith('sha256:')) {
      const place = token.name === undefined ? 'the access file' : 'the access file under this name';
      return invalidToken(
        `It is neither in ${place} nor a JWT. An identity provider must issue access tokens as JWTs.`,
      );
    }
    if (outcome === undefined) return new BitacoraError('login_required', 'The token is not valid.');
    if (outcome instanceof BitacoraError) return outcome;
    const hasExpired = this.#options.clock.nowMs() >= outcome.login.expiresAtMs;
    return hasExpired ? expiredToken() : invalidToken('This node no longer trusts its issuer or its key.');
  }

  /**
   * Calls `onEnd` when the JWT expires, or when its issuer or key is no longer trusted. The call is never synchronous.
   * Returns a function that cancels it.
   */
  whenEnded(token: Token, onEnd: (error: BitacoraError) => void): () => void {
    const { clock } = this.#options;
    let cancel: () => void;
    // Check every second, because a single timer for the expiry would miss a jump of the system clock.
    const checkLater = (entry: Entry | undefined): void => {
      const leftMs = entry === undefined ? 0 : (entry.login?.expiresAtMs ?? Number.POSITIVE_INFINITY) - clock.nowMs();
      cancel = clock.after(Math.max(1, Math.min(checkEveryMs, leftMs)), () => {
        const latest = this.find(token);
        if (latest === undefined) onEnd(this.refusalOf(token));
        else checkLater(latest);
      });
    };
    checkLater(this.find(token));
    return () => cancel();
  }

  #internal(error: unknown): BitacoraError {
    this.#options.logger.error({ err: error }, 'internal error in the verification of a JWT');
    return new BitacoraError('internal', 'See the log of the node.');
  }

  #isValid(outcome: Verified | BitacoraError | undefined): outcome is Verified {
    if (outcome === undefined || outcome instanceof BitacoraError) return false;
    const { login, keys, signer } = outcome;
    const isTrusted = keys.all.has(signer) && this.#issuers.some((issuer) => issuer.keys === keys);
    return isTrusted && this.#options.clock.nowMs() < login.expiresAtMs;
  }

  #remember(key: string, verified: Verified): Verified {
    const { cacheBytesMax = loginCacheBytesMax } = this.#options;
    this.#cached.add(verified.bytes - (this.#cache.get(key)?.bytes ?? 0));
    this.#cache.set(key, verified);
    for (const [oldKey, old] of this.#cache) {
      if (this.#cached.bytes <= cacheBytesMax && this.#isValid(old)) break;
      this.#cached.add(-old.bytes);
      this.#cache.delete(oldKey);
    }
    return verified;
  }

  /**
   * Warns of lines in ACCESS_FILE that name an issuer or table that CONFIG_FILE lacks. This is only a warning, because
   * when a user edits both files, one of them is always reloaded first.
   */
  #warnOfIdleLines(): void {
    const { list, names, logger } = this.#options;
    for (const warning of warningsOf(list.jwtLines, this.#issuers, names?.())) logger.warn(warning);
  }
}
