import { type TableSettings, takesWrites } from '../../node/table-settings.ts';
import { upgradeStepsPlace } from '../../runtime/options/fixed-settings.ts';
import { inMiB } from '../../runtime/size-text.ts';
import type { Config } from '../../server/config/config.ts';
import type { ConfigFile } from '../../server/config/config-file.ts';
import { memoryLimitsOf } from '../../server/memory-plan.ts';

/**
 * Returns the steps of the changelog's newest table that concern a node with these settings. It leaves out the changes
 * that stop the start, because their errors name the step. `given` has the names of the options that the user has set.
 */
export function upgradeSteps(config: Config, file: ConfigFile | undefined, given: ReadonlySet<string>): string[] {
  const { tables, kafka, shard, redisPort, clusterName, peers, zookeeperHost } = config;
  const { memoryMax, sqlProcessesMax } = memoryLimitsOf(config);
  /** Whether the setting has another default than before. With `defaults`, it had today's default already. */
  const hasChanged = (name: string): boolean => !given.has('defaults') && !given.has(name);
  const hasOwn = ({ name }: TableSettings, setting: string): boolean =>
    setting in (file?.tables?.find((each) => each.name === name)?.places ?? {});
  const views = (file?.views ?? []).map(({ settings }) => settings);
  const hasSql = sqlProcessesMax > 0;
  const hasRedis = redisPort !== undefined;

  const steps: string[] = [];
  const add = (applies: boolean, step: string): void => {
    if (applies) steps.push(step);
  };
  const addFor = <T extends { readonly name: string }>(all: readonly T[], test: (each: T) => unknown, step: string) => {
    const names = all.filter(test).map(({ name }) => `"${name}"`);
    add(names.length > 0, `${names.join(', ')}: ${step}`);
  };

  add(
    shard !== undefined,
    'With SHARD, do not restart one node at a time. Start all new nodes beside the old ones, as docs/UPGRADING.md says.',
  );
  add(
    shard === undefined && (!config.mayHostBroker || (peers ?? zookeeperHost) !== undefined),
    'While old and new nodes run together, writes to a table with owners may wait for seconds. Keep that time short.',
  );
  addFor(
    tables,
    (table) => (kafka.sasl ?? kafka.tls) && takesWrites(table),
    'writes need the right DescribeConfigs, and conditions and counters need the rights to TOPIC-members. Run "bitacora doctor" first.',
  );
  add(
    hasChanged('fitMemory') && config.memoryMax === undefined,
    `Tables get less memory: ${inMiB(memoryMax)} MiB on this machine. If they need more, set MEMORY_MAX, or BITACORA_SQL_PROCESSES_MAX=0.`,
  );
  add(
    hasChanged('fitMemory') && !hasSql && config.sqlProcessesMax === undefined,
    'SQL is off, because it does not fit into memory here. To use it, add memory or set BITACORA_SQL_MEMORY_MAX.',
  );
  add(
    config.mayHostBroker && !given.has('brokerFlush'),
    'The embedded broker waits for the disk, which makes writes slower. For tests and caches, set BROKER_FLUSH=interval.',
  );
  add(hasChanged('strictReadiness'), 'A starting node is ready only once all tables answer. Repair unusable tables.');
  add(
    !given.has('strictAtomicReads'),
    'A starting node without a ready peer refuses reads of several keys. Wait for /health/ready, or repeat them.',
  );
  add(
    hasChanged('strictClusterName') &&
      config.hasTablesFromFile &&
      (clusterName ?? peers ?? zookeeperHost) === undefined,
    'If the cluster is named after one of its tables, set that name as "clusterName".',
  );
  add(
    tables.length > 1 && config.defaultTable === undefined,
    `Set "defaultTable: ${tables[0].name}" before you add a table at the top, or reorder the tables.`,
  );
  addFor(
    tables,
    (table) => hasOwn(table, 'topic'),
    'a swap that would lose writes or half of the rows is held back. Swap only after the last node is upgraded.',
  );
  addFor(
    tables,
    (table) => hasChanged('keepPast') && takesWrites(table) && table.keepPast === undefined,
    'a topic that the node creates keeps old values for a day, which takes disk. "keepPast: 0" turns that off.',
  );
  addFor(
    tables,
    (table) => hasChanged('newestSchema') && table.newestSchema && !hasOwn(table, 'newestSchema'),
    'older rows get the defaults of the newest schema, and a registry must answer at the first start. "newestSchema: false" turns that off.',
  );
  addFor(
    tables,
    () => hasSql && hasChanged('strictColumns'),
    'in SQL, a value that does not fit its declared type is NULL and stands in the new column _unfit. Times are never texts.',
  );
  addFor(
    tables,
    ({ rows }) => hasSql && hasChanged('sqlRecords') && rows === 'records',
    'SQL fails if it cannot read all records that it needs. Give tokens the right "history", or set "sqlRecords: memory".',
  );
  add(
    hasRedis && hasChanged('redisAtomicMset'),
    'MSET is atomic or refused. For keys in several partitions, set "redisAtomicMset: false".',
  );
  add(hasRedis, 'A Redis client that selects another database than 0 can use no keys. Let it use database 0.');
  addFor(
    tables,
    (table) => takesWrites(table) && /^(int|long|float|double|uuid|protobuf|\w+-window.*)$/.test(table.keyFormat),
    'the Redis and Avro ports refuse a write under the text of a key. Send the stored bytes of the key, or use HTTP.',
  );
  add(
    config.accessFile !== undefined || views.length > 0,
    'A running node withdraws the changed lines, views and issuers of a file that has a mistake. Check files before you save them.',
  );
  addFor(
    views,
    ({ insert, update, bytesMax }) => !given.has('defaults') && (insert ?? update) && bytesMax === undefined,
    'users cannot enlarge their rows beyond 16 MiB together. Set "bytesMax" if they need more.',
  );
  addFor(views, ({ insert }) => insert, 'a repeated insert may get 409, which means that the first one is stored.');
  return steps;
}

/** Returns the steps under a title, or no line if there are none. */
export function upgradeStepLines(steps: readonly string[]): string[] {
  const title = `If you upgrade from the previous release, these changes concern your settings. ${upgradeStepsPlace}, also for clients and commands.`;
  return steps.length === 0 ? [] : [title, ...steps.map((step) => `- ${step}`)];
}
