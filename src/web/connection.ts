import type { ErrorFacts } from '../runtime/errors.ts';
import { DatabaseError, type Problem } from './error.ts';
import { parse } from './json.ts';
import { type Login, LoginTokens, type TokenOptions } from './logins.ts';

export interface ConnectOptions extends TokenOptions {
  /**
   * The address of a node, or of a proxy in front of several, such as `https://db.example.com`. In a page it may be
   * relative.
   */
  readonly url: string;
  /** The most time that a call may take, with all its attempts; 15,000 by default. */
  readonly timeoutMs?: number | undefined;
  /** The stream of live results counts as broken after this long without a heartbeat; 35,000 by default. */
  readonly silenceMs?: number | undefined;
}

export interface HttpRequest {
  readonly method: string;
  /** The rest of the URL after `/rpc`. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  readonly isWrite?: boolean;
  /** The function that sends the request; `fetch` by default. */
  readonly via?: Fetch;
  /** Is called with the login of each attempt. If it throws, the attempt is not sent. */
  readonly onLogin: (login: Login) => void;
}

export interface FetchOptions {
  readonly headers: Headers;
  readonly body: Uint8Array<ArrayBuffer> | null;
  readonly signal: AbortSignal;
}

export type Fetch = (url: string, options: FetchOptions) => Promise<Response>;

const firstPauseMs = 100;
const longestPauseMs = 5_000;
/** Caps `Retry-After`, because a timer cannot wait much longer. */
const retryAfterMsMax = 2 ** 30;

/**
 * Sends requests with the token, and turns every failure into a `DatabaseError` that says whether a write may have
 * happened.
 */
export class Connection {
  readonly logins: LoginTokens;
  readonly #url: string;
  /** Whether the last response had `Cache-Control: no-store`, which a node sends only to pages of other origins. */
  #isCachingForbidden: boolean | undefined;

