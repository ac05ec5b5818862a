import { withCommas } from '../../runtime/with-commas.ts';
import { binaryForms } from '../../sql/binary-forms.ts';
import {
  checkSetting,
  type InnerQuery,
  type Parsed,
  type Pins,
  type RunOptions,
  type SqlClient,
  type SqlResult,
  type SqlService,
  statementBytesMax,
  type TransactionModes,
} from '../../sql/service.ts';
import { SqlError, unsupported } from '../../sql/sql-error.ts';
import type { Cell, Description, ResultColumn, Settings, Statement } from '../../sql/statement.ts';
import { bounded } from '../../table/consistency.ts';
import { Descriptions } from './descriptions.ts';
import { failure, isBinaryAt } from './messages.ts';
import { RowPortions, shifted, sizeOf } from './rows.ts';
import { ownSettings, ownValueOf, sharedOf } from './settings.ts';
import { SessionTransaction } from './transaction.ts';

export type Sql = Pick<SqlService, 'check' | 'split' | 'setting' | 'describe' | 'run'> &
  Partial<Pick<SqlService, 'runAtOnce'>>;

export interface SessionOptions {
  readonly sql: Sql;
  readonly client: SqlClient;
  readonly settings: Settings;
  /** Returns a promise if a new query has to wait for working memory. Fetching and closing never wait. */
  room(signal: AbortSignal): Promise<void> | undefined;
  /** Returns the open sessions of the same user. */
  siblings(): readonly Session[];
  notify(severity: 'NOTICE' | 'WARNING', state: string, message: string): void;
}

export interface Prepared {
  /** The parsed statement, or undefined if the statement is empty. */
  readonly parsed: Parsed | undefined;
  readonly bytes: number;
  parameterTypes: readonly number[];
  /** The columns that were last described to the client. The client decodes the statement's rows by these types. */
  told?: readonly ResultColumn[] | undefined;
  /**
   * Whether the client has asked for the statement's description. It may then rely on that description in all later
   * runs.
   */
  isDescribed?: boolean;
  /** The conversation's turn in which the statement was last described. */
  describedInTurn?: number;
  /** A query has this member once it is described, or from the start if PgBouncer has prepared it. */
  descriptions?: Descriptions;
}

/** A statement with its parameters. A cursor is a portal too. */
export interface Portal {
  readonly prepared: Prepared;
  readonly parameters: readonly Cell[];
  /** Says which columns the client wants in binary form. */
  readonly binary: readonly boolean[];
  readonly bytes: number;
  readonly step: number;
  readonly cursor?: { readonly isHeld: boolean; readonly isBinary: boolean } | undefined;
  rows?: RowPortions | undefined;
  /** Whether the client has asked for the portal's columns. */
  isDescribed?: boolean;
  /** Whether the client may decode values by an older description of the statement than the last one. */
  mayBeMisread?: boolean;
  /** Whether the portal's command, which returns no rows, has already run. */
  isDone?: boolean;
}

export type Copy = Extract<Parsed, { kind: 'copy' }>;
type Binding = Omit<Statement, 'text' | 'settings' | 'ownSettings' | 'records'>;
type Fetch = Extract<Parsed, { kind: 'fetch' | 'move' }>;

const statementsMax = 2_000;
/**
 * Limits the portals of one connection. A SQL process allows only a limited number of open statements, and one client
 * must not take them all.
 */
const portalsMax = 32;
const convertedCellsMax = 1_000;
const textColumn = { typeOid: 25, typeSize: -1, typeModifier: -1 };
/** The description of a column takes about this much memory. */
const columnBytes = 200;

/**
 * Holds the prepared statements, portals and transaction of one client, and runs its statements. Its methods report
 * failures by throwing a `SqlError`.
 */
