import { Shop } from '../../../src/cli/demo/shop.ts';
import type { Tour } from '../../../src/cli/demo/tour.ts';
import { CliProcess } from './cli-process.ts';

/** `bitacora demo` as a process. */
export class Demo {
  readonly process: CliProcess;
  readonly url: string;
  readonly tour: Tour;

  private constructor(process: CliProcess, url: string, tour: Tour) {
    this.process = process;
    this.url = url;
    this.tour = tour;
  }

  static async start(
    argv = ['--port', '0'],
    environment: Record<string, string> = {},
    program?: string,
  ): Promise<Demo> {
    const process = new CliProcess({ brokerList: '' }, ['demo', ...argv], environment, program ? [program] : undefined);
    await process.shows('http://');
    const url = process.stdout.trim();
    const { demo } = (await (await fetch(`${url}/tables`)).json()) as { demo: Tour };
    return new Demo(process, url, demo);
  }

  /** Returns the data with which this run has started. */
  shop(): Shop {
    return new Shop(Date.parse(this.tour.startedAt));
  }

  /** Resolves with the exit code. */
  async stop(): Promise<number | null> {
    this.process.child.kill('SIGINT');
    return (await this.process.result()).code;
  }
}
