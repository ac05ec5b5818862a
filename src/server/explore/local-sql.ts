import { resultJson, sqlProblem, tablesJson } from '../../doors/http/sql-results.ts';
import { sqlClientOf } from '../../node/sql-client.ts';
import type { Statement } from '../../sql/statement.ts';
import type { Table } from '../../table/table.ts';
import { explorerParts, type PartsOptions } from './parts.ts';
import type { Opening, Wishes } from './topics.ts';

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
  opened(): readonly { readonly table: Table; readonly about: Opening }[];
  /** Returns the problem document for an error of `run` or `tables`, or undefined if the error is a bug. */
  problemOf(error: unknown): string | undefined;
  stop(): Promise<void>;
}

/** Rejects with a `FatalError` if Kafka does not list its topics. */
export async function startLocalSql(options: PartsOptions): Promise<LocalSql> {
  const { open, sql, topicNames, stop } = explorerParts(options);
  const client = sqlClientOf(open.tables, open.tables);
  // A statement reports it if SQL cannot run.
  sql.warmUp();
  return {
    topicNames: await topicNames('bitacora sql --broker-list HOST:PORT').catch(async (error: unknown) => {
      await stop();
      throw error;
    }),
    async *run(statement, signal) {
      const result = await sql.run(client, statement, { signal });
      try {
        yield* resultJson(result);
      } finally {
        result.close();
      }
    },
    tables: (name, signal) => tablesJson(sql, client, name, signal),
    opened: () => open.all,
    problemOf: (error) => sqlProblem(error)?.body,
    stop,
  };
}
