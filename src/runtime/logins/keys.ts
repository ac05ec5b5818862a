import { createPublicKey, type JsonWebKey } from 'node:crypto';
import { type Clock, pause } from '../clock.ts';
import { FatalError, rootMessage } from '../errors.ts';
import { WatchedFiles } from '../file-watch.ts';
import { sendWithin } from '../http-request.ts';
import type { Logger } from '../logger.ts';
import { SharedWork } from '../promises.ts';
import { type Trouble, trouble } from '../troubles.ts';
import { type IssuerSettings, maySupplyKeys } from './settings.ts';

export type PublicKey = Readonly<JsonWebKey & { kid?: string }>;

/**
 * An issuer's signing keys are fetched this often. So a withdrawn key is accepted for at most this long, provided that
 * the issuer is reachable.
 */
const refreshEveryMs = 5 * 60_000;
/** JWTs whose signing key is unknown cause at most one fetch of the issuer's keys in this time. */
const cooldownMs = 5_000;
const fetchTimeoutMs = 5_000;
const responseBytesMax = 256 * 1024;

/**
 * The public keys of one issuer, from its file or by OIDC discovery. The known keys remain in use while the issuer is
 * down.
 */
export class IssuerKeys {
  /**
   * The issuer's signing keys, indexed by their JSON text. That text still identifies a key after the keys are
   * reloaded.
   */
  all: ReadonlyMap<string, PublicKey> = new Map();
  /** Whether the keys have been read at least once. */
  wereRead = false;
  /** Whether the last fetch has failed. The issuer may then have keys that `all` lacks. */
  hasFailed = false;
  /**
   * The issuer's token endpoint, from which the console gets its tokens. Some providers have it on another host than
   * the issuer.
   */
  tokenUrl = '';
  troubles: readonly Trouble[] = [];
  readonly #settings: IssuerSettings;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #file: WatchedFiles | undefined;
  readonly #fetching = new SharedWork();
  readonly #cooling = new SharedWork();
  readonly #stopping = new AbortController();
  #cancelRefresh: (() => void) | undefined;

