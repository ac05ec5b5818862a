import { type Answer, ask } from '../clients/http-client.ts';
import { until } from '../until.ts';
import { CliProcess } from './cli-process.ts';

export interface ShownTable {
  readonly table: string;
  readonly state: string;
  readonly ready: boolean;
  readonly reason?: string;
  readonly keys?: number;
  readonly completeSince?: string;
  readonly columns?: readonly { readonly complete: boolean }[];
}

/** `bitacora explore` as a process, and requests with the token of its link. */
export class Explored {
  readonly process: CliProcess;
  readonly port: number;
  readonly token: string;

  private constructor(process: CliProcess, link: URL) {
    this.process = process;
    this.port = Number(link.port);
    this.token = link.hash.slice('#token='.length).split('&')[0]!;
  }

  static async start(
    argv: readonly string[],
    environment: Record<string, string> = {},
    program?: readonly string[],
  ): Promise<Explored> {
    const process = new CliProcess({ brokerList: '' }, ['explore', ...argv], environment, program);
    await process.shows('#token=');
    return new Explored(process, new URL(process.stdout.trim()));
  }

  ask(method: string, path: string, body?: object): Promise<Answer> {
    const headers = { Authorization: `Bearer ${this.token}` };
    return ask(this, method, path, { headers, ...(body && { body: JSON.stringify(body) }) });
  }

  open(topic: string, settings?: object): Promise<Answer> {
    return this.ask('PUT', `/explore/table?topic=${topic}`, settings);
  }

  async tables(): Promise<ShownTable[]> {
    return (await this.ask('GET', '/tables')).json().tables as ShownTable[];
  }

  /** Opens the topic, and waits until its table is ready or has given up. */
  async read(topic: string, settings?: object): Promise<ShownTable> {
    const { status, text } = await this.open(topic, settings);
    if (status !== 200) throw new Error(text);
    return this.settled(topic);
  }

  settled(topic: string): Promise<ShownTable> {
    return until(async () =>
      (await this.tables()).find(({ table, ready, state }) => table === topic && (ready || state === 'refused')),
    );
  }

  /** Resolves with the exit code. */
  async stop(): Promise<number | null> {
    this.process.child.kill('SIGINT');
    return (await this.process.result()).code;
  }
}