export class Session {
  readonly transaction: SessionTransaction;
  /**
   * Whether a Query message with several statements is running. Its statements form a transaction, even without BEGIN.
   */
  isInText = false;
  readonly #options: SessionOptions;
  readonly #statements = new Map<string, Prepared>();
  readonly #portals = new Map<string, Portal>();
  /** The types of columns that the catalogue has last shown to the client, by table. */
  readonly #listedTypes = new Map<string, ReadonlyMap<string, string>>();
  /** The last query whose columns the client has asked for. */
  #lastDescribed: { readonly text: string; readonly columns: readonly ResultColumn[] } | undefined;
  #listedCount = 0;
  #areSettingsChecked = false;
  /** The controller of an earlier statement that no longer needs it. A new one takes longer than a look-up. */
  #spareEnding: AbortController | undefined;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.transaction = new SessionTransaction(options.settings);
  }

  get heldBytes(): number {
    const { text = '', columns = [] } = this.#lastDescribed ?? {};
    let sum = this.transaction.heldBytes + text.length + (this.#listedCount + columns.length) * columnBytes;
    for (const { bytes, told = [] } of this.#statements.values()) sum += bytes + told.length * columnBytes;
    for (const { bytes, rows } of this.#portals.values()) {
      sum += bytes + (rows === undefined ? 0 : rows.heldBytes + rows.columns.length * columnBytes);
    }
    return sum;
  }

  async split(text: string, signal: AbortSignal): Promise<readonly Parsed[]> {
    return withoutParser(text) ?? this.#options.sql.split(this.#options.client, text, signal);
  }

  /**
   * Throws if the statement may not run. The parser gives the kind `refused` to valid SQL that bitacora does not
   * support, such as INSERT, and its error is thrown here. In a failed transaction, only COMMIT, a ROLLBACK or an empty
   * statement may run.
   */
  checkUsable(parsed: Parsed | undefined): void {
    if (this.transaction.status === 'E' && !/^(commit|rollback|rollbackTo)$/.test(parsed?.kind ?? 'commit')) {
      throw failure('25P02', 'current transaction is aborted, commands ignored until end of transaction block');
    }
    if (parsed?.kind === 'refused') throw shifted(new SqlError(parsed.fault), parsed.offset);
  }

  keep(name: string, prepared: Prepared): void {
    if (this.#statements.has(name)) throw failure('42P05', `prepared statement "${name}" already exists`);
    if (name !== '' && this.#statements.size >= statementsMax) {
      throw failure(
        '54000',
        `A connection may have ${withCommas(statementsMax)} prepared statements.`,
        'Close some of them.',
      );
    }
    this.#statements.set(name, prepared);
  }

  statement(name: string): Prepared {
    const prepared = this.#statements.get(name);
    if (prepared === undefined) throw failure('26000', `prepared statement "${name}" does not exist`);
    return prepared;
  }

  /** Returns the descriptions that a pooler's statement has had on any of the pooler's connections. */
  pooledDescriptions(name: string, text: string): Descriptions {
    const namesakes = this.#options.siblings().map((session) => session.#statements.get(name));
    return namesakes.find((each) => each?.parsed?.text === text)?.descriptions ?? new Descriptions();
  }

  closeStatement(name: string): void {
    this.#statements.delete(name);
  }

  bind(name: string, given: Pick<Portal, 'prepared' | 'parameters' | 'binary' | 'cursor'>): Portal {
    if (name === '') this.closePortal(name);
    if (this.#portals.has(name)) throw failure('42P03', `cursor "${name}" already exists`);
    if (name !== '' && this.#portals.size - Number(this.#portals.has('')) >= portalsMax) {
      throw failure('54000', `A connection may have ${portalsMax} cursors and portals.`, 'Close some of them.');
    }
    const { prepared, parameters, binary, cursor } = given;
    const bytes = name.length + prepared.bytes + sizeOf(parameters);
    const portal = { prepared, parameters, binary, cursor, bytes, step: this.transaction.step, rows: undefined };
    this.#portals.set(name, portal);
    return portal;
  }

  portal(name: string): Portal {
    const portal = this.#portals.get(name);
    if (portal === undefined) throw failure('34000', `cursor "${name}" does not exist`);
    return portal;
  }

  closePortal(name: string): void {
    this.#portals.get(name)?.rows?.close();
    this.#portals.delete(name);
  }

  closePortals(test: (portal: Portal) => boolean = () => true): void {
    for (const [name, portal] of this.#portals) if (test(portal)) this.closePortal(name);
  }

  /** Frees all that the session holds in the SQL process. */
  close(): void {
    this.closePortals();
    this.end('rollback');
  }

  end(outcome: 'commit' | 'rollback', isChained = false): void {
    const first = this.transaction.end(outcome, isChained);
    this.closePortals(({ cursor, step }) => !cursor?.isHeld || (outcome === 'rollback' && step >= first));
  }

  fail(): void {
    if (this.transaction.status === 'I') this.end('rollback');
    else this.transaction.status = 'E';
  }

  /**
   * Infers the parameter types and stores them in `prepared`. Returns the statement's columns, or undefined if it has
   * no result.
   */
  async describe(prepared: Prepared, signal: AbortSignal): Promise<Description['columns'] | undefined> {
    const { parsed } = prepared;
    if (parsed?.kind === 'fetch') return this.#portals.get(parsed.name)?.rows?.columns;
    if (parsed?.kind === 'show' && ownSettings.has(parsed.name)) return [{ name: parsed.name, ...textColumn }];
    if (parsed?.kind !== 'query' && parsed?.kind !== 'show' && parsed?.kind !== 'declare') return undefined;
    const { sql, client } = this.#options;
    const { text, offset } = parsed.kind === 'declare' ? parsed.query : parsed;
    const statement = { text, parameterTypes: prepared.parameterTypes, settings: await this.#settings(signal) };
    const options = this.#runOptions(this.#pinsFor(parsed), signal);
    const { parameterTypes, columns } = await sql.describe(client, statement, options).catch(failAt(offset));
    if (parsed.kind === 'query') this.#lastDescribed = { text: text.trim(), columns };
    prepared.parameterTypes = parameterTypes;
    return parsed.kind === 'declare' ? undefined : columns;
  }

  /**
   * Starts the portal's statement if it has not started yet, and returns its rows. Does nothing and returns undefined
   * if the statement has no result. It returns a promise only if it has to wait.
   */
  open(portal: Portal, signal: AbortSignal): Promise<RowPortions> | RowPortions | undefined {
    const { prepared, parameters, binary } = portal;
    const { parsed, parameterTypes } = prepared;
    if (parsed?.kind !== 'query' && parsed?.kind !== 'show' && parsed?.kind !== 'fetch') return undefined;
    if (portal.rows !== undefined) return portal.rows;
    const keep = (rows: RowPortions): RowPortions => {
      portal.rows = rows;
      return rows;
    };
    if (parsed.kind === 'fetch') return this.#fetch(parsed, binary, signal).then(keep);
    if (parsed.kind === 'show' && ownSettings.has(parsed.name)) {
      const columns = [{ name: parsed.name, ...textColumn }];
      return keep(new RowPortions({ columns }, [[this.transaction.own(parsed.name)]]));
    }
    const more = { parameterTypes, parameters, binary, toldColumns: prepared.isDescribed ? prepared.told : undefined };
    const run = (): Promise<RowPortions> => this.#run(parsed, more, signal, this.#pinsFor(parsed)).then(keep);
    const room = this.#options.room(signal);
    if (room !== undefined) return room.then(run);
    const { sql, client } = this.#options;
    const options = this.#runOptions(this.#pinsFor(parsed), signal);
    const whole = this.#areSettingsChecked && sql.runAtOnce?.(client, this.#statementOf(parsed.text, more), options);
    if (!whole) return run();
    this.#notifyOf(whole);
    return keep(new RowPortions({ columns: whole.columns, checkRights: whole.checkRights }, whole.rows));
  }

  /** Starts the query of a COPY, and returns its rows. */
  async openCopy(copy: Copy, portal: Portal, signal: AbortSignal): Promise<RowPortions> {
    const { query, form } = copy;
    const isBinary = form.format === 'binary';
    // Binary rows do not name their types. A client takes those from the query's description, or else from the
    // catalogue.
    const last = this.#lastDescribed;
    const described = isBinary && last !== undefined && query.text.includes(last.text) ? last.columns : undefined;
    const listedTypes = isBinary && described === undefined ? this.#listedTypes : undefined;
    await this.#options.room(signal);
    portal.rows = await this.#run(query, { binary: [isBinary], listedTypes }, signal, this.#pinsFor(copy));
    const { columns } = portal.rows;
    // A client that casts a column around its query, as DuckDB does, expects the type of the cast.
    const isCast = (name: string): boolean =>
      query.text.replace(last!.text, '').includes(`"${name.replaceAll('"', '""')}"::`);
    const hasWidened = ({ name, typeOid }: ResultColumn, i: number): boolean =>
      columns[i]?.name === name && columns[i].typeOid !== typeOid && !isCast(name);
    if (described?.some(hasWidened)) {
      portal.rows.close();
      throw failure('0A000', 'cached plan must not change result type', 'A column has widened. Run the query again.');
    }
    return portal.rows;
  }

  /** Runs a statement that has no result. Returns its command tag, such as "SET" or "BEGIN". */
  async perform(parsed: Parsed, portal: Portal, signal: AbortSignal): Promise<string> {
    const { transaction } = this;
    const { sql, client } = this.#options;
    switch (parsed.kind) {
      case 'set': {
        const { name, value, isLocal } = parsed;
        if (isLocal) this.#warnOutsideBlock('SET LOCAL');
        const shown =
          value === undefined ? value : (ownValueOf(name, value) ?? (await sql.setting(client, name, value, signal)));
        transaction.set(name, shown, isLocal);
        return /^reset/i.test(parsed.text) ? 'RESET' : 'SET';
      }
      case 'resetAll':
        transaction.resetAll();
        return 'RESET';
      case 'setTransaction':
      case 'setSessionTransactions':
        if (parsed.kind === 'setTransaction') this.#warnOutsideBlock('SET TRANSACTION');
        this.#setModes(parsed.modes, parsed.kind === 'setTransaction' ? '' : 'default_');
        return 'SET';
      case 'begin':
        if (transaction.status !== 'I') this.#warn('25001', 'there is already a transaction in progress');
        this.#setModes(parsed.modes, '');
        transaction.status = 'T';
        return /^start/i.test(parsed.text) ? 'START TRANSACTION' : 'BEGIN';
      case 'commit':
      case 'rollback': {
        if (parsed.isChained) this.#requireBlock(`${parsed.kind.toUpperCase()} AND CHAIN`);
        if (transaction.status === 'I') this.#warn('25P01', 'there is no transaction in progress');
        const outcome = transaction.status === 'E' ? 'rollback' : parsed.kind;
        this.end(outcome, parsed.isChained);
        return outcome.toUpperCase();
      }
      case 'savepoint':
      case 'release':
        this.#requireBlock(parsed.kind === 'release' ? 'RELEASE SAVEPOINT' : 'SAVEPOINT');
        transaction[parsed.kind](parsed.name);
        return parsed.kind.toUpperCase();
      case 'rollbackTo': {
        this.#requireBlock('ROLLBACK TO SAVEPOINT');
        const first = transaction.rollbackTo(parsed.name);
        this.closePortals(({ step }) => step >= first);
        return 'ROLLBACK';
      }
      case 'declare': {
        const { name, query, isScroll, isHeld, isBinary } = parsed;
        if (isScroll) throw unsupported('A cursor with SCROLL', 'Cursors only go forward. Leave SCROLL out.');
        if (!isHeld && !this.isInText) this.#requireBlock('DECLARE CURSOR');
        // Run the cursor's query as an ordinary portal, with all columns in text form (`binary: []` below). The form
        // that the client wants is not known yet, because each FETCH chooses its own. A FETCH that asks for binary form
        // converts the text.
        const prepared: Prepared = { ...portal.prepared, parsed: { ...query, kind: 'query' } };
        const cursor = { isHeld, isBinary };
        await this.open(this.bind(name, { prepared, parameters: portal.parameters, binary: [], cursor }), signal);
        return 'DECLARE CURSOR';
      }
      case 'move': {
        const { rows, count } = await this.#seek(parsed, signal);
        return `MOVE ${await rows.skip(count, signal)}`;
      }
      case 'close':
        if (parsed.name === undefined) this.closePortals();
        else if (this.portal(parsed.name)) this.closePortal(parsed.name);
        return parsed.name === undefined ? 'CLOSE CURSOR ALL' : 'CLOSE CURSOR';
      case 'deallocate':
        if (parsed.name === undefined) this.#closeStatements();
        else if (this.statement(parsed.name)) this.closeStatement(parsed.name);
        return parsed.name === undefined ? 'DEALLOCATE ALL' : 'DEALLOCATE';
      case 'discard':
        if (parsed.target === 'all') this.#discardAll();
        return `DISCARD ${parsed.target.toUpperCase()}`;
      // Connection pools send UNLISTEN to reset a connection.
      case 'unlisten':
        return 'UNLISTEN';
      default:
        throw new Error(`a statement of the kind ${parsed.kind} is no command`);
    }
  }

  #pinsFor({ kind }: Parsed): Pins | undefined {
    return kind === 'show' ? undefined : this.transaction.beginQuery();
  }

  #runOptions(pins: Pins | undefined, signal: AbortSignal): RunOptions {
    const level = this.transaction.own('bitacora.consistency') as 'local' | 'linearizable';
    const maxStaleMs = Number(this.transaction.own('bitacora.max_stale_ms')) || undefined;
    return { consistency: () => bounded({ level }, maxStaleMs), pins, signal };
  }

  async #run(
    { text, offset }: InnerQuery,
    more: Binding,
    signal: AbortSignal,
    pins?: Pins,
    client = this.#options.client,
  ): Promise<RowPortions> {
    const { sql } = this.#options;
    if (!this.#areSettingsChecked) await this.#settings(signal);
    const statement = this.#statementOf(text, more);
    // Several messages may read from one result, each with its own abort signal. `during` forwards the current
    // message's signal to the statement.
    const ending = this.#spareEnding ?? new AbortController();
    this.#spareEnding = undefined;
    const during = async <T>(current: AbortSignal, work: () => Promise<T>): Promise<T> => {
      current.throwIfAborted();
      const abort = (): void => ending.abort(current.reason);
      current.addEventListener('abort', abort);
      try {
        return await work();
      } catch (error) {
        throw shifted(error, offset);
      } finally {
        current.removeEventListener('abort', abort);
      }
    };
    const options = this.#runOptions(pins, ending.signal);
    const [result, first] = await during(signal, async () => {
      const result = await sql.run(client, statement, options);
      try {
        this.#remember(result);
      } catch (error) {
        result.close();
        throw error;
      }
      // The first batch is already in the node's memory. Take it now, so that it is counted in `heldBytes`.
      return [result, await (result.nextAsIs ?? result.next)()] as const;
    });
    const { columns, isWhole, nextAsIs: next = result.next, checkRights, close } = result;
    this.#notifyOf(result);
    if (isWhole && !ending.signal.aborted) this.#spareEnding = ending;
    return new RowPortions(
      { columns, next: isWhole ? next : (current) => during(current, next), checkRights, close },
      first,
    );
  }

  #statementOf(text: string, more: Binding): Statement {
    const { shared: settings, own } = this.transaction.values;
    // Spreading `more` would take as long as a look-up.
    const { parameterTypes, parameters, binary, listedTypes, toldColumns } = more;
    return { text, settings, ownSettings: own, parameterTypes, parameters, binary, listedTypes, toldColumns };
  }

  #notifyOf({ notices, tables }: Pick<SqlResult, 'notices' | 'tables'>): void {
    for (const { message } of notices) this.#options.notify('NOTICE', '00000', message);
    for (const { name, staleMs } of tables) {
      if (staleMs !== undefined) this.#warn('01000', `The rows of "${name}" are ${withCommas(staleMs)} ms old.`);
    }
  }

  /** Applies a statement's calls of `set_config` as SET would, and keeps the types that it has listed. */
  #remember({ changes = [], listedTypes }: SqlResult): void {
    for (const { name, value, isLocal } of changes) {
      const own = ownValueOf(name, value);
      if (own === undefined) checkSetting(name, value);
      this.transaction.set(name, own ?? value, isLocal);
    }
    for (const [table, types] of listedTypes ?? []) {
      this.#listedCount += types.size - (this.#listedTypes.get(table)?.size ?? 0);
      this.#listedTypes.set(table, types);
    }
  }

  /**
   * Returns the settings to send with a statement. The first call also has PostgreSQL validate the client's start-up
   * settings. That check is deferred until now, so that a client that only connects does not start a SQL process.
   */
  async #settings(signal: AbortSignal): Promise<Settings> {
    const { sql, client, settings } = this.#options;
    for (const [name, value] of this.#areSettingsChecked ? [] : Object.entries(sharedOf(settings))) {
      const shown = await sql.setting(client, name, value, signal);
      this.transaction.initial = { ...this.transaction.initial, [name]: shown };
    }
    this.#areSettingsChecked = true;
    return this.transaction.values.shared;
  }

  /**
   * Moves a cursor to the first row of a FETCH or MOVE. Returns the cursor's rows, and the maximum number of rows that
   * the command consumes.
   */
  async #seek({ name, direction, count }: Fetch, signal: AbortSignal): Promise<{ rows: RowPortions; count: number }> {
    const portal = this.portal(name);
    // FETCH and MOVE work only on the portal of a query. A portal whose own statement is a FETCH could name itself, and
    // opening it would recurse forever.
    const rows = portal.prepared.parsed?.kind === 'query' ? await this.open(portal, signal) : undefined;
    if (rows === undefined) throw failure('55000', `portal "${name}" cannot be run`);
    const ahead = direction === 'absolute' ? count - rows.position : direction === 'backward' ? -count : count;
    if (ahead === 0 && rows.position === 0) return { rows, count: 0 };
    if (ahead <= 0) throw failure('55000', 'cursor can only scan forward', 'Declare the cursor again.');
    if (direction === 'forward' || direction === 'backward') return { rows, count: ahead };
    await rows.skip(ahead - 1, signal);
    return { rows, count: 1 };
  }

  async #fetch(fetch: Fetch, binary: readonly boolean[], signal: AbortSignal): Promise<RowPortions> {
    if (this.portal(fetch.name).binary.includes(true)) throw unsupported('FETCH from a portal with binary columns');
    const { rows, count } = await this.#seek(fetch, signal);
    const { columns } = rows;
    const end = rows.position + count;
    const next = async (current: AbortSignal): Promise<Cell[][]> => {
      const batch = await rows.take(Math.min(end - rows.position, convertedCellsMax), current);
      for (const [index, { typeOid }] of columns.entries()) {
        if (isBinaryAt(binary, index) && !binaryForms.has(typeOid)) {
          await this.#toBinary(batch, index, typeOid, current);
        }
      }
      return batch;
    };
    return new RowPortions({ columns, next, checkRights: () => rows.checkRights() });
  }

  /**
   * Converts one column of the rows from text to binary form, in place. PostgreSQL does the conversion, in a VALUES
   * statement.
   */
  async #toBinary(rows: Cell[][], index: number, typeOid: number, signal: AbortSignal): Promise<void> {
    for (let at = 0; at < rows.length; ) {
      const parameters = rows.slice(at).map((row) => row[index]!);
      while (parameters.length > 1 && sizeOf(parameters) > statementBytesMax / 2) parameters.length >>= 1;
      const text = `values ${parameters.map((_, i) => `($${i + 1})`)}`;
      const statement = { parameters, parameterTypes: parameters.map(() => typeOid), binary: [true] };
      // The parameters are values of rows, which must stay out of the audit log.
      const client = { ...this.#options.client, audit: undefined };
      const converted = await this.#run({ text, offset: 0 }, statement, signal, undefined, client);
      try {
        for (const _ of parameters) rows[at++]![index] = (await converted.take(1, signal))[0]![0]!;
      } finally {
        converted.close();
      }
    }
  }

  #setModes({ isolation, isReadOnly }: TransactionModes, prefix: '' | 'default_'): void {
    for (const [mode, value] of Object.entries({ isolation, read_only: isReadOnly })) {
      const name = `${prefix}transaction_${mode}`;
      if (value !== undefined) this.transaction.set(name, ownValueOf(name, String(value)), false);
    }
  }

  #discardAll(): void {
    if (this.transaction.status !== 'I' || this.isInText) {
      throw failure('25001', 'DISCARD ALL cannot run inside a transaction block');
    }
    this.closePortals();
    this.#closeStatements();
    this.transaction.resetAll();
  }

  #closeStatements(): void {
    for (const name of this.#statements.keys()) if (name !== '') this.closeStatement(name);
  }

  #requireBlock(what: string): void {
    if (this.transaction.status === 'I') throw failure('25P01', `${what} can only be used in transaction blocks`);
  }

  #warnOutsideBlock(what: string): void {
    if (this.transaction.status !== 'I' || this.isInText) return;
    this.#warn('25P01', `${what} can only be used in transaction blocks`);
  }

  #warn(state: string, message: string): void {
    this.#options.notify('WARNING', state, message);
  }
}

function failAt(offset: number | undefined): (error: unknown) => never {
  return (error) => {
    throw shifted(error, offset);
  };
}

/**
 * Parses the simple statements that drivers and pools send to open, test and reset a connection. Returns undefined for
 * any other text. Handling these statements here means that they neither start a SQL process nor keep one alive.
 */
function withoutParser(written: string): Parsed[] | undefined {
  if (written.length > 100) return undefined;
  const text = written.trim().replace(/;$/, '');
  const word = text.toLowerCase();
  const [, value] = /^set application_name = '([^'\\]*)'$/i.exec(text) ?? [];
  const place = { text, offset: 0 };
  if (/^(--.*)?$/.test(text)) return [];
  if (word === 'begin') return [{ ...place, kind: word, modes: {} }];
  if (word === 'commit' || word === 'rollback') return [{ ...place, kind: word, isChained: false }];
  return value === undefined ? undefined : [{ ...place, kind: 'set', name: 'application_name', value, isLocal: false }];
}
