import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { promisify } from 'node:util';
import type { DuckDBConnection } from '@duckdb/node-api';
import { procFile, sqlProcessesOf } from '../../test/support/nodes/sql-processes.ts';
import { checkedMs, type Stage } from '../stage.ts';
import { Kcat } from './log-readers.ts';
import { linesOf, program } from './nodes.ts';
import { startDuckDb } from './peers.ts';
import { checkRows, type Rows } from './products.ts';

/** A statement in which `TOPIC` stands for the topic, with the result that plain JavaScript gives. */
export interface TopicQuestion {
  readonly topic: string;
  readonly sql: string;
  /** The statement for DuckDB, if that has a faster way to say it. */
  readonly duckSql?: string;
  readonly expected: Rows;
}

const lookEveryMs = 100;

/** Times SQL on a topic, by `bitacora sql` and by kcat with DuckDB. */
export class LogSql {
  /** The highest sum of the peaks of a command and of its SQL process, which Linux tells. */
  peakMib = 0;
  readonly duckDb: DuckDBConnection;
  readonly #stage: Stage;
  readonly #kcat: Kcat;
  readonly #flags: readonly string[];

  private constructor(stage: Stage, kcat: Kcat, duckDb: DuckDBConnection, flags: readonly string[]) {
    this.duckDb = duckDb;
    this.#stage = stage;
    this.#kcat = kcat;
    this.#flags = flags;
  }

  static async start(stage: Stage, flags: readonly string[] = []): Promise<LogSql> {
    const sql = new LogSql(stage, await Kcat.find(stage, stage.kafka), await startDuckDb(stage), flags);
    // The first statement after an installation creates PGlite's files.
    await sql.#command('select 1');
    sql.peakMib = 0;
    return sql;
  }

  /** Returns both programs, for `Stage.alternate`. */
  programsFor(question: TopicQuestion) {
    return { bitacora: () => this.ownMs(question), 'kcat with DuckDB': () => this.#peerMs(question) };
  }

  ownMs(question: TopicQuestion): Promise<number> {
    const statement = question.sql.replace('TOPIC', `"${question.topic}"`);
    return checkedMs(
      () => this.#command(statement),
      (rows) => checkRows(rows, question),
    );
  }

  #peerMs(question: TopicQuestion): Promise<number> {
    const { topic, sql, duckSql = sql } = question;
    const file = this.#stage.file('topic.jsonl');
    const work = async (): Promise<Rows> => {
      await this.#kcat.save(topic, file);
      return (await this.duckDb.runAndReadAll(duckSql.replace('TOPIC', `read_ndjson('${file}')`))).getRowsJson();
    };
    return checkedMs(work, (rows) => checkRows(rows, question)).finally(() => rmSync(file, { force: true }));
  }

  async #command(statement: string): Promise<Rows> {
    const flags = ['--broker-list', this.#stage.kafka.brokerList, '--json', ...this.#flags];
    const running = promisify(execFile)(process.execPath, [program, 'sql', ...flags, statement]);
    const ids = [running.child.pid!];
    const peaksKb = new Map<number, number>();
    const timer = setInterval(() => {
      if (ids.length === 1) ids.push(...sqlProcessesOf(ids[0]!));
      for (const id of ids) {
        const [, kb] = /VmHWM:\s+(\d+)/.exec(procFile(id, 'status')) ?? [];
        if (kb !== undefined) peaksKb.set(id, Number(kb));
      }
    }, lookEveryMs);
    const { stdout } = await running.finally(() => clearInterval(timer));
    this.peakMib = Math.max(this.peakMib, [...peaksKb.values()].reduce((sum, kb) => sum + kb, 0) / 1_024);
    return linesOf(stdout).map((line) => Object.values(JSON.parse(line)));
  }
}

/** Counts rows and adds their amounts, by a name. */
export class Totals {
  readonly #groups = new Map<string, readonly [count: number, cents: number]>();

  /** Lists the name, the count and the sum of each group, in the order of the names. */
  get rows(): [name: string, count: number, sum: number][] {
    const sorted = [...this.#groups].sort(([a], [b]) => (a < b ? -1 : 1));
    return sorted.map(([name, [count, cents]]) => [name, count, cents / 100]);
  }

  add(name: string, count: number, sum: number): void {
    const [earlier, cents] = this.#groups.get(name) ?? [0, 0];
    this.#groups.set(name, [earlier + count, cents + Math.round(sum * 100)]);
  }

  merge(other: Totals): void {
    for (const row of other.rows) this.add(...row);
  }
}
