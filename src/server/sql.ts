import { maySql, prefixesOf, sqlRightsOf } from '../runtime/access.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { withCommas } from '../runtime/with-commas.ts';
import { type SqlClient, type SqlDemand, SqlService, type SqlServiceOptions } from '../sql/service.ts';
import type { MemoryBudget } from '../table/memory/memory-budget.ts';
import type { Config } from './config.ts';
import type { ClientTables, Tables } from './tables.ts';

interface SqlParts extends Pick<SqlServiceOptions, 'onGrowth' | 'clock' | 'logger' | 'metrics'> {
  readonly config: Config;
  readonly memory: MemoryBudget;
}

export function sqlServiceOf({ config, memory, onGrowth, clock, logger, metrics }: SqlParts): SqlService {
  return new SqlService({
    processesMax: config.sqlProcessesMax,
    bytesMax: config.sqlMemoryMax,
    tablesBytesMax: memory.bytesMax,
    timeoutMs: config.sqlTimeoutMs,
    idleMs: config.sqlIdleMs,
    ...{ onGrowth, clock, logger, metrics },
  });
}

/**
 * Returns the SQL processes that a node should expect from its start on. Without a SQL port or a setting for its memory,
 * SQL may never be used. Without an access file, all clients have the same rights and share one process.
 */
export function expectedSql(sql: SqlService, { sqlPort, sqlMemoryMax, accessFile }: Config): SqlDemand | undefined {
  if (sqlPort === undefined && sqlMemoryMax === undefined) return undefined;
  return sql.demandOf(accessFile === undefined ? 1 : Number.POSITIVE_INFINITY);
}

/**
 * Returns the object through which SQL reaches the tables with a client's rights. `login` is the result of `Access.enter`, or `tables` itself if
 * there is no access control. The object looks up the token's current rights at each use, so a connection may keep it.
 */
export function sqlClientOf(login: ClientTables, tables: Tables): SqlClient {
  const { client } = login;
  const { unopened } = tables;
  const allows = (name: string): boolean => client === undefined || maySql(client.latestEntry(), name);
  const isOpen = (name: string): boolean => tables.all.some((table) => table.name === name || table.views.has(name));
  return {
    rights() {
      const rights = client && sqlRightsOf(client.latestEntry());
      if (rights !== '') return rights ?? 'all';
      client!.audit('sql', '*');
      throw new BitacoraError(
        'access_denied',
        `"${client!.entry.name}" lacks the right "sql", which SQL needs besides "read".`,
      );
    },
    hold: () => client?.hold?.('queries'),
    async tables() {
      const views = tables.views.filter((name) => !tables.named(name).view!.hasClaims);
      const names = new Set([...tables.all.map(({ name }) => name), ...views, ...((await unopened?.names()) ?? [])]);
      return [...names].filter(allows).map((name) => ({ name, isOpen: isOpen(name) }));
    },
    view: (name) => (tables.views.includes(name) ? tables.named(name) : undefined),
    noticesOf(name) {
      const doubts = (unopened?.doubtsOf(name) ?? []).map((doubt) => `"${name}": ${doubt}`);
      const hidden = tables.all.find((table) => table.name === name)?.status().hiddenOffsets;
      if (hidden === undefined) return doubts;
      const records = hidden === 1 ? '1 record' : `up to ${withCommas(hidden)} records`;
      return [...doubts, `An open transaction hides ${records} of "${name}" until it ends.`];
    },
    async table(name, signal) {
      if (allows(name)) await unopened?.open(name, signal);
      if (allows(name) && isOpen(name)) {
        return (client === undefined ? tables : tables.for({ ...client, entry: client.latestEntry() })).named(
          name,
          'login',
        );
      }
      if (isOpen(name)) client!.audit('sql', name);
      // Only a client that may read the table may learn that it exists.
      if (isOpen(name) && prefixesOf(client!.latestEntry(), 'read', name).length > 0)
        throw new BitacoraError(
          'access_denied',
          `"${client!.entry.name}" lacks the right "sql:${name}", which SQL needs besides "read".`,
        );
      throw new BitacoraError(
        'table_unknown',
        `There is no table ${JSON.stringify(name.slice(0, 250))} that you may read with SQL.`,
      );
    },
  };
}
