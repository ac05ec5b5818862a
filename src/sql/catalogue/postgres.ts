import { PGlite, protocol } from '@electric-sql/pglite';
import { inMiB } from '../../runtime/size-text.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import { runningJob, throwIfCanceled } from '../cancellation.ts';
import { cellsAt, messageEnd } from '../encoded-rows.ts';
import { changeableSettings } from '../settings.ts';
import { SqlError } from '../sql-error.ts';
import type { Cell, Description, ResultColumn, SettingChange, Settings, Statement } from '../statement.ts';
import { ArchivedFiles, archiveOf } from './archive.ts';
import { cacheFile, readCache, writeCache } from './data-files.ts';

export interface Analysis extends Description {
  /** The statement's parse tree as PostgreSQL prints it, with all names and types resolved. */
  readonly tree: string;
}

export interface Answer {
  readonly columns: readonly ResultColumn[];
  readonly rows: Cell[][];
  readonly changes: readonly SettingChange[];
}

interface Reply {
  changes: SettingChange[];
  readonly rows: Cell[][];
  readonly parameterTypes: number[];
  readonly columns: ResultColumn[];
  tree: string;
}

/** PGlite's memory, and the addresses of PostgreSQL's two flags for a cancellation in it. */
interface CancelFlags {
  readonly HEAPU8: Uint8Array;
  readonly _InterruptPending: number;
  readonly _QueryCancelPending: number;
}

const { serialize } = protocol;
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
const changesMax = 200;
const rowsMax = 100_000;
const replyBytesMax = 64 * 1024 * 1024;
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
/** PostgreSQL holds `Statement.ownSettings` as JSON in a setting of this name. */
const ownSettingsName = 'bitacora.own_settings';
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
 * PostgreSQL inside this process, with empty tables. All calls are synchronous, so statements that run at the same time
 * cannot disturb each other, and DuckDB can call a function here for each chunk of rows.
 */
export class Postgres {
  readonly #database: PGlite;
  #state = '';
  #isBroken = false;
  /** Whether PostgreSQL is running a client's statement, or a part of one. */
  #isCancelable = false;

  constructor(database: PGlite, onBroken: () => void) {
    this.#database = database;
    // PGlite ignores a crash, such as a stack overflow in V8, and continues with the next message. So we wrap its main
    // loop to detect crashes.
    const module = database.Module;
    const step = module._PostgresMainLoopOnce;
    module._PostgresMainLoopOnce = () => {
      try {
        step();
      } catch (error) {
        // An ordinary PostgreSQL error is not an instance of `Error`, so an `Error` means a crash.
        if (error instanceof Error) {
          this.#isBroken = true;
          onBroken();
        }
        throw error;
      }
    };
  }

  /**
   * Starts PGlite and prepares its database. `onBroken` is called if a statement leaves PostgreSQL in an unknown state.
   * After that, all calls throw.
   */
  static async start(onBroken: () => void = () => {}): Promise<Postgres> {
    const file = cacheFile(JSON.stringify([initDbStartParams, setUp]));
    const kept = readCache(file);
    const startParams = [...PGlite.defaultStartParams, ...serverSettings.flatMap((setting) => ['-c', setting])];
    const database = new BarePGlite({
      startParams,
      initDbStartParams,
      ...(kept && { fs: new ArchivedFiles(kept), database: databaseName }),
    });
    await database.waitReady;
    if (kept === undefined) {
      await database.exec(setUp);
      await database.exec('checkpoint');
      await writeCache(file, () => archiveOf(database));
    }
    return new Postgres(database, onBroken);
  }

  /** Frees the database. Its timers would otherwise keep the process alive. */
  stop(): Promise<void> {
    return this.#database.close();
  }

  /** Runs our own statements, with all rights. */
  define(text: string): void {
    this.#use('none');
    this.#send([], serialize.query(text));
  }

  /**
   * Runs one statement under the read-only database role `reader`, and returns all of its rows. Throws a `SqlError`.
   */
  rows({ text, parameterTypes = [], parameters = [], binary = [], settings }: Statement): Cell[][] {
    this.#use('reader', settings);
    return this.#run(text, parameterTypes, parameters, binary).rows;
  }

