import { deepStrictEqual } from 'node:assert/strict';
import { runWell } from '../../test/support/conformance/program.ts';
import type { Figure } from '../figures.ts';
import { checkedMs, inWords, type Stage } from '../stage.ts';
import {
  batchRecords,
  hourMs,
  type OrderTopic,
  orderTopic,
  rareNumber,
  weekHours,
  weekStartMs,
} from '../support/log-orders.ts';
import { command, commandTimeoutMs, linesOf } from '../support/nodes.ts';
import { requireProgram } from '../support/peers.ts';

const word = rareNumber.toLowerCase();
/**
 * With its default queue, kcat rests for a second whenever that is full. With its default wait, it notices the end of a
 * partition late.
 */
const kcatFlags = '-X queued.min.messages=10000000 -X queued.max.messages.kbytes=1048576 -X fetch.wait.max.ms=10';
/** Makes a process print its peak resident memory. Linux's `maxRSS` would include the memory of the parent process. */
const printsPeak = `data:text/javascript,${encodeURIComponent(String.raw`import fs from 'node:fs';
process.on('exit', () => fs.writeSync(2, /VmHWM:.*\n/.exec(fs.readFileSync('/proc/self/status', 'utf8'))[0]));`)}`;

export async function log(stage: Stage): Promise<Figure[]> {
  const week = await Week.create(stage, stage.size(2_000_000), 3);
  return [await week.search(), await week.failuresByHour()];
}

export async function largeLog(stage: Stage): Promise<Figure[]> {
  const week = await Week.create(stage, stage.size(30_000_000), 1);
  return [await week.search(), await week.failuresByHour(), await week.oldHour(), week.peakMemory()];
}

/** Runs commands and pipelines of kcat on a topic with a week of orders. */
class Week {
  readonly #stage: Stage;
  readonly #orders: OrderTopic;
  readonly #kcat: string;
  readonly #rounds: number;
  readonly #size: string;
  #peakMib = 0;

  private constructor(stage: Stage, orders: OrderTopic, kcat: string, rounds: number) {
    this.#stage = stage;
    this.#orders = orders;
    this.#kcat = kcat;
    this.#rounds = rounds;
    this.#size = `${inWords(orders.batches.length * batchRecords)} records`;
  }

  static async create(stage: Stage, records: number, rounds: number): Promise<Week> {
    const program = { name: 'kcat', file: 'kcat', variable: 'KCAT', howToGet: 'apt-get install kcat' };
    const kcat = await requireProgram(stage, program, '-V');
    return new Week(stage, await orderTopic(stage, records), kcat, rounds);
  }

  search(): Promise<Figure> {
    const check = (ids: number[]): void =>
      deepStrictEqual(
        ids.sort((a, b) => a - b),
        this.#orders.rareIds,
      );
    return this.#compare(`A search in the log, through ${this.#size}`, {
      bitacora: () =>
        checkedMs(
          () => this.#command<{ value: { id: number } }>('search', word),
          (records) => check(records.map(({ value }) => value.id)),
        ),
      'kcat with grep': () =>
        checkedMs(
          () => this.#piped(`grep -i ${word}`),
          (lines) => check(lines.map((line) => JSON.parse(line).id)),
        ),
    });
  }

  failuresByHour(): Promise<Figure> {
    const check = (counts: [hour: string, count: number][]): void =>
      deepStrictEqual(new Map(counts.map(([hour, count]) => [Date.parse(hour), count])), this.#orders.failures);
    const words = ['query', '--where', 'status=failed', '--every', 'at=1h', '--limit', String(weekHours)];
    return this.#compare(`A count by the hour in the log, through ${this.#size}`, {
      bitacora: () =>
        checkedMs(
          () => this.#command<{ at: string; count: number }>(...words),
          (groups) => check(groups.map(({ at, count }) => [at, count])),
        ),
      // The field `at` lies after the 17th quote. This is much faster than jq, but depends on the order of the fields.
      'kcat with grep': () =>
        checkedMs(
          () => this.#piped(`grep -F '"status":"failed"' | cut -d '"' -f 18 | cut -c 1-13 | sort | uniq -c`),
          (lines) => check(lines.map((line) => [`${line.slice(-13)}:00Z`, Number.parseInt(line, 10)])),
        ),
    });
  }

  oldHour(): Promise<Figure> {
    const sinceMs = weekStartMs + 48 * hourMs;
    const untilMs = sinceMs + hourMs;
    const batches = this.#orders.batches.filter(({ timeMs }) => timeMs >= sinceMs && timeMs < untilMs);
    const range = ['--since', new Date(sinceMs).toISOString(), '--until', new Date(untilMs).toISOString()];
    const count = batches.length * batchRecords;
    return this.#compare('A count of one hour five days ago', {
      bitacora: () =>
        checkedMs(
          () => this.#command('search', '--count', ...range),
          (lines) => deepStrictEqual(lines, [{ count }]),
        ),
      kcat: () =>
        checkedMs(
          () => this.#piped('wc -l', `-o s@${sinceMs} -o e@${untilMs}`),
          (lines) => deepStrictEqual(lines.map(Number), [count]),
        ),
    });
  }

  peakMemory(): Figure {
    return { what: 'The peak memory of these commands', unit: 'MiB', rounds: { bitacora: [this.#peakMib] } };
  }

  async #compare<Name extends string>(
    what: string,
    programs: Record<Name | 'bitacora', () => Promise<number>>,
  ): Promise<Figure> {
    return { what, unit: 'ms', rounds: await this.#stage.alternate(programs, this.#rounds) };
  }

  /** Runs a command on the topic, and returns its lines of JSON. */
  async #command<Line>(...words: string[]): Promise<Line[]> {
    const place = ['--broker-list', this.#stage.kafka.brokerList, '--topics', this.#orders.name, '--json'];
    const { stdout, stderr } = await command([...words, ...place], ['--import', printsPeak]);
    for (const [, kib] of stderr.matchAll(/VmHWM:\s+(\d+) kB/g)) {
      this.#peakMib = Math.max(this.#peakMib, Number(kib) / 1_024);
    }
    return linesOf(stdout).map((line) => JSON.parse(line));
  }

  /** Pipes the topic's values into a shell command. The locale `C` makes grep and sort as fast as they get. */
  async #piped(filter: string, range = ''): Promise<string[]> {
    const pipeline = `"$0" -b "$1" -C -t "$2" -e -q ${kcatFlags} ${range} | ${filter}`;
    const words = ['-c', pipeline, this.#kcat, this.#stage.kafka.brokerList, this.#orders.name];
    return linesOf((await runWell('sh', words, { timeoutMs: commandTimeoutMs, env: { LC_ALL: 'C' } })).stdout);
  }
}
