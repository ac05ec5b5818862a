import { deepStrictEqual } from 'node:assert/strict';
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
import { Kcat, MeasuredCommands } from '../support/log-readers.ts';

const word = rareNumber.toLowerCase();

export async function log(stage: Stage): Promise<Figure[]> {
  const week = await Week.create(stage, stage.size(2_000_000), 3);
  return [await week.search(), await week.failuresByHour()];
}

export async function largeLog(stage: Stage): Promise<Figure[]> {
  const week = await Week.create(stage, stage.size(30_000_000), 1);
  return [await week.search(), await week.failuresByHour(), await week.oldHour(), week.commands.peakMemory];
}

/** Runs commands and pipelines of kcat on a topic with a week of orders. */
class Week {
  readonly #stage: Stage;
  readonly #orders: OrderTopic;
  readonly #kcat: Kcat;
  readonly #rounds: number;
  readonly #size: string;
  readonly commands: MeasuredCommands;

  private constructor(stage: Stage, orders: OrderTopic, kcat: Kcat, rounds: number) {
    this.commands = new MeasuredCommands(stage.kafka);
    this.#stage = stage;
    this.#orders = orders;
    this.#kcat = kcat;
    this.#rounds = rounds;
    this.#size = `${inWords(orders.batches.length * batchRecords)} records`;
  }

  static async create(stage: Stage, records: number, rounds: number): Promise<Week> {
    const kcat = await Kcat.find(stage, stage.kafka);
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

  async #compare<Name extends string>(
    what: string,
    programs: Record<Name | 'bitacora', () => Promise<number>>,
  ): Promise<Figure> {
    return { what, unit: 'ms', rounds: await this.#stage.alternate(programs, this.#rounds) };
  }

  #command<Line>(...words: string[]): Promise<Line[]> {
    return this.commands.run(this.#orders.name, ...words);
  }

  #piped(filter: string, range = ''): Promise<string[]> {
    return this.#kcat.piped(`-C -t ${this.#orders.name} ${range}`, filter);
  }
}
