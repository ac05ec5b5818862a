import { type Answer, ask } from '../clients/http-client.ts';
import { until } from '../until.ts';
import { CliProcess, cliModules, dispatchIn } from './cli-process.ts';

export interface ShownTable {
  readonly table: string;
  readonly state: string;
  readonly ready: boolean;
  readonly reason?: string;
  readonly keys?: number;
  readonly completeSince?: string;
  readonly columns?: readonly { readonly complete: boolean }[];
}

/** Sends requests to a running `bitacora explore`, with the token of its link. */
export class RunningExplorer {
  readonly link: string;
  readonly port: number;
  readonly token: string;
  /** Interrupts the command, and resolves with its exit code. */
  readonly stop: () => Promise<number | null>;

  constructor(link: string, stop: RunningExplorer['stop']) {
    const { port, hash } = new URL(link);
    this.link = link;
    this.port = Number(port);
    this.token = hash.slice('#token='.length).split('&')[0]!;
    this.stop = stop;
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
}

/** Runs `bitacora explore` in the test's own process. */
export async function exploreInProcess(
  argv: readonly string[],
  own: Record<string, string> = {},
): Promise<RunningExplorer> {
  const modules = await cliModules();
  const stopping = new AbortController();
  return new Promise((resolve, reject) => {
    const stop = async (): Promise<number | null> => {
      stopping.abort();
      return (await ended).code;
    };
    const ended = dispatchIn(modules, ['explore', '--no-browser', ...argv], { HOME: process.env.HOME, ...own }, '', {
      signal: stopping.signal,
      onOutput: (link) => resolve(new RunningExplorer(link.trim(), stop)),
    });
    ended.then(({ stderr }) => reject(new Error(`explore ended without a link: ${stderr}`)), reject);
  });
}

/** `bitacora explore` as a process. A test that needs no process calls `exploreInProcess`. */
export class Explored extends RunningExplorer {
  readonly process: CliProcess;

  private constructor(process: CliProcess) {
    super(process.stdout.trim(), async () => {
      process.child.kill('SIGINT');
      return (await process.result()).code;
    });
    this.process = process;
  }

  static async start(
    argv: readonly string[],
    environment: Record<string, string> = {},
    program?: readonly string[],
  ): Promise<Explored> {
    const process = new CliProcess({ brokerList: '' }, ['explore', ...argv], environment, program);
    await process.shows('#token=');
    return new Explored(process);
  }
}
