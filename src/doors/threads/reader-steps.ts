import type { Socket } from 'node:net';
import { plain } from '../../formats/format.ts';
import type { Credentials } from '../../node/access.ts';
import type { Clock } from '../../runtime/clock.ts';
import { type KeyRun, keyStates } from '../../store/key-run.ts';
import type { SharedReader } from '../../store/shared-reader.ts';
import { Exchange, type Routed } from '../http/exchange.ts';
import { isLocalRead, type ReadValues, sendEntry } from '../http/handlers/read.ts';
import { readQuery } from '../http/parameters.ts';
import { topicIdsOf } from '../http/request-head.ts';
import { addDuration, type Durations } from '../http/request-metrics.ts';
import { RequestSteps } from '../http/request-steps.ts';
import { keyRun } from '../http/run-entries.ts';
import { PlainResponse } from '../http/transport/plain-response.ts';
import { Recognizer } from '../http/transport/recognizer.ts';
import { nameTopics, type ResponseWriter } from '../http/transport/response-writer.ts';
import type { WebGuard } from '../http/web-guard.ts';
import { namedTopic } from '../topic-in-positions.ts';
import type { ThreadTables } from './reader-task.ts';

export type ThreadTable = Omit<ThreadTables[number], 'store'> & { readonly reader: SharedReader };

export interface ReaderStepsOptions {
  readonly guard: WebGuard;
  readonly responses: ResponseWriter;
  readonly clock: Clock;
  readonly durations: Durations;
  /** Returns the table with this name, or the first table if `name` is undefined. */
  tableNamed(name: string | undefined): ThreadTable | undefined;
  /** Looks up those keys of `run` that the client may read. The other keys are left to the main thread. */
  find(run: KeyRun, table: ThreadTable, credentials: Credentials | undefined): void;
}

type ReaderExchange = Exchange<Routed, ThreadTable>;

const routes = new Map([['/rpc', { GET: { query: readQuery } }]]);
const ignore = (): void => {};

/** Handles HTTP requests in a reader thread. It answers only reads of a single key that has a value. */
export class ReaderSteps extends RequestSteps<Routed, Credentials | undefined, ThreadTable> {
  readonly #options: ReaderStepsOptions;

  constructor(options: ReaderStepsOptions) {
    super();
    this.#options = options;
  }

  /**
   * Returns a function that tries to answer the request in a chunk from the socket. That function returns false, and
   * has had no effect, if it cannot.
   */
  responder(socket: Socket): (bytes: Buffer) => boolean {
    const { clock, durations } = this.#options;
    const recognizer = new Recognizer(socket);
    return (bytes) => {
      const request = recognizer.read(bytes);
      if (request?.method !== 'GET' || request.path !== '/rpc') return false;
      // Answer only simple requests. `If-None-Match` may give 304, and this thread's metrics count only the status 200.
      if (request.bytes > request.headBytes || request.closes || 'if-none-match' in request.headers) return false;
      const response = new PlainResponse(socket, false, ignore);
      const exchange: ReaderExchange = new Exchange(request, response, routes, clock.monotonicMs());
      try {
        void this.takeSteps(exchange);
      } catch {
        // The main thread will meet the same error, and report it.
      }
      if (response.headersSent) addDuration(durations, (clock.monotonicMs() - exchange.startedMs) / 1_000);
      return response.headersSent;
    };
  }

  protected guard({ request }: ReaderExchange): undefined {
    this.#options.guard.admit(request);
  }

  /** Returns the credentials unchecked. `find` checks them later, together with the right to read the key. */
  protected logIn({ request }: ReaderExchange): Credentials | undefined {
    return request.credentials;
  }

  protected findTable(_operation: Routed, _login: unknown, { table }: ReadValues): ThreadTable | undefined {
    return this.#options.tableNamed(table);
  }

  protected readBody(): undefined {}

  protected handle({ request, response, table }: ReaderExchange, login: Credentials | undefined, values: ReadValues) {
    const { responses, clock, find } = this.#options;
    if (!table?.isPlain || !isLocalRead(values) || table.reader.isStale(clock.nowMs())) return;
    keyRun.beginWith([values.key]);
    find(keyRun, table, login);
    const { topicId } = table.reader;
    const entry = keyRun.states[0] === keyStates.found ? keyRun.entry(0) : undefined;
    if (entry !== undefined && (topicIdsOf(request) ?? topicId) === topicId) {
      nameTopics(response, topicId);
      const place = { format: plain, topic: namedTopic(table), position: table.reader.positionAt(0), fields: '' };
      sendEntry({ api: { responses }, request, response }, entry.open(), place);
    }
    keyRun.end();
  }
}
