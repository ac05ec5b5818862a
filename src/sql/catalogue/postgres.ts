import { randomUUID } from 'node:crypto';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { PGlite, protocol } from '@electric-sql/pglite';
import { packageFile } from '../../runtime/package-file.ts';
import { SqlError } from '../sql-error.ts';
import type { Cell, Description, ResultColumn, Settings, Statement } from '../statement.ts';

export interface Analysis extends Description {
  /** PostgreSQL's tree of the statement as it prints it, with all names and types resolved. */
  readonly tree: string;
}

interface Reply {
  readonly rows: Cell[][];
  readonly parameterTypes: number[];
  readonly columns: ResultColumn[];
  tree: string;
}

const { serialize } = protocol;
const setUp = `create role reader; create schema bitacora;
  create function bitacora.deparse(text, oid) returns text language internal strict as 'pg_get_expr'`;

/**
 * PostgreSQL inside this process, with empty tables. All calls are synchronous, so statements that run at the same time cannot
 * disturb each other, and DuckDB can call a function here for each chunk of rows.
 */
export class Postgres {
  readonly #database: PGlite;
  #state = '';

  constructor(database: PGlite) {
    this.#database = database;
  }

  /** Making a new database takes seconds, so its files are kept beside the packages, if that folder takes them. */
  static async start(): Promise<Postgres> {
    const folder = packageFile('node_modules/.cache/bitacora/');
    const file = new URL('pglite-0.6.4.tar', folder);
    const kept = await readFile(file).catch(() => undefined);
    const database = await PGlite.create(kept && { loadDataDir: new Blob([kept]) });
    if (kept === undefined) {
      const part = new URL(randomUUID(), folder);
      await mkdir(folder, { recursive: true });
      await writeFile(part, new Uint8Array(await (await database.dumpDataDir('none')).arrayBuffer()));
      await rename(part, file);
    }
    await database.exec(setUp);
    return new Postgres(database);
  }

  /** Runs our own statements, with all rights. */
  define(text: string): void {
    this.#use('none');
    this.#send([], serialize.query(text));
  }

  /** Runs one statement with the rights of a reader, and returns all of its rows. Throws a `SqlError`. */
  rows({ text, parameterTypes = [], parameters = [], binary = [], settings }: Statement): Cell[][] {
    this.#use('reader', settings);
    return this.#run(text, parameterTypes, parameters, binary);
  }

  /** Checks a statement and resolves its names and types, without running it. Throws a `SqlError`. */
  analyse({ text, parameterTypes = [], settings }: Statement): Analysis {
    this.#use('reader', {
      ...settings,
      client_min_messages: 'log',
      debug_pretty_print: 'off',
      debug_print_parse: 'on',
    });
    const parse = serialize.parse({ text, types: [...parameterTypes] });
    return this.#send([], parse, serialize.describe({ type: 'S' }), serialize.sync());
  }

  /** Returns the SQL of a part of an `Analysis.tree`. The part must be an expression without columns and subqueries. */
  deparse(tree: string, settings?: Settings): string {
    this.#use('none', settings);
    return this.#run('select bitacora.deparse($1, 0)', [], [tree], [])[0]![0] as string;
  }

  #use(role: string, settings: Settings = {}): void {
    const state = JSON.stringify({ timezone: 'UTC', ...settings, role });
    if (state === this.#state) return;
    this.#state = '';
    this.#send([], serialize.query('reset all; reset role'));
    this.#run('select set_config(key, value, false) from json_each_text($1)', [], [state], []);
    this.#state = state;
  }

  #run(text: string, types: readonly number[], values: readonly Cell[], binary: readonly boolean[]): Cell[][] {
    // The library can only ask for one form of all columns, so the end of its message is replaced.
    const bound = serialize.bind({ values: values as (string | Uint8Array | null)[] });
    const forms = Buffer.alloc(2 + 2 * binary.length);
    forms.writeUInt16BE(binary.length);
    for (const [index, isBinary] of binary.entries()) forms[3 + 2 * index] = Number(isBinary);
    const bind = Buffer.concat([bound.subarray(0, -2), forms]);
    bind.writeInt32BE(bind.length - 1, 1);
    const parse = serialize.parse({ text, types: [...types] });
    return this.#send(binary, parse, bind, serialize.execute({}), serialize.sync()).rows;
  }

  #send(binary: readonly boolean[], ...messages: Uint8Array[]): Reply {
    const bytes = Buffer.from(this.#database.execProtocolRawSync(Buffer.concat(messages)));
    const reply: Reply = { rows: [], parameterTypes: [], columns: [], tree: '' };
    for (let at = 0; at < bytes.length; at += 1 + bytes.readInt32BE(at + 1)) {
      const body = bytes.subarray(at + 5, at + 1 + bytes.readInt32BE(at + 1));
      const kind = String.fromCharCode(bytes[at]!);
      if (kind === 'D') reply.rows.push(cellsOf(body, binary));
      else if (kind === 'T') reply.columns.push(...columnsOf(body));
      else if (kind === 't') for (let i = 2; i < body.length; i += 4) reply.parameterTypes.push(body.readUInt32BE(i));
      else if (kind === 'N' && fieldsOf(body).M === 'parse tree:') reply.tree = fieldsOf(body).D!;
      else if (kind === 'E') {
        const { C, M, D, H, P } = fieldsOf(body);
        throw new SqlError({ state: C!, message: M!, detail: D, hint: H, position: P ? Number(P) : undefined });
      }
    }
    return reply;
  }
}

function fieldsOf(body: Buffer): Record<string, string | undefined> {
  return Object.fromEntries(`${body}`.split('\0').map((field) => [field[0], field.slice(1)]));
}

function cellsOf(body: Buffer, binary: readonly boolean[]): Cell[] {
  const cells: Cell[] = [];
  for (let at = 2; at < body.length; ) {
    const length = body.readInt32BE(at);
    const start = at + 4;
    at = start + Math.max(length, 0);
    if (length < 0) cells.push(null);
    else cells.push((binary[cells.length] ?? binary[0]) ? body.subarray(start, at) : body.toString('utf8', start, at));
  }
  return cells;
}

function* columnsOf(body: Buffer): Generator<ResultColumn> {
  for (let at = 2; at < body.length; ) {
    const end = body.indexOf(0, at);
    const [typeOid, typeSize] = [body.readUInt32BE(end + 7), body.readInt16BE(end + 11)];
    yield { name: body.toString('utf8', at, end), typeOid, typeSize, typeModifier: body.readInt32BE(end + 13) };
    at = end + 19;
  }
}
