import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { createInterface } from 'node:readline';
import { until } from '../until.ts';

/** The body of a response to a query. */
export interface LiveResult {
  readonly entries: readonly { readonly key: string; readonly value: unknown }[];
  readonly groups?: readonly object[];
  readonly count?: number;
  readonly after?: string;
  readonly position: string;
  readonly hints?: readonly { readonly code: string }[];
}

export interface LiveEvent {
  readonly name: string;
  readonly result?: LiveResult;
  readonly error?: { readonly status: number; readonly code: string };
}

export interface LiveStreamOptions {
  /** The query of the URL. */
  readonly parameters?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The members of a result that cause an event if they differ. */
export function contentOf({ entries, groups, count, after }: LiveResult): object {
  return { entries, groups, count, after };
}

/** A client of `POST /rpc/live` that keeps all that it gets. */
export class LiveStream {
  readonly response: IncomingMessage;
  readonly lines: string[] = [];
  readonly events: LiveEvent[] = [];
  hasEnded = false;
  readonly #request: ClientRequest;

  private constructor(sent: ClientRequest, response: IncomingMessage) {
    this.#request = sent;
    this.response = response;
    createInterface({ input: response })
      .on('line', (line) => {
        this.lines.push(line);
        if (/^(data: )?\{/.test(line)) this.events.push(JSON.parse(line.replace(/^data: /, '')));
      })
      .on('error', () => {});
    response.on('close', () => {
      this.hasEnded = true;
    });
  }

  /** Rejects with the status and the body if the node refuses. */
  static async open(
    port: number,
    queries: object,
    { parameters = '', headers = {} }: LiveStreamOptions = {},
  ): Promise<LiveStream> {
    const sent = request({
      host: '127.0.0.1',
      port,
      method: 'POST',
      path: `/rpc/live?${parameters}`,
      headers,
      agent: false,
    });
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      sent.on('response', resolve).on('error', reject).end(JSON.stringify({ queries }));
    });
    if (response.statusCode === 200) return new LiveStream(sent, response);
    throw new Error(`${response.statusCode} ${Buffer.concat(await response.toArray())}`);
  }

  eventsOf(name: string): LiveEvent[] {
    return this.events.filter((event) => event.name === name);
  }

  latest(name: string): LiveResult | undefined {
    return this.events.findLast((event) => event.name === name)?.result;
  }

  /** Resolves with the latest result of the query once the condition holds for it. */
  until(name: string, holds: (result: LiveResult) => boolean = () => true): Promise<LiveResult> {
    const what = () => `another result of "${name}" than ${JSON.stringify(this.eventsOf(name).at(-1))?.slice(0, 500)}`;
    return until(
      () => {
        const result = this.latest(name);
        return result !== undefined && holds(result) && result;
      },
      { what },
    );
  }

  close(): void {
    this.#request.destroy();
  }
}
