import { PGlite } from '@electric-sql/pglite';
import { changeableSettings, ownSettingsName } from '../settings.ts';
import { ArchivedFiles, archiveOf } from './archive.ts';
import { cacheFile, readCache, writeCache } from './data-files.ts';

/**
 * Selects PostgreSQL's built-in locale. With PGlite's C library, `upper` would change the letter ß, which PostgreSQL on
 * Linux leaves as it is. Small segments of the write-ahead log keep the cache small.
 */
const initDbStartParams = [
  '--locale-provider=builtin',
  '--builtin-locale=C.UTF-8',
  '--wal-segsize=1',
  '--set=wal_recycle=off',
];
const databaseName = 'bitacora';
const serverSettings = [
  // PostgreSQL's logging is turned off, because the log would contain the clients' statements.
  'log_min_messages=panic',
  'log_min_error_statement=panic',
  'temp_file_limit=64MB',
  'jit=off',
  // The files are in memory anyway, and each start has to prepare all buffers.
  'shared_buffers=16MB',
];
/**
 * Matches the only volatile functions that a client's statement may call. The others change the session or the
 * database, wait, or run further statements.
 */
const harmlessVolatile =
  '^(random(_normal)?|array_(sample|shuffle)|gen_random_uuid|uuidv[47]|clock_timestamp|timeofday|pg_is_in_recovery|pg_lock_status|pg_stat_get_.*|pg_partition_(tree|ancestors)|pg_sequence_last_value|pg_(\\w*collation|database_collation)_actual_version|pg_jit_available|pg_advisory_unlock_all)$';
/**
 * Statements that redefine the size functions to return NULL. The originals would report the sizes of our empty
 * stand-in tables. The planner inlines the new bodies, so they also apply inside views.
 */
const sizeFunctions =
  `relation_size(regclass) relation_size(regclass,text) total_relation_size(regclass) table_size(regclass)
  indexes_size(regclass) database_size(name) database_size(oid) tablespace_size(name) tablespace_size(oid)`
    .split(/\s+/)
    .map((each) => `create or replace function pg_catalog.pg_${each} returns bigint stable return null::bigint;`);
/**
 * Lets `n_live_tup` show `reltuples`. The planner does not inline a body with a subquery, so there are two functions.
 */
const liveTuples = `create function pg_catalog.estimated_rows(oid) returns bigint stable
    return (select nullif(reltuples, -1)::bigint from pg_class where oid = $1);
  create or replace function pg_catalog.pg_stat_get_live_tuples(oid) returns bigint stable return estimated_rows($1);`;
/**
 * Replaces `current_setting` and `set_config` with versions that know the door's own settings. `set_config` changes a
 * setting only for the rest of the statement, and reports the call in a notice, so that the door can check and keep it.
 * It does not touch a setting that clients may not change, or one that would disturb PGlite. Without a session, it
 * accepts only two calls that change nothing.
 */
const settingFunctions = `alter function set_config rename to real_set_config;
  alter function current_setting(text) rename to real_current_setting;
  alter function current_setting(text, boolean) rename to real_current_setting;
  create function pg_catalog.own_settings() returns jsonb stable
    return nullif(real_current_setting('${ownSettingsName}', true), '')::jsonb;
  create function pg_catalog.current_setting(text, boolean default false) returns text stable strict
    return coalesce(own_settings() ->> lower($1), real_current_setting($1, $2));
  create function pg_catalog.set_config(text, text, boolean) returns text language plpgsql security definer as $$
  declare setting text := lower($1); shown text := $2; own jsonb := own_settings();
  begin
    if own is null then
      if ($1, $2) in (('jit', 'off'), ('bytea_output', 'hex')) then return $2; end if;
      raise feature_not_supported using message = 'The function set_config is not supported outside the SQL port.',
        hint = 'Each statement stands alone here. For a time zone, give "zone" or --zone.';
    end if;
    if $1 is null or $2 is null then
      raise feature_not_supported using message = 'NULL in set_config is not supported.', hint = 'Use RESET.';
    end if;
    if setting not in ('client_encoding', 'transaction_timeout')
      and (own ? setting or setting = any ('{${[...changeableSettings.keys()]}}')) then
      shown := real_set_config(setting, $2, true);
    end if;
    if own ? setting then
      perform real_set_config('${ownSettingsName}', (own || jsonb_build_object(setting, shown))::text, true);
    end if;
    raise info 'set_config' using detail = json_build_object('name', setting, 'value', shown, 'isLocal', $3 is true);
    return shown;
  end $$;`;
/**
 * The SQL that prepares PGlite's database. It includes a workaround for psql 15 and 16, which read the columns
 * `daticulocale` and `colliculocale`. PostgreSQL has renamed those since. Functions with the old names replace them,
 * because PostgreSQL reads `d.name` as the call `name(d)` if there is no such column.
 */
const setUp = `create role reader;
  create function pg_catalog.deparse(text, oid) returns text language internal strict as 'pg_get_expr';
  create function pg_catalog.daticulocale(pg_database) returns text immutable return $1.datlocale;
  create function pg_catalog.colliculocale(pg_collation) returns text immutable return $1.colllocale;
  ${sizeFunctions.join('')}
  update pg_database set datname = '${databaseName}' where datname = current_database();
  update pg_proc set proacl = '{postgres=X/postgres}' where proname in ('pg_prepared_statement', 'pg_cursor')
    or provolatile = 'v' and proname !~ '${harmlessVolatile}';
  ${liveTuples}
  ${settingFunctions}`;

/** Leaves out the query by which PGlite prepares its own parsers of arrays, because `Postgres` uses none of them. */
class BarePGlite extends PGlite {
  override async _initArrayTypes(): Promise<void> {}
}

/**
 * Starts PGlite with a prepared database, which is loaded from the cache if possible. `isCached` tells whether the next
 * start will find the database in the cache.
 */
export async function openDatabase(): Promise<{ database: PGlite; isCached: boolean }> {
  const file = cacheFile(JSON.stringify([initDbStartParams, setUp]));
  const kept = readCache(file);
  const startParams = [...PGlite.defaultStartParams, ...serverSettings.flatMap((setting) => ['-c', setting])];
  const database = new BarePGlite({
    startParams,
    initDbStartParams,
    ...(kept && { fs: new ArchivedFiles(kept), database: databaseName }),
  });
  await database.waitReady;
  if (kept !== undefined) return { database, isCached: true };
  await database.exec(setUp);
  await database.exec('checkpoint');
  return { database, isCached: await writeCache(file, () => archiveOf(database)) };
}