  /** Throws a `FatalError` if the file of keys cannot be used. */
  constructor(settings: IssuerSettings, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#settings = settings;
    this.#clock = clock;
    this.#logger = logger;
    if (settings.keysFile === undefined) return;
    const option = `keysFile of issuer "${settings.name}"`;
    this.#file = new WatchedFiles({ [option]: settings.keysFile });
    try {
      this.all = keysIn(this.#file.texts[0]!);
      this.wereRead = true;
    } catch (error) {
      throw new FatalError(`${option} cannot be used: ${rootMessage(error)}`);
    }
  }

  run(): void {
    const file = this.#file;
    if (file === undefined) {
      this.#cancelRefresh = this.#clock.after(refreshEveryMs, () => this.run());
      void (this.hasFailed ? this.#fetch() : this.#fetchUntilRead());
      return;
    }
    const failed = (error: unknown): void => {
      // A file with a mistake adds no key, but still withdraws those that it no longer has.
      const text = file.isLost ? '' : file.texts[0]!;
      this.all = byJson([...this.all.values()].filter((key) => mentions(text, key)));
      this.#complain(error);
    };
    const changed = (): void => {
      try {
        this.all = keysIn(file.texts[0]!);
        this.troubles = [];
      } catch (error) {
        failed(error);
      }
    };
    file.watch(this.#clock, { changed, failed });
  }

  stop(): void {
    this.#file?.stop();
    this.#cancelRefresh?.();
    this.#stopping.abort();
  }

  /** Resolves when the fetch that is under way has ended. */
  get fetched(): Promise<void> | undefined {
    return this.#fetching.running;
  }

  /**
   * Fetches the issuer's signing keys again, after no known key has verified a JWT. Never rejects. Each such fetch
   * starts a cooldown, during which calls normally return without fetching.
   *
   * Pass `mayBeNew` if the JWT may be signed with a newly published key: it was issued recently, and its key id is
   * unknown. Such a call waits for the cooldown to end and then fetches, unless the last fetch failed.
   */
  async lookForNew(mayBeNew: boolean): Promise<void> {
    const cooling = this.#cooling.running;
    if (this.#file !== undefined || (cooling !== undefined && (!mayBeNew || this.hasFailed))) return;
    await cooling;
    await this.#fetch();
    void this.#cooling.join(() => pause(this.#clock, cooldownMs));
  }

  /**
   * Fetches the keys until one fetch succeeds. Nothing else would retry: JWTs cause fetches, but a node without the
   * keys is not ready, and so gets no JWTs.
   */
  async #fetchUntilRead(): Promise<void> {
    const { signal } = this.#stopping;
    for (await this.#fetch(); !this.wereRead; await this.#fetch()) {
      await pause(this.#clock, cooldownMs, signal);
      if (signal.aborted) return;
    }
  }

  #fetch(): Promise<void> {
    return this.#fetching.join(async () => {
      try {
        this.all = keysOfSet(await this.#get(await this.#discover()));
        this.wereRead = true;
        if (this.hasFailed) this.#logger.info(`the keys of issuer "${this.#settings.name}" can be read again`);
        this.hasFailed = false;
        this.troubles = [];
      } catch (error) {
        if (!this.hasFailed) this.#complain(error);
        this.hasFailed = true;
      }
    });
  }

  /**
   * Fetches the issuer's OIDC discovery document, and returns the URL of its signing keys (JWKS). Also sets `tokenUrl`.
   */
  async #discover(): Promise<string> {
    const { url } = this.#settings;
    const found = JSON.parse(await this.#get(`${url.replace(/\/$/, '')}/.well-known/openid-configuration`));
    if (found.issuer !== url) throw new Error(`it calls itself ${JSON.stringify(found.issuer)}: set "url" to that`);
    this.tokenUrl = String(found.token_endpoint ?? '');
    if (maySupplyKeys(String(found.jwks_uri), this.#settings)) return String(found.jwks_uri);
    throw new Error(`its jwks_uri is ${JSON.stringify(found.jwks_uri)}, which is no https: address`);
  }

  async #get(url: string): Promise<string> {
    const request = { agent: false, headers: { accept: 'application/json' }, responseBytesMax };
    const { status, body } = await sendWithin(url, request, fetchTimeoutMs, this.#clock);
    if (status !== 200) throw new Error(`${url} returned status ${status}`);
    if (body === undefined) throw new Error(`${url} returned more than ${responseBytesMax} bytes`);
    return body.toString();
  }

  #complain(error: unknown): void {
    const effect = this.all.size === 0 ? 'its tokens cannot log in' : 'the known ones stay';
    const problem = `cannot read the keys of issuer "${this.#settings.name}", so ${effect}`;
    this.troubles = [trouble('issuer_keys_unavailable', `the node ${problem}`)];
    this.#logger.error(`${problem}: ${rootMessage(error)}`);
  }
}

/** Whether a file of keys has this key, as a JWK or in PEM format. The rest of the file may be broken. */
function mentions(text: string, { n, x }: PublicKey): boolean {
  const material = n ?? x ?? '';
  const pems = (text.match(/-----[^-]+(?=-----END )/g) ?? []).map((pem) => Buffer.from(pem.slice(5), 'base64'));
  return text.includes(`"${material}"`) || pems.some((der) => der.includes(Buffer.from(material, 'base64url')));
}

/** Reads a file with a JWKS, or with public keys and certificates in PEM format. */
function keysIn(text: string): Map<string, PublicKey> {
  const pems = text.match(/-----BEGIN [^-]+-----[^-]+-----END [^-]+-----/g) ?? [];
  const keys = text.trimStart().startsWith('{')
    ? keysOfSet(text)
    : byJson(pems.map((pem) => createPublicKey(pem).export({ format: 'jwk' })));
  if (keys.size > 0 || /"keys":\s*\[\s*\]/.test(text)) return keys;
  throw new Error('expected a JWKS with public keys, or public keys in PEM format');
}

/**
 * Parses a JWKS, and returns its public signing keys. It drops private fields, and ignores keys of unknown types, as
 * RFC 7517 asks.
 */
function keysOfSet(text: string): Map<string, PublicKey> {
  try {
    const listed = JSON.parse(text).keys as JsonWebKey[];
    const usable = listed.filter(({ kty, use = 'sig' }) => use === 'sig' && ['RSA', 'EC', 'OKP'].includes(kty!));
    return byJson(
      usable.map(({ kty, kid, alg, n, e, crv, x, y }) => ({ kty, kid, alg, n, e, crv, x, y }) as PublicKey),
    );
  } catch {
    // The parser's message would quote the text, which may have a private key.
    throw new Error('expected a JWKS');
  }
}

function byJson(keys: readonly PublicKey[]): Map<string, PublicKey> {
  return new Map(keys.map((key) => [JSON.stringify(key), key]));
}
