import type { DuckDBConnection, DuckDBInstance, DuckDBPreparedStatement, DuckDBResult } from '@duckdb/node-api';
import { getOrAdd } from '../../runtime/maps.ts';
import { type Uses, usesIn } from '../advice/column-uses.ts';
import { noticesAbout, noticesAboutNanos } from '../advice/notices.ts';
import { runningJob, statementNow } from '../cancellation.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import { absentName, type CopiedTable, LacksColumns } from '../copy/shape.ts';
import { encodedFromJson } from '../encoded-rows.ts';
import type { Notice } from '../notice.ts';
import { type JsonReads, jsonReadsOf } from '../paths/probes.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import type { Description, ResultColumn, Settings, Statement } from '../statement.ts';
import { joinedTexts } from './chunks.ts';
import { Definitions } from './definitions.ts';
import { sqlErrorOf } from './errors.ts';
import { withPatientCalls } from './fallback.ts';
import { type Caller, registerFallback } from './fallback-functions.ts';
import { checkConditions } from './junctions.ts';
import { pathFunction } from './path-function.ts';
import { printed } from './printing.ts';
import { checkSubqueries, translate } from './queries.ts';
import { zoneNamed } from './times.ts';
import { type Remembered, Translation } from './translation.ts';
import { type Node, parseTree } from './tree.ts';
import type { Session, Value } from './value.ts';

export interface Rows {
  readonly columns: readonly ResultColumn[];
  /** Returns the next rows as DataRow messages with text forms, or undefined at the end. Throws a `SqlError`. */
  next(): Promise<Buffer | undefined>;
  close(): void;
}

export interface NoticedRows extends Rows {
  /** Warnings about what the statement does with the columns, such as a comparison of numbers as text. */
  readonly notices: readonly Notice[];
}

/** A statement that has been analysed ahead of its run. */
export interface Foreseen {
  readonly tree: Node;
  readonly translation: Translation;
  /** Evaluates an expression without columns. The run has the same value for it. */
  fix(node: Node): Value | undefined;
  /** Returns how the statement reads the `json` columns of each table. */
  jsonReads(): JsonReads[];
}

/** The SQL that the dialect generates relies on these settings of DuckDB. */
export const duckSettings: Readonly<Record<string, string>> = { TimeZone: 'UTC', preserve_insertion_order: 'true' };

interface Analysed extends Description, Remembered {
  readonly key: string;
  readonly tree: Node;
  /**
   * The entry's size in the cache, in characters: the length of the tree's text and the cache key, or of DuckDB's
   * statement if that is longer.
   */
  size: number;
  /**
   * The cached translation, and the relations that it reads. It is set only if the translation is the same for every
   * run.
   */
  kept?: { readonly sql: string; readonly relations: string } | undefined;
  /** Lists the columns that the statement reads, sorts, compares or divides. The first translation sets it. */
  uses?: Uses;
}

/** The size limit of the cache of analysed statements, in characters. */
const treeCharactersMax = 2_000_000;
/** The most columns that PostgreSQL allows in a select list. */
const columnsMax = 1664;
/**
 * The most statements that are cached for one connection. Statements longer than `preparedLengthMax` characters are not
 * cached.
 */
const preparedMax = 64;
const preparedLengthMax = 16 * 1024;
/**
 * Matches literals such as 'today', which PostgreSQL converts to fixed times during analysis. The analysis of such a
 * statement must not be cached.
 */