  /** Works like `rows`, for a text with a client's expressions. It throws `Canceled` if the running job is canceled. */
  evaluate(statement: Statement): Cell[][] {
    this.#use('reader', statement.settings);
    return this.#cancelable(() => this.rows(statement));
  }

  /**
   * Makes PostgreSQL give up the work of a canceled job, by setting the flags that its own signal handler would set.
   * The watchdog has this called in the middle of any code, so it must do nothing else.
   */
  interrupt(): void {
    if (!this.#isCancelable || !runningJob.getStore()?.isCanceled) return;
    const { HEAPU8, _InterruptPending, _QueryCancelPending } = this.#flags;
    HEAPU8[_QueryCancelPending] = 1;
    HEAPU8[_InterruptPending] = 1;
  }

  /**
   * Runs a client's statement under the read-only database role `reader`, and returns its columns and rows. The result
   * is limited in size. Throws a `SqlError`.
   */
  answer({ text, parameterTypes = [], parameters = [], binary = [], settings }: Statement): Answer {
    this.#use('reader', settings);
    const rest = [serialize.describe({ type: 'P' }), serialize.execute({ rows: rowsMax + 1 })];
    return this.#cancelable(() => this.#run(text, parameterTypes, parameters, binary, rest));
  }

  /** Checks a statement, and returns the types of its parameters and columns. Throws a `SqlError`. */
  describe({ text, parameterTypes = [], settings }: Statement): Description {
    this.#use('reader', settings);
    return this.#describe(text, parameterTypes);
  }

  /** Checks a statement and resolves its names and types, without running it. Throws a `SqlError`. */
  analyse({ text, parameterTypes = [], settings }: Statement): Analysis {
    this.#use('reader', {
      ...settings,
      client_min_messages: 'log',
      debug_pretty_print: 'off',
      debug_print_parse: 'on',
    });
    return this.#describe(text, parameterTypes);
  }

  /**
   * Converts a part of an `Analysis.tree` back to SQL. The part must be an expression without columns or subqueries.
   */
  deparse(tree: string, settings?: Settings): string {
    this.#use('none', settings);
    return this.#run('select pg_catalog.deparse($1, 0)', [], [tree], []).rows[0]![0] as string;
  }

  /** Returns the OID of a table that is defined in the schema `public`. */
  tableOid(name: string): number {
    const text = "select oid from pg_class where relname = $1 and relnamespace = 'public'::regnamespace";
    return Number(this.rows({ text, parameters: [name] })[0]![0]);
  }

  get #flags(): CancelFlags {
    return this.#database.Module as unknown as CancelFlags;
  }

  #cancelable<T>(work: () => T): T {
    throwIfCanceled();
    this.#isCancelable = true;
    try {
      return work();
    } finally {
      this.#isCancelable = false;
      this.#flags.HEAPU8[this.#flags._QueryCancelPending] = 0;
      // This replaces PostgreSQL's own error for the cancellation.
      throwIfCanceled();
    }
  }

  #describe(text: string, types: readonly number[]): Reply {
    const parse = serialize.parse({ text, types: [...types] });
    return this.#cancelable(() => this.#send([], parse, serialize.describe({ type: 'S' }), serialize.sync()));
  }

  #use(role: string, settings: Settings = {}): void {
    const state = JSON.stringify({
      timezone: 'UTC',
      ...settings,
      default_transaction_read_only: role !== 'none',
      role,
    });
    if (state === this.#state) return;
    this.#state = '';
    this.#send([], serialize.query('reset all; reset role'));
    this.#run('select real_set_config(key, value, false) from json_each_text($1)', [], [state], []);
    this.#state = state;
  }

  #run(
    text: string,
    types: readonly number[],
    values: readonly Cell[],
    binary: readonly boolean[],
    rest: readonly Uint8Array[] = [serialize.execute({})],
  ): Reply {
    // The protocol library can only request one format, text or binary, for all columns. To choose per column, we
    // replace the end of its Bind message.
    const bound = serialize.bind({ values: values as (string | Uint8Array | null)[] });
    const forms = Buffer.alloc(2 + 2 * binary.length);
    forms.writeUInt16BE(binary.length);
    for (const [index, isBinary] of binary.entries()) forms[3 + 2 * index] = Number(isBinary);
    const bind = Buffer.concat([bound.subarray(0, -2), forms]);
    bind.writeInt32BE(bind.length - 1, 1);
    const parse = serialize.parse({ text, types: [...types] });
    return this.#send(binary, parse, bind, ...rest, serialize.sync());
  }

  #send(binary: readonly boolean[], ...messages: Uint8Array[]): Reply {
    if (this.#isBroken) throw broken();
    const { buffer, byteOffset, length } = this.#database.execProtocolRawSync(Buffer.concat(messages));
    if (this.#isBroken) throw broken();
    if (length > replyBytesMax) throw tooLarge();
    const bytes = Buffer.from(buffer, byteOffset, length);
    const reply: Reply = { rows: [], parameterTypes: [], columns: [], changes: [], tree: '' };
    for (let at = 0; at < bytes.length; at = messageEnd(bytes, at)) {
      const body = bytes.subarray(at + 5, messageEnd(bytes, at));
      const kind = String.fromCharCode(bytes[at]!);
      if (kind === 's') throw tooLarge();
      if (kind === 'D') reply.rows.push(cellsAt(bytes, at, binary));
      else if (kind === 'T') reply.columns.push(...columnsOf(body));
      else if (kind === 't') for (let i = 2; i < body.length; i += 4) reply.parameterTypes.push(body.readUInt32BE(i));
      else if (kind === 'N' && fieldsOf(body).M === 'parse tree:') reply.tree = fieldsOf(body).D!;
      else if (kind === 'N' && fieldsOf(body).M === 'set_config') {
        const change = JSON.parse(fieldsOf(body).D!) as SettingChange;
        const others = reply.changes.filter(({ name, isLocal }) => name !== change.name || isLocal !== change.isLocal);
        // Only names that the door will refuse can fill the list, so the rest need not be kept.
        if (others.length < changesMax) reply.changes = [...others, change];
      } else if (kind === 'E') {
        const { C, M, D, H, P } = fieldsOf(body);
        throw new SqlError({ state: C!, message: M!, detail: D, hint: H, position: P ? Number(P) : undefined });
      }
    }
    return reply;
  }
}

