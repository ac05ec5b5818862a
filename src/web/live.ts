import { backOff, type Connection, type Fetch, isTransient, withTimeout } from './connection.ts';
import { DatabaseError, type Problem } from './error.ts';
import { parse } from './json.ts';
import type { Login } from './logins.ts';
import { type SocketResponse, socketOrStream } from './socket.ts';
import { withTopicId } from './topic-ids.ts';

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
  /** The query's name in the current stream. */
  name?: number;
  /** Whether the node has refused to add the query for now. In a first message, it would fail the others too. */
  isPutOff?: boolean;
}

interface Line {
  readonly name: string;
  readonly result: Readonly<Record<string, unknown>>;
  readonly topicId?: string;
  readonly error?: Problem;
  /** Whether the node has not added the query of a later message. */
  readonly refused?: boolean;
}

/**
 * The backoff is reset only after a stream has lasted this long, even if it had results. Each new stream makes the node
 * send all results again.
 */
const steadyMs = 5_000;
/** A query that the node has refused for now is sent again after the backoff for this many failures: 1.6 to 3.2 s. */
const resendFailures = 5;

const bodyOf = (members: readonly (readonly [name: number, query: string | null])[]): string =>
  `{"queries":{${members.map(([name, query]) => `"${name}":${query}`)}}}`;

/** All live queries of a client. They share one stream. A WebSocket takes changes, and an HTTP stream is reopened. */
export class LiveQueries {
  readonly #connection: Connection;
  readonly #silenceMs: number;
  readonly #subscriptions = new Set<Subscription>();
  readonly #via: Fetch;
  #running: AbortController | undefined;
  /** The subscriptions by their names. A stream never uses a name twice, so a late result finds no other listener. */
  #named: Subscription[] = [];
  /** Sends a message, while a WebSocket is open. */
  #send: SocketResponse['send'];
  /** The members of the next message, by name: the JSON of a query to add, or null for a query to remove. */
  readonly #changes = new Map<number, string | null>();
  /** The login with which the stream was last opened. */
  #login: Login | undefined;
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
    subscription.name = this.#named.push(subscription) - 1;
    this.#change(subscription, subscription.query);
    return () => {
      if (this.#subscriptions.delete(subscription)) this.#change(subscription, null);
    };
  }