  constructor(options: ConnectOptions) {
    const { url } = options;
    const { location } = globalThis as { location?: { href: string } };
    const { href } = new URL(url, location?.href);
    if (!url || !/^https?:\/\/[^@?#]+$/.test(href)) throw new TypeError('url must be like http://localhost:8082.');
    this.#url = href.replace(/\/$/, '');
    this.logins = new LoginTokens(options);
  }

  /** Returns the login for a request that is made now. */
  async logIn(signal: AbortSignal): Promise<Login> {
    try {
      return await unlessAborted(this.logins.get(), signal);
    } catch (cause) {
      if (signal.aborted) throw this.unavailable(cause);
      throw new DatabaseError({ code: 'login_required', status: 0, detail: 'Got no usable token; see cause.' }, cause);
    }
  }

  /**
   * Sends a request, and returns what `read` makes of the successful response. It retries only after a 401 or a 403,
   * and only if a function may give another token.
   */
  async send<R>(request: HttpRequest, signal: AbortSignal, read: (response: Response) => Promise<R>): Promise<R> {
    const { method, path, body, isWrite, via = fetch } = request;
    const { logins } = this;
    for (let refusals = 0; ; refusals += 1) {
      const login = await this.logIn(signal);
      request.onLogin(login);
      const headers = new Headers(request.headers);
      if (login.token) headers.set('Authorization', `Bearer ${login.token}`);
      // Send the body as bytes. For a string, `fetch` would add `Content-Type: text/plain`, which the node would store
      // with the value.
      const bytes = body === undefined ? null : new TextEncoder().encode(body);
      // A GET must not be served from the browser's cache. But the option `no-store` makes Chromium repeat the CORS
      // preflight, so leave it out if the node's responses already forbid caching.
      const cache = method === 'GET' && !this.#isCachingForbidden ? 'no-store' : 'default';
      const init = { method, headers, body: bytes, signal, cache, redirect: 'error' } as const;
      let error: DatabaseError;
      try {
        const response = await via(`${this.#url}/rpc${path}`, init);
        // A test's stand-in for `fetch` may leave out the headers.
        if (!request.via) this.#isCachingForbidden = response.headers?.get('Cache-Control')?.includes('no-store');
        if (response.ok) {
          login.newUntilMs = 0;
          return await read(response);
        }
        error = await errorOf(response);
      } catch (cause) {
        error = this.unavailable(cause);
        // A refused connection proves that the request was never sent. Only Node.js reports it.
        if ((cause as { cause?: { code?: string } } | undefined)?.cause?.code === 'ECONNREFUSED') throw error;
      }
      if (isWrite && mayHaveWritten(error)) {
        const detail = 'The write got no clear response, and may take effect. Read the key, or write again.';
        throw new DatabaseError({ code: 'write_outcome_unknown', status: error.status, detail }, error);
      }
      const isDenied = error.status === 403 && !logins.followsUser;
      if (!(error.status === 401 || isDenied) || !logins.canRenew) throw error;
      if (!isDenied && Date.now() < login.newUntilMs) {
        // The token was renewed just now, and the node has refused it. The node may still have to reload its access
        // file or fetch the issuer's new key. So wait and retry with the same token.
        await backOff(refusals, signal);
        if (signal.aborted) throw error;
      } else {
        logins.refuse(login);
        if (refusals > 0) throw error;
        // Only another token can change a 403.
        const renewed = isDenied ? await this.logIn(signal).catch(() => undefined) : undefined;
        if (isDenied && (!renewed?.token || renewed.token === login.token)) throw error;
      }
    }
  }

  unavailable(cause: unknown): DatabaseError {
    const detail = `No complete response from ${this.#url}. Check that the node runs, and for a page its ALLOWED_ORIGINS.`;
    return new DatabaseError({ code: 'unavailable', status: 0, detail }, cause);
  }
}

/**
 * Whether a write may have happened despite the error. A proxy's 503, unlike the node's, does not prove that nothing
 * was written.
 */
function mayHaveWritten({ code, status }: DatabaseError): boolean {
  return code === 'unavailable' || code === 'internal' || (code === 'response_unexpected' && status >= 500);
}

/**
 * Turns a failed response into an error. If the caller may need the headers, the response becomes the error's `cause`.
 */
async function errorOf(response: Response): Promise<DatabaseError> {
  const { status, headers } = response;
  const text = await response.text();
  const problem = headers.get('Content-Type')?.includes('problem+json')
    ? (parse(text) as Problem & ErrorFacts)
    : undefined;
  // Ignore `Retry-After` in a node's 503: it always asks for a second, although most causes pass much sooner.
  const retryAfterMs = problem?.code && status === 503 ? undefined : pauseOf(headers.get('Retry-After'));
  if (problem?.code) {
    // Remove the name of a live query from the text. The client numbers these queries itself, so their names mean
    // nothing to its user.
    const detail = problem.query ? problem.reason! : problem.detail;
    const hasPositions = problem.code === 'position_unknown' || problem.code === 'key_not_found';
    return new DatabaseError({ ...problem, detail, retryAfterMs }, hasPositions ? response : undefined);
  }
  const detail = `Something other than a node responded with ${status}. Check url, and the proxy if there is one.`;
  return new DatabaseError({ code: 'response_unexpected', status, detail, retryAfterMs }, response);
}

/**
 * Converts a `Retry-After` header, which has seconds or a date, to milliseconds. Returns undefined if it is missing,
 * invalid or in the past.
 */
function pauseOf(field: string | null): number | undefined {
  const pauseMs = Number(field) * 1_000 || Date.parse(field!) - Date.now();
  return pauseMs > 0 ? Math.min(pauseMs, retryAfterMsMax) : undefined;
}

/** Whether the same request may succeed later. */
export function isTransient({ code, status }: DatabaseError): boolean {
  return code === 'unavailable' || [408, 429, 502, 503, 504].includes(status);
}

/**
 * Sleeps with exponential backoff, or until the signal aborts. Random jitter keeps clients from all retrying at once.
 */
export async function backOff(failures: number, signal: AbortSignal, atLeastMs = 0): Promise<void> {
  const pauseMs = atLeastMs + Math.min(firstPauseMs * 2 ** failures, longestPauseMs) * (0.5 + Math.random() / 2);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const paused = new Promise((resolve) => {
    timer = setTimeout(resolve, pauseMs);
  });
  await unlessAborted(paused, signal).catch(() => clearTimeout(timer));
}

export function unlessAborted<R>(promise: Promise<R>, signal: AbortSignal): Promise<R> {
  return new Promise((resolve, reject) => {
    const release = onAbort(signal, () => reject(signal.reason));
    void promise.then(resolve, reject).finally(release);
  });
}

/**
 * Runs `work` with a signal that aborts when `outer` does, or after `timeoutMs`. `work` can call `restart` to reset the
 * timeout.
 */
export async function withTimeout<R>(
  timeoutMs: number,
  outer: AbortSignal | undefined,
  work: (signal: AbortSignal, restart: () => void) => Promise<R>,
): Promise<R> {
  const controller = new AbortController();
  const abort = () => controller.abort();
  const release = onAbort(outer, abort);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const restart = () => {
    clearTimeout(timer);
    timer = setTimeout(abort, timeoutMs);
  };
  restart();
  try {
    return await work(controller.signal, restart);
  } finally {
    clearTimeout(timer);
    release();
  }
}

/**
 * Calls `listener` when the signal aborts, or at once if it already has. Returns a function that removes the listener.
 */
function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  signal?.addEventListener('abort', listener);
  return () => signal?.removeEventListener('abort', listener);
}