/**
 * Returns the settings with which PGlite runs a statement that has these words. Passing the door's own settings costs
 * PGlite two statements, so only the functions that need them get them.
 */
export function settingsFor({ settings, ownSettings }: Statement, words: ReadonlySet<string>): Settings | undefined {
  const needsOwn = ownSettings !== undefined && (words.has('set_config') || words.has('current_setting'));
  return needsOwn ? { ...settings, [ownSettingsName]: JSON.stringify(ownSettings) } : settings;
}

function broken(): SqlError {
  const message =
    'PostgreSQL has failed in the middle of a statement. A statement or a value may be nested too deeply.';
  return new SqlError({ state: '54001', message });
}

function tooLarge(): SqlError {
  const message = `A statement without tables may return ${withCommas(rowsMax)} rows and ${inMiB(replyBytesMax)} MiB.`;
  return new SqlError({ state: '54000', message, hint: 'Add a LIMIT.' });
}

function fieldsOf(body: Buffer): Record<string, string | undefined> {
  return Object.fromEntries(`${body}`.split('\0').map((field) => [field[0], field.slice(1)]));
}

function* columnsOf(body: Buffer): Generator<ResultColumn> {
  for (let at = 2; at < body.length; ) {
    const end = body.indexOf(0, at);
    const typeOid = body.readUInt32BE(end + 7);
    const typeSize = body.readInt16BE(end + 11);
    yield { name: body.toString('utf8', at, end), typeOid, typeSize, typeModifier: body.readInt32BE(end + 13) };
    at = end + 19;
  }
}
