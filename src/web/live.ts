import { backOff, type Connection, type Fetch, isTransient, withTimeout } from './connection.ts';
import { DatabaseError, type Problem } from './error.ts';
import { parse } from './json.ts';
import type { Login } from './logins.ts';
import { socketOrStream } from './socket.ts';

/**
 * Receives the errors of a live query. If `willRetry` is true, the query continues, and its next result is delivered
 * even if unchanged. Otherwise the query has ended.
 */
export type LiveErrorListener = (error: DatabaseError, willRetry: boolean) => void;

interface Subscription {
  /** The JSON of the query, with its table. */
  readonly query: string;
  readonly onResult: (result: never) => void;
  readonly onError: LiveErrorListener;
  /** The data of the last result, as JSON. A new result with the same data is not delivered. */
  last?: string;
}

interface Line {
  readonly name: string;
  readonly result: Readonly<Record<string, unknown>>;
  readonly error?: Problem;
}

/**
 * The backoff is reset only after a stream has lasted this long, even if it had results. Each new stream makes the node
 * send all results again.
 */
const steadyMs = 5_000;

/** All live queries of a client. They share one stream. */
export class LiveQueries {
  readonly #connection: Connection;
  readonly #silenceMs: number;
  readonly #subscriptions = new Set<Subscription>();
  readonly #via: Fetch;
  #running: AbortController | undefined;
  /** The user for whom the stream was last opened. */
  #user: string | undefined;
  /** The claims with which the stream was opened. They are undefined while a new stream waits for its token. */
  #claims: string | undefined;
  /**
   * Whether the user has left the page. The stream is closed then, because a page in the back/forward cache would keep
   * its connection open.
   */
  #isPageLeft = false;

  constructor(connection: Connection, silenceMs: number) {
    this.#connection = connection;
    this.#silenceMs = silenceMs;
    this.#via = socketOrStream(silenceMs);
  }

