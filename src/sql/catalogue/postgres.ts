import { protocol } from '@electric-sql/pglite';
import { inMiB } from '../../runtime/size-text.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import { runningJob } from '../cancellation.ts';
import { cellsAt, messageEnd } from '../encoded-rows.ts';
import { ownSettingsName } from '../settings.ts';
import { outOfMemoryInPostgres, SqlError } from '../sql-error.ts';
import type { Cell, Description, ResultColumn, SettingChange, Settings, Statement } from '../statement.ts';
import { type LinkOptions, PGliteLink } from './pglite-link.ts';
import { type Result, replyBytesMax } from './pglite-messages.ts';
import { awaitSteps, type Steps, takeSteps } from './steps.ts';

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

const { serialize } = protocol;
const changesMax = 200;
const rowsMax = 100_000;
const outOfMemoryState = '53200';

/**
 * PostgreSQL inside this process, with empty tables. All calls but `answer` and `evaluating` are synchronous, so
 * statements that run at the same time cannot disturb each other.
 */
export class Postgres {
  /** Called before the first use of an instance of PGlite that replaces another, to recreate what `define` has made. */
  restore: () => void = () => {};
  /** Estimates how long `restore` takes. */
  restoreMs: () => number = () => 0;
  readonly #link: PGliteLink;
  readonly #bytesMax: number;
  #restoredInstance = 0;
  #state = '';

  private constructor(options: LinkOptions) {
    this.#link = new PGliteLink(options);
    this.#bytesMax = options.bytesMax;
  }

  static async start(options: LinkOptions = { bytesMax: Number.POSITIVE_INFINITY }): Promise<Postgres> {
    const postgres = new Postgres(options);
    await postgres.#link.started;
    return postgres;
  }

  /** Counts how often PGlite has been replaced. */
  get instance(): number {
    return this.#link.instance;
  }

  /** Ends PGlite's thread, which would otherwise keep the process alive. */
  stop(): Promise<void> {
    return this.#link.stop();
  }

  /** Runs our own statements, with all rights. With `firstOid`, the objects that they make get OIDs from there on. */
  define(text: string, firstOid?: number): void {
    this.#use('none');
    this.#send([], [serialize.query(text)], firstOid);
  }

  /**
   * Runs one statement under the read-only database role `reader`, and returns all of its rows. Throws a `SqlError`.
   */
  rows({ text, parameterTypes = [], parameters = [], binary = [], settings }: Statement): Cell[][] {
    this.#use('reader', settings);
    return this.#run(text, parameterTypes, parameters, binary).rows;
  }

  /**
   * Works like `rows`, for a text with a client's constants. It throws `Canceled` if the running job is canceled, or if
   * the rows take so long that the translation has to be attempted again (see `Constants`).
   */
  evaluate(statement: Statement): Cell[][] {
    const steps = this.evaluating(statement, true);
    return runningJob.getStore()?.constants?.rowsOf(JSON.stringify(statement), steps) ?? takeSteps(steps)!;
  }

  /**
   * Computes the rows of a text with a client's expressions, in steps. If PGlite is busy, the steps wait until it is
   * free or replaced. With `isUrgent`, the first step blocks for that whole wait.
   */
  *evaluating(statement: Statement, isUrgent = false): Steps<Cell[][]> {
    const { text, parameterTypes = [], parameters = [], binary = [], settings } = statement;
    for (;;) {
      if (!isUrgent) yield* this.#link.freeing(this.restoreMs());
      this.#use('reader', settings);
      const { instance } = this;
      const messages = runMessages(text, parameterTypes, parameters, binary, [serialize.execute({})]);
      const result = yield* this.#link.exchanging(messages);
      // If the instance was stopped to free its memory, repeat the work in the current instance instead of failing.
      if (result !== 'no memory') return this.#replyOf(result, binary, instance).rows;
    }
  }