  /** Reopens the stream if it was opened for another user than this login's, or with other claims. */
  follow({ claims }: Login): void {
    if (this.#claims !== undefined && claims !== this.#claims) this.#restart();
  }

  /** Records the login of a new stream. Another user gets every result, even one that equals the former user's. */
  #openAs(login: Login): void {
    if (login.user !== this.#login?.user) for (const subscription of this.#subscriptions) subscription.last = '';
    this.#login = login;
    this.#claims = login.claims;
  }

  /** Adds or removes a query. All changes in one turn of the event loop lead to one message. */
  #change({ name }: Subscription, query: string | null): void {
    const changes = this.#changes;
    if (!query) delete this.#named[name!];
    changes.set(name!, query);
    queueMicrotask(() => {
      if (changes.size === 0) return;
      if (this.#send && this.#subscriptions.size > 0) this.#send(bodyOf([...changes]), () => this.#restart());
      else this.#restart();
      changes.clear();
    });
  }

  /** Restarts the stream. All restarts in one turn of the event loop lead to one request. */
  #restart(): void {
    this.#running?.abort();
    this.#claims = this.#send = undefined;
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
      this.#named = [...this.#subscriptions].sort((a, b) => +!!a.isPutOff - +!!b.isPutOff);
      const all = this.#named.filter((subscription, name) => {
        subscription.name = name;
        if (name === 0) subscription.isPutOff = false;
        return !subscription.isPutOff;
      });
      const startMs = performance.now();
      let retryAfterMs: number | undefined;
      try {
        await this.#stream(all, signal, true);
      } catch (thrown) {
        if (signal.aborted) return;
        const error = thrown as DatabaseError;
        retryAfterMs = error.retryAfterMs;
        if (this.#isRefusal(error)) await this.#endRefused(all, signal);
        else for (const subscription of this.#subscriptions) this.#fail(subscription, error, true);
      }
      if (performance.now() - startMs > steadyMs) failures = 0;
      await backOff(failures++, signal, retryAfterMs);
    }
  }

  /**
   * Opens a stream for the queries, and delivers its lines. Throws when the stream ends. If the cause may be
   * an expired token that can be renewed, it returns instead, so that the caller reconnects without reporting an error.
   * Without `delivers`, it only tests whether the node accepts the queries.
   */
  #stream(subscriptions: readonly Subscription[], outer: AbortSignal, delivers?: boolean): Promise<void> {
    const body = bodyOf(subscriptions.map(({ query }, name) => [name, query]));
    const connection = this.#connection;
    const request = { method: 'POST', path: '/live', body, via: this.#via, onLogin: this.#openAs.bind(this) };
    return withTimeout(this.#silenceMs, outer, (signal, restart) =>
      connection.send(request, signal, async (response: SocketResponse) => {
        const reader = response.body!.getReader();
        const decoder = new TextDecoder();
        let hasResults = false;
        try {
          for (const each of delivers ? this.#subscriptions : []) {
            if (each.isPutOff) this.#change(each, each.query);
            // An HTTP stream takes no later messages, so its next request must have the query.
            if (!response.send) each.isPutOff = false;
          }
          for (let rest = ''; delivers; ) {
            signal.throwIfAborted();
            this.#send = response.send;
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
              // The node also begins its answer to each later message with an empty line.
              const login = await connection.logIn(signal);
              if (login.user !== this.#login!.user || lines.includes('')) this.follow(login);
              signal.throwIfAborted();
            }
            for (const line of lines.filter((each) => each.trim())) {
              await this.#deliver(parse(line) as Line, signal);
              hasResults = true;
            }
          }
        } finally {
          this.#send = undefined;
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
   * this repeats the request with more queries each time, oldest first. The step doubles after a success, and halves
   * after a refusal, so that hundreds of queries take few requests.
   */
  async #endRefused(rest: Subscription[], signal: AbortSignal): Promise<void> {
    const accepted: Subscription[] = [];
    for (let step = 1; rest.length > 0; ) {
      try {
        await this.#stream([...accepted, ...rest.slice(0, step)], signal);
        accepted.push(...rest.splice(0, step));
        step *= 2;
      } catch (error) {
        if (!this.#isRefusal(error as DatabaseError)) return;
        if (step > 1) step /= 2;
        else this.#fail(rest.shift()!, error as DatabaseError, false);
      }
    }
  }

  async #deliver({ name, result, topicId, error: problem, refused }: Line, signal: AbortSignal): Promise<void> {
    const subscription = this.#named[+name];
    if (!subscription || signal.aborted) return;
    subscription.isPutOff = !!refused;
    if (problem) {
      const error = new DatabaseError(problem);
      const willRetry = !refused || !this.#isRefusal(error);
      if (refused && error.status === 403) {
        // Another token may have the right, and a socket cannot change its token.
        const login = this.#login!;
        this.#connection.logins.refuse(login);
        if ((await this.#connection.logIn(signal)).token !== login.token) return this.#restart();
      }
      this.#fail(subscription, error, willRetry);
      if (refused && willRetry) {
        const named = this.#named;
        void backOff(resendFailures, signal).then(() => {
          if (this.#send && this.#named === named && named[+name] === subscription) {
            this.#change(subscription, subscription.query);
          }
        });
      }
      return;
    }
    // Skip a result that equals the last one, because the node sends all results again after each reconnect.
    const text = JSON.stringify([result.entries, result.groups, result.count, result.after, topicId]);
    for (const entry of (result.entries ?? []) as object[]) withTopicId(entry, topicId);
    if (text !== subscription.last) this.#notify(subscription, () => subscription.onResult(result as never));
    subscription.last = text;
  }

  #fail(subscription: Subscription, error: DatabaseError, willRetry: boolean): void {
    subscription.last = '';
    this.#notify(subscription, () => {
      if (!willRetry) {
        this.#subscriptions.delete(subscription);
        delete this.#named[subscription.name!];
        if (this.#subscriptions.size === 0) this.#restart();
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
