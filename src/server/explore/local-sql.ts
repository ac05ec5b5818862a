import { resultJson, sqlProblem, tablesJson } from '../../doors/http/sql-results.ts';
import { sqlClientOf, topicNotices } from '../../node/sql-client.ts';
import { systemClock } from '../../runtime/clock.ts';
import { messagesOf, type Notice } from '../../sql/notice.ts';
import type { SqlResult } from '../../sql/service.ts';
import type { Statement } from '../../sql/statement.ts';
import type { Table } from '../../table/table.ts';
import { explorerParts, type PartsOptions } from './parts.ts';
import { fixedAt, type Opening, type Wishes } from './topics.ts';
import { UnstoredTopics } from './unstored-topics.ts';

export type { Opening, Wishes };

/**
 * Runs SQL on Kafka's topics inside this process, without opening a port. Results have the same JSON as those of
 * /rpc/sql.
 */
export interface LocalSql {
  /** Lists the topics that Kafka had at the start. */
  readonly topicNames: readonly string[];
  /** Yields the JSON of the result in pieces. */
  run(statement: Statement, signal: AbortSignal): AsyncGenerator<string>;
  /** Returns the JSON of all tables, or of one with its columns. */
  tables(name: string | undefined, signal: AbortSignal): Promise<string>;
  /** Lists the topics that statements have named. An unstored topic has no table. */
  opened(): readonly {
    readonly name: string;
    readonly table?: Table;
    readonly about: Opening;
    readonly notices: readonly string[];
  }[];
  /** Returns the problem document for an error of `run` or `tables`, or undefined if the error is a bug. */
  problemOf(error: unknown): string | undefined;
  stop(): Promise<void>;
}

/** `runsOnce` says that only one statement will run. Rejects with a `FatalError` if Kafka does not list its topics. */
export async function startLocalSql(options: PartsOptions & { readonly runsOnce?: boolean }): Promise<LocalSql> {
  // All topics of the statement get the same range, whether their reads begin at once or their tables open late.
  const startMs = systemClock.nowMs();
  const wishesFor = (topic: string): Wishes => fixedAt(startMs, options.wishesFor?.(topic) ?? {});
  const parts = explorerParts(options.runsOnce ? { ...options, wishesFor } : options);
  const { open, sql, stop } = parts;
  const client = sqlClientOf(open.tables, open.tables);
  // A statement reports it if SQL cannot run.
  sql.warmUp();
  const topicNames = await parts.topicNames('bitacora sql --broker-list HOST:PORT').catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  const mayFillNoTable = options.runsOnce && options.config.sqlRecords !== 'memory';
  let unstored: UnstoredTopics | undefined;
  const noticesOf = (name: string): readonly Notice[] => {
    const topic = unstored?.named.get(name);
    return topic === undefined ? client.noticesOf!(name) : topicNotices(name, topic.about.notes, topic.hiddenOffsets);
  };
  const hasGuessedTypes = (name: string): boolean =>
    (unstored?.named.get(name)?.about ?? open.about(name))?.hasGuessedTypes === true;
  return {
    topicNames,
    async *run(statement, signal) {
      const ending = new AbortController();
      let result: SqlResult | undefined;
      try {
        if (mayFillNoTable) unstored = new UnstoredTopics(parts, topicNames, statement.text, ending.signal);
        result = await sql.run({ ...client, unstored, noticesOf, hasGuessedTypes }, statement, { signal });
        yield* resultJson(result);
      } finally {
        result?.close();
        ending.abort();
      }
    },
    tables: (name, signal) => tablesJson(sql, client, name, signal),
    opened: () =>
      [
        ...[...(unstored?.named ?? [])].map(([name, { about }]) => ({ name, about })),
        ...open.all.map((each) => ({ ...each, name: each.table.name })),
      ].map((each) => ({ ...each, notices: messagesOf(topicNotices(each.name, each.about.notes, 0)) })),
    problemOf: (error) => sqlProblem(error)?.body,
    stop,
  };
}