  /**
   * Runs a client's statement under the read-only database role `reader`, and returns its columns and rows. The result
   * is limited in size. The statement sees the tables as they are at the call. Rejects with a `SqlError`.
   */
  async answer({ text, parameterTypes = [], parameters = [], binary = [], settings }: Statement): Promise<Answer> {
    this.#use('reader', settings);
    const rest = [serialize.describe({ type: 'P' }), serialize.execute({ rows: rowsMax + 1 })];
    const { instance } = this;
    const steps = this.#link.exchanging(runMessages(text, parameterTypes, parameters, binary, rest));
    return this.#replyOf(await awaitSteps(steps), binary, instance);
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

  #describe(text: string, types: readonly number[]): Reply {
    const parse = serialize.parse({ text, types: [...types] });
    const steps = this.#link.exchanging([parse, serialize.describe({ type: 'S' }), serialize.sync()]);
    return this.#replyOf(takeSteps(steps)!, []);
  }

  #use(role: string, settings: Settings = {}): void {
    this.#link.makeFree(this.restoreMs());
    if (this.#restoredInstance !== this.instance) {
      this.#restoredInstance = this.instance;
      this.#state = '';
      // Restore the new instance outside the running job, so that the time does not count against the job's limit.
      runningJob.run(undefined, () => {
        this.#use('none');
        this.restore();
      });
    }
    const state = JSON.stringify({
      timezone: 'UTC',
      ...settings,
      default_transaction_read_only: role !== 'none',
      role,
    });
    if (state === this.#state) return;
    this.#state = '';
    this.#send([], [serialize.query('reset all; reset role')]);
    this.#run('select real_set_config(key, value, false) from json_each_text($1)', [], [state], []);
    this.#state = state;
  }

  #run(text: string, types: readonly number[], values: readonly Cell[], binary: readonly boolean[]): Reply {
    return this.#send(binary, runMessages(text, types, values, binary, [serialize.execute({})]));
  }

  #send(binary: readonly boolean[], messages: readonly Uint8Array[], firstOid?: number): Reply {
    return this.#replyOf(this.#link.exchange(messages, firstOid), binary);
  }

  /** Parses the reply that `instance` has given, and throws the error in it. */
  #replyOf(result: Result, binary: readonly boolean[], instance = this.instance): Reply {
    if (result === 'no memory') throw displaced();
    if (result === 'lost') throw broken();
    if (result === 'too large') throw tooLarge();
    const bytes = Buffer.from(result);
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
        if (C === outOfMemoryState && this.#bytesMax < Number.POSITIVE_INFINITY) {
          // Replace the instance to leave room for other statements, because WebAssembly never gives memory back.
          if (instance === this.instance) this.#link.replace();
          throw outOfMemoryInPostgres(this.#bytesMax);
        }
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

function runMessages(
  text: string,
  types: readonly number[],
  values: readonly Cell[],
  binary: readonly boolean[],
  rest: readonly Uint8Array[],
): Uint8Array[] {
  // The protocol library can only request one format, text or binary, for all columns. To choose per column, we
  // replace the end of its Bind message.
  const bound = serialize.bind({ values: values as (string | Uint8Array | null)[] });
  const forms = Buffer.alloc(2 + 2 * binary.length);
  forms.writeUInt16BE(binary.length);
  for (const [index, isBinary] of binary.entries()) forms[3 + 2 * index] = Number(isBinary);
  const bind = Buffer.concat([bound.subarray(0, -2), forms]);
  bind.writeInt32BE(bind.length - 1, 1);
  const parse = serialize.parse({ text, types: [...types] });
  return [parse, bind, ...rest, serialize.sync()];
}

function broken(): SqlError {
  const message =
    'PostgreSQL has failed in the middle of a statement. A statement or a value may be nested too deeply.';
  return new SqlError({ state: '54001', message });
}

function displaced(): SqlError {
  const message = 'The statement was ended, because the SQL process had too little memory for it beside others.';
  return new SqlError({ state: outOfMemoryState, message, hint: 'Run it again, or raise BITACORA_SQL_MEMORY_MAX.' });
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