  /** Returns a function that ends the subscription. */
  add(subscription: Subscription): () => void {
    this.#subscriptions.add(subscription);
    this.#restart();
    return () => {
      if (this.#subscriptions.delete(subscription)) this.#restart();
    };
  }

  /** Reopens the stream if it was opened for another user than this login's, or with other claims. */
  follow({ claims }: Login): void {
    if (this.#claims !== undefined && claims !== this.#claims) this.#restart();
  }

  /** Records the login of a new stream. Another user gets every result, even one that equals the former user's. */
  #openAs({ user, claims }: Login): void {
    if (user !== this.#user) for (const subscription of this.#subscriptions) subscription.last = '';
    this.#user = user;
    this.#claims = claims;
  }

  /** Restarts the stream. All restarts in one turn of the event loop lead to one request. */
  #restart(): void {
    this.#running?.abort();
    this.#claims = undefined;
    this.#running = new AbortController();
    const { signal } = this.#running;
    const page = globalThis as Partial<EventTarget>;
    const toggle = () => {
      this.#isPageLeft = !this.#isPageLeft;
      this.#restart();
    };
    if (this.#isPageLeft) {
      page.addEventListener?.('pageshow', toggle, { signal });
    } else if (this.#subscriptions.size > 0) {
      page.addEventListener?.('pagehide', toggle, { signal });
      queueMicrotask(() => void this.#run(signal));
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    let failures = 0;
    while (!signal.aborted && this.#subscriptions.size > 0) {
      const all = [...this.#subscriptions];
      const startMs = performance.now();
      let retryAfterMs: number | undefined;
      try {
        await this.#stream(all, signal, (line) => this.#deliver(all[+line.name]!, line));
      } catch (thrown) {
        if (signal.aborted) return;
        const error = thrown as DatabaseError;
        retryAfterMs = error.retryAfterMs;
        if (this.#isRefusal(error)) await this.#endRefused(all, signal);
        else for (const subscription of all) this.#fail(subscription, error, true);
      }
      if (performance.now() - startMs > steadyMs) failures = 0;
      await backOff(failures++, signal, retryAfterMs);
    }
  }

  /**
   * Opens a stream for the queries, and calls `onLine` for each line. Throws when the stream ends. If the cause may be
   * an expired token that can be renewed, it returns instead, so that the caller reconnects without reporting an error.
   * Without `onLine`, it only tests whether the node accepts the queries.
   */
  #stream(subscriptions: readonly Subscription[], outer: AbortSignal, onLine?: (line: Line) => void): Promise<void> {
    const body = `{"queries":{${subscriptions.map(({ query }, name) => `"${name}":${query}`)}}}`;
    const connection = this.#connection;
    const request = { method: 'POST', path: '/live', body, via: this.#via, onLogin: this.#openAs.bind(this) };
    return withTimeout(this.#silenceMs, outer, (signal, restart) =>
      connection.send(request, signal, async (response) => {
        const reader = response.body!.getReader();
        const decoder = new TextDecoder();
        let hasResults = false;
        try {
          for (let rest = ''; onLine; ) {
            const { done, value } = await reader.read();
            if (done && hasResults && connection.logins.canRenew) return;
            if (done || signal.aborted) throw new Error('The stream has ended.');
            restart();
            const lines = decoder.decode(value, { stream: true }).split('\n');
            lines[0] = rest + lines[0];
            rest = lines.pop()!;
            if (connection.logins.followsUser) {
              // Deliver nothing after a change of user. Other claims count only at a heartbeat, which is an empty line,
              // because a function that makes a new token at each call would otherwise keep all results back.
              const login = await connection.logIn(signal);
              if (login.user !== this.#user || lines.includes('')) this.follow(login);
              signal.throwIfAborted();
            }
            for (const line of lines.filter((each) => each.trim())) {
              onLine(parse(line) as Line);
              hasResults = true;
            }
          }
        } finally {
          await reader.cancel().catch(() => {});
        }
      }),
    );
  }

  #isRefusal(error: DatabaseError): boolean {
    const { code, status } = error;
    return code === 'login_required'
      ? !this.#connection.logins.canRenew
      : status === 501 || (status < 500 && !isTransient(error));
  }

  /**
   * Finds and ends the queries that the node refuses. One invalid query, or one too many, fails the whole request. So
   * this repeats the request with one more query each time, oldest first.
   */
  async #endRefused(all: readonly Subscription[], signal: AbortSignal): Promise<void> {
    const accepted: Subscription[] = [];
    for (const subscription of all) {
      try {
        await this.#stream([...accepted, subscription], signal);
        accepted.push(subscription);
      } catch (error) {
        if (!this.#isRefusal(error as DatabaseError)) return;
        this.#fail(subscription, error as DatabaseError, false);
      }
    }
  }

  #deliver(subscription: Subscription, { result, error }: Line): void {
    if (error) {
      this.#fail(subscription, new DatabaseError(error), true);
      return;
    }
    // Skip a result that equals the last one, because the node sends all results again after each reconnect.
    const text = JSON.stringify([result.entries, result.groups, result.count, result.after]);
    if (text !== subscription.last) this.#notify(subscription, () => subscription.onResult(result as never));
    subscription.last = text;
  }

  #fail(subscription: Subscription, error: DatabaseError, willRetry: boolean): void {
    subscription.last = '';
    this.#notify(subscription, () => {
      if (!willRetry) {
        this.#subscriptions.delete(subscription);
        if (this.#subscriptions.size === 0) this.#running?.abort();
      }
      subscription.onError(error, willRetry);
    });
  }

  /**
   * Calls a listener in a microtask. If the listener throws, the error is uncaught, as with DOM events, and the stream
   * continues.
   */
  #notify(subscription: Subscription, call: () => void): void {
    queueMicrotask(() => {
      if (this.#subscriptions.has(subscription)) call();
    });
  }
}