const relativeTimes = /\b(now(?!\s*\()|today|tomorrow|yesterday)\b/i;
/**
 * The allowed values of the settings that affect text output. Data passes between PostgreSQL and DuckDB as text, and
 * other values would change that text.
 */
const textSettings: Readonly<Record<string, RegExp>> = {
  datestyle: /^(?!.*(sql|postgres|german))/i,
  intervalstyle: /^postgres$/i,
  extra_float_digits: /^[1-3]$/,
  bytea_output: /^hex$/i,
};

/**
 * Translates PostgreSQL statements to DuckDB's SQL, and runs them. A statement either gives the same result as in
 * PostgreSQL, or is refused.
 */
export class Dialect {
  readonly #postgres: Postgres;
  readonly #definitions: Definitions;
  readonly #zones: Session['zones'];
  readonly #bytesMax: number;
  /**
   * Maps the id of a DuckDB connection to the statement that is open on it, so that a call from DuckDB to PostgreSQL
   * can find its statement.
   */
  readonly #callers: Map<number, Caller>;
  /** Caches analysed statements. The most recently used one is the last entry. */
  readonly #analysed = new Map<string, Analysed>();
  /**
   * Holds the analysis of a statement that matches `relativeTimes`, such as one with 'now', so that all attempts to
   * translate it use the same times. The key is the job's `Constants`.
   */
  readonly #relative = new WeakMap<object, Analysed>();
  /** Holds the analysis that `foresee` has last made for each run. No other run shares it. */
  readonly #foreseen = new WeakMap<Statement, Analysed>();
  /**
   * Caches prepared statements by connection and SQL text. The value is undefined for a statement that has run only
   * once, and is not prepared yet.
   */
  readonly #prepared = new WeakMap<DuckDBConnection, Map<string, DuckDBPreparedStatement | undefined>>();

  /** `bytesMax` is DuckDB's memory limit. */
  static async start(postgres: Postgres, instance: DuckDBInstance, bytesMax = Infinity): Promise<Dialect> {
    const connection = await instance.connect();
    const callers = new Map<number, Caller>();
    await registerFallback(connection, postgres, callers);
    connection.registerScalarFunction(pathFunction());
    // Havana and the System V zones are excluded, because PostgreSQL and DuckDB have different rules for them. A test
    // compares all zones.
    const names = `select name from pg_timezone_names() where contains(name, '/') and not regexp_matches(name, 'Havana|SystemV')`;
    const zones = await connection.runAndReadAll(names);
    connection.closeSync();
    return new Dialect(
      postgres,
      new Map(zones.getRows().map(([name]) => [`${name}`.toLowerCase(), `${name}`])),
      bytesMax,
      callers,
    );
  }

  private constructor(postgres: Postgres, zones: Session['zones'], bytesMax: number, callers: Map<number, Caller>) {
    this.#bytesMax = bytesMax;
    this.#callers = callers;
    this.#postgres = postgres;
    this.#definitions = new Definitions(postgres);
    this.#zones = zones;
  }

  /**
   * Runs a statement. The caller must define its tables in PostgreSQL's schema `public` right before the call, with no
   * `await` in between. The definitions are read synchronously, so other statements may change them as soon as this
   * method has returned its promise.
   */
  async run(statement: Statement, tables: readonly CopiedTable[], connection: DuckDBConnection): Promise<NoticedRows> {
    const fail = (error: unknown): never => {
      throw sqlErrorOf(error);
    };
    const { sql, columns, notices } = await (async () => this.translate(statement, tables))().catch(fail);
    const { connectionId } = connection.clientContext;
    const caller: Caller = { job: runningJob.getStore(), pending: new Map() };
    this.#callers.set(connectionId, caller);
    const forget = (): boolean => this.#callers.get(connectionId) === caller && this.#callers.delete(connectionId);
    const result = await this.#stream(sql, connection).catch((error: unknown) => {
      forget();
      return fail(error);
    });
    return {
      columns,
      notices,
      async next() {
        const chunk = await result.fetchChunk().catch(fail);
        if (!chunk?.rowCount) return undefined;
        return encodedFromJson(Buffer.from(joinedTexts(chunk)), chunk.rowCount, columns.length);
      },
      close() {
        forget();
        result.closeSync();
      },
    };
  }

  /**
   * Translates a statement to DuckDB's SQL. The generated `sql` selects a single column, in which each result row is
   * packed as a JSON array of strings, followed by a comma. The returned `columns` are those of the original statement,
   * and describe the items of that array.
   */
  translate(
    statement: Statement,
    tables: readonly CopiedTable[],
  ): { sql: string } & Omit<NoticedRows, 'next' | 'close'> {
    const session = this.#session(statement.settings ?? {});
    const analysed = this.#analyse(statement, tables);
    const parameters = this.#parameters(statement, analysed);
    const sql = this.#sqlOf(statement, analysed, { session, tables, parameters });
    const lacks = ({ storedNames }: CopiedTable): boolean => storedNames.includes(absentName);
    if (sql.includes(absentName) && tables.some(lacks)) throw new LacksColumns();
    analysed.uses ??= usesIn(analysed.tree, this.#definitions, analysed);
    const run = { tables, tableNames: analysed.tableNames, parameters };
    const notices = [...noticesAbout(analysed.uses, run), ...noticesAboutNanos(statement, analysed.uses, run)];
    return { sql, columns: analysed.columns, notices };
  }

  /**
   * Analyses a statement ahead of its run, so that its rows can be chosen. The tables must be defined as for `run`. A
   * run of the same `statement` object on the same columns has this analysis, and the `now()` of the first call.
   */
  foresee(statement: Statement, tables: readonly CopiedTable[]): Foreseen {
    const now = this.#foreseen.get(statement)?.now ?? statementNow();
    const session = this.#session(statement.settings ?? {});
    const own: Analysed = { ...this.#analyse(statement, tables), constants: new Map(), now };
    const run = { session, tree: own.tree, remembered: own, tables, parameters: this.#parameters(statement, own) };
    const translation = new Translation(this.#postgres, this.#definitions, run);
    this.#foreseen.set(statement, own);
    const fix = (node: Node): Value | undefined => {
      const value = translation.fold(node);
      if (value !== undefined) own.constants.set(node, value);
      own.kept = undefined;
      return value;
    };
    const jsonReads = () => jsonReadsOf(tables, (probed) => this.#sqlOf(statement, own, { ...run, tables: probed }));
    return { tree: own.tree, translation, fix, jsonReads };
  }

  #sqlOf(
    statement: Statement,
    analysed: Analysed,
    run: { session: Session; tables: readonly CopiedTable[]; parameters: readonly (string | null)[] },
  ): string {
    const { session, tables, parameters } = run;
    const relations = JSON.stringify(tables.map(({ relation, storedNames, paths }) => [relation, storedNames, paths]));
    if (analysed.kept?.relations === relations) return analysed.kept.sql;
    const translation = new Translation(this.#postgres, this.#definitions, {
      session,
      tree: analysed.tree,
      remembered: analysed,
      tables,
      parameters,
    });
    try {
      translation.foldLiterals(analysed.tree);
      const source = translate(translation, analysed.tree);
      checkConditions(translation.conditionCount, this.#bytesMax);
      const texts = source.columns.map((value) => printed(session, value));
      const sql = withPatientCalls(`select to_json([${texts.join(', ')}])::varchar || ',' from ${source.sql}`);
      analysed.size = Math.max(analysed.size, sql.length);
      if (!translation.varies) analysed.kept = { sql, relations };
      return sql;
    } catch (error) {
      const { fault } = sqlErrorOf(error);
      const before = Buffer.from(statement.text).toString('utf8', 0, (fault.position ?? 1) - 1);
      throw new SqlError({ ...fault, position: fault.position && [...before].length + 1 });
    }
  }

  /**
   * Starts a statement, and prepares it on its second run. Preparing saves only the parsing, because DuckDB still plans
   * each run.
   */
  async #stream(sql: string, connection: DuckDBConnection): Promise<DuckDBResult> {
    const known = getOrAdd(this.#prepared, connection, () => new Map());
    if (known.has(sql)) {
      const prepared: DuckDBPreparedStatement = known.get(sql) ?? (await connection.prepare(sql));
      known.set(sql, prepared);
      return prepared.stream();
    }
    if (sql.length <= preparedLengthMax) known.set(sql, undefined);
    for (const [oldest, prepared] of known) {
      if (known.size <= preparedMax) break;
      prepared?.destroySync();
      known.delete(oldest);
    }
    // Pass the SQL as a parameter of DuckDB's function `query`, because DuckDB then plans the statement just once.
    return connection.stream('from query($1)', [sql]);
  }

  #session(settings: Settings): Session {
    for (const [name, pattern] of Object.entries(textSettings)) {
      if (settings[name] === undefined || pattern.test(settings[name])) continue;
      throw unsupported(`Reading tables with ${name} set to ${settings[name]}`, `Run RESET ${name}.`);
    }
    return { settings, zones: this.#zones, zone: zoneNamed(this.#zones, settings.timezone ?? 'UTC') };
  }

  #analyse(statement: Statement, tables: readonly CopiedTable[]): Analysed {
    const { text, parameterTypes, settings } = statement;
    const key = JSON.stringify([text, parameterTypes, settings, tables.map(({ name, columns }) => [name, columns])]);
    if (this.#foreseen.get(statement)?.key === key) return this.#foreseen.get(statement)!;
    const constants = runningJob.getStore()?.constants;
    if (constants !== undefined && this.#relative.get(constants)?.key === key) return this.#relative.get(constants)!;
    let analysed = this.#analysed.get(key);
    if (analysed === undefined) {
      const { tree, ...description } = this.#postgres.analyse(statement);
      const remembered = { tableNames: new Map(), deparsed: new Map(), constants: new Map() };
      analysed = { ...description, ...remembered, key, tree: parseTree(tree), size: tree.length + key.length };
      checkSubqueries(analysed.tree);
      if (relativeTimes.test(text)) {
        if (constants !== undefined) this.#relative.set(constants, analysed);
        return analysed;
      }
      let size = analysed.size;
      for (const [older, entry] of [...this.#analysed].reverse()) {
        size += entry.size;
        if (size > treeCharactersMax) this.#analysed.delete(older);
      }
    }
    this.#analysed.delete(key);
    this.#analysed.set(key, analysed);
    return analysed;
  }

  /** Returns the texts of the parameters, as PostgreSQL prints them. */
  #parameters({ parameters = [], settings }: Statement, { parameterTypes }: Description): (string | null)[] {
    const texts: (string | null)[] = [];
    for (let start = 0; start < Math.max(parameters.length, parameterTypes.length); start += columnsMax) {
      const types = parameterTypes.slice(start, start + columnsMax);
      const text = `select ${types.map((_, index) => `$${index + 1}`).join(', ')}`;
      const part = { text, parameterTypes: types, parameters: parameters.slice(start, start + columnsMax), settings };
      texts.push(...(this.#postgres.evaluate(part)[0] as (string | null)[]));
    }
    return texts;
  }
}
