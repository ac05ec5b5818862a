import { maySql, prefixesOf, sqlRightsOf } from '../runtime/access.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { upTo } from '../runtime/with-commas.ts';
import { type Notice, notice } from '../sql/notice.ts';
import type { SqlClient } from '../sql/service.ts';
import type { TableApi } from '../table/api/table-api.ts';
import { auditLineOf } from './audit.ts';
import type { ClientTables, Tables } from './tables.ts';

/**
 * Returns the object through which SQL reaches the tables with a client's rights. `login` is the result of
 * `Access.enter`, or `tables` itself if there is no access control. The object looks up the token's current rights at
 * each use, so a connection may keep it.
 */
export function sqlClientOf(login: ClientTables, tables: Tables): SqlClient {
  const { client } = login;
  const { unopened } = tables;
  const allows = (name: string): boolean => client === undefined || maySql(client.latestEntry(), name);
  const isOpen = (name: string): boolean => tables.kindOf(name) !== undefined;
  const apiOf = (name: string): TableApi =>
    (client === undefined ? tables : tables.for({ ...client, entry: client.latestEntry() })).named(name, 'login');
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
    audit: tables.audit && ((asked) => auditLineOf(tables, login, asked)),
    logLimits: tables.logLimits,
    recordsMode: tables.sqlRecords,
    explored: unopened,
    hold: () => client?.hold?.('queries'),
    async tables() {
      const views = tables.views.filter((name) => !tables.named(name).view!.hasClaims);
      const names = new Set([...tables.all.map(({ name }) => name), ...views, ...((await unopened?.names()) ?? [])]);
      return [...names].filter(allows).map((name) => ({ name, isOpen: isOpen(name) }));
    },
    async estimates() {
      // Only `explore` has topics that are not open, and its one token may read all rows.
      const counts = (await unopened?.recordCounts()) ?? new Map<string, number>();
      for (const { name } of tables.all) {
        const count = allows(name) && isOpen(name) ? await apiOf(name).scans.readableCount() : undefined;
        if (count !== undefined) counts.set(name, count);
      }
      return counts;
    },
    samples: async (names, signal) => (await unopened?.samples(names.filter(allows), signal)) ?? new Map(),
    // `explore` closes the topics that `table` is not asked for.
    openTable: (name) => (unopened === undefined && allows(name) && isOpen(name) ? apiOf(name) : undefined),
    view: (name) => (tables.kindOf(name) === 'view' ? tables.named(name) : undefined),
    // A change of the configuration replaces this list.
    viewsVersion: () => tables.all,
    noticesOf(name) {
      const hidden = tables.kindOf(name) === 'table' ? tables.find(name).replica.follower.hiddenOffsets : 0;
      return topicNotices(name, unopened?.doubtsOf(name) ?? [], hidden);
    },
    hasGuessedTypes: unopened?.hasGuessedTypes,
    async table(name, signal) {
      if (allows(name)) await unopened?.open(name, signal);
      if (allows(name) && isOpen(name)) return apiOf(name);
      if (isOpen(name)) client!.audit('sql', name);
      // Only a client that may read the table may learn that it exists.
      if (isOpen(name) && prefixesOf(client!.latestEntry(), 'read', name).length > 0) {
        throw new BitacoraError(
          'access_denied',
          `"${client!.entry.name}" lacks the right "sql:${name}", which SQL needs besides "read".`,
        );
      }
      throw new BitacoraError(
        'table_unknown',
        `There is no table ${JSON.stringify(name.slice(0, 250))} that you may read with SQL.`,
      );
    },
  };
}

/** Returns the notices about a topic's guessed settings, and about the offsets that open transactions hide. */
export function topicNotices(name: string, doubts: readonly string[], hiddenOffsets: number): Notice[] {
  const notices = doubts.map((doubt) => notice('settings_guessed', `"${name}": ${doubt}`));
  if (hiddenOffsets === 0) return notices;
  const records = upTo(hiddenOffsets, 'record');
  return [...notices, notice('open_transaction', `An open transaction hides ${records} of "${name}" until it ends.`)];
}
