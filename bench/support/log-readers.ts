import { runWell } from '../../test/support/conformance/program.ts';
import type { Figure } from '../figures.ts';
import type { Stage } from '../stage.ts';
import { command, commandTimeoutMs, linesOf } from './nodes.ts';
import { requireProgram } from './peers.ts';

interface Broker {
  readonly brokerList: string;
}

/**
 * With its default queue, kcat rests for a second whenever that is full. With its default wait, it notices the end of a
 * partition late.
 */
const kcatFlags = '-X queued.min.messages=10000000 -X queued.max.messages.kbytes=1048576 -X fetch.wait.max.ms=10';
/** Makes a process print its peak resident memory. Linux's `maxRSS` would include the memory of the parent process. */
const printsPeak = `data:text/javascript,${encodeURIComponent(String.raw`import fs from 'node:fs';
process.on('exit', () => fs.writeSync(2, /VmHWM:.*\n/.exec(fs.readFileSync('/proc/self/status', 'utf8'))[0]));`)}`;

/** Runs `search` and `query` on a broker, and notes their peak memory. */
export class MeasuredCommands {
  readonly #broker: Broker;
  #peakMib = 0;

  constructor(broker: Broker) {
    this.#broker = broker;
  }

  get peakMemory(): Figure {
    return { what: 'The peak memory of these commands', unit: 'MiB', rounds: { bitacora: [this.#peakMib] } };
  }

  /** Returns the command's lines of JSON. */
  async run<Line>(topics: string, ...words: string[]): Promise<Line[]> {
    const place = ['--broker-list', this.#broker.brokerList, '--topics', topics, '--json'];
    const { stdout, stderr } = await command([...words, ...place], ['--import', printsPeak]);
    for (const [, kib] of stderr.matchAll(/VmHWM:\s+(\d+) kB/g)) {
      this.#peakMib = Math.max(this.#peakMib, Number(kib) / 1_024);
    }
    return linesOf(stdout).map((line) => JSON.parse(line));
  }
}

export class Kcat {
  readonly #file: string;
  readonly #broker: Broker;

  private constructor(file: string, broker: Broker) {
    this.#file = file;
    this.#broker = broker;
  }

  static async find(stage: Stage, broker: Broker): Promise<Kcat> {
    const program = { name: 'kcat', file: 'kcat', variable: 'KCAT', howToGet: 'apt-get install kcat' };
    return new Kcat(await requireProgram(stage, program, '-V'), broker);
  }

  /** Pipes records into a shell command. The locale `C` makes grep and sort as fast as they get. */
  piped(flags: string, filter: string): Promise<string[]> {
    return this.#run(`${flags} | ${filter}`);
  }

  /** Writes the values of a topic into a file. */
  async save(topic: string, file: string): Promise<void> {
    await this.#run(`-C -t ${topic} > '${file}'`);
  }

  /** Copies the keys and values of a topic into another, with zstd, which bitacora cannot write. */
  async copyWithZstd(from: string, to: string, batchRecords: number): Promise<void> {
    const batching = `-X linger.ms=1000 -X batch.num.messages=${batchRecords}`;
    await this.piped(`-C -t ${from} -K '|'`, `"$0" -b "$1" -P -t ${to} -K '|' -z zstd ${batching}`);
  }

  async #run(rest: string): Promise<string[]> {
    const words = ['-c', `"$0" -b "$1" -e -q ${kcatFlags} ${rest}`, this.#file, this.#broker.brokerList];
    return linesOf((await runWell('sh', words, { timeoutMs: commandTimeoutMs, env: { LC_ALL: 'C' } })).stdout);
  }
}
