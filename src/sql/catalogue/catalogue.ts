import { getOrAdd } from '../../runtime/maps.ts';
import type { TableShape } from '../copy/shape.ts';
import { quoted as literal } from '../dialect/value.ts';
import type { ListedTable, NamedColumn } from '../link.ts';
import { quoted, shortName } from '../routing/names.ts';
import type { Relation, Route } from '../routing/route.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import type { Cell, ResultColumn, Statement } from '../statement.ts';
import type { Answer, Postgres } from './postgres.ts';

/**
 * Matches identifiers such as `pg_attribute` and `columns`. A statement that uses one of them asks PostgreSQL's
 * catalogue which columns a table has.
 */
const aboutColumns =
  /^(pg_(attribute|attrdef|constraint|index|indexes)|relnatts|(rel)?hasindex(es)?|has_column_privilege|pg_get_serial_sequence|columns|column_\w+|\w+_column_\w+|\w+_constraints|constraint_\w+)$/;
/** Matches the functions and types that take a table's name as input, such as `regclass` and `pg_table_size`. */
const aboutTables = /^((to_)?reg(class|type)|has_\w+_privilege|pg_\w+_size|\w+_to_xml\w*|\w+_description)$/;
/** Matches the columns and the function that estimate a table's rows. */
const estimateColumns = /^(reltuples|n_live_tup|pg_stat_get_live_tuples)$/;
const estimateRelations = /^pg_(class|stat_(all|user)_tables)$/;
/** Tools write these constants for schemas and for kinds of relations, whatever topics have such names. */
const commonConstants = /^(.|public|pg_catalog|information_schema)$/;
/** Matches a text with which a statement may select other tables than the one of that name, as in `<> 'orders'`. */
const widerThanName = /(?:<>|!=|~\*?|\bnot\s+(?:in\s*\(|i?like))\s*'([^^'][^']*)'/gi;
/**
 * The number of a file that does not exist. Stand-in tables point to it, so a statement that reads one fails instead of
 * finding no rows. PostgreSQL opens a table's file when it plans the statement.
 */
const missingFile = 4_000_000_000;
/** The type that briefly holds a table's new columns. No table has a space in its name. */
const newColumns = 'public."new columns"';
/** The first OID for our own objects. It is far above those that PostgreSQL gives out by itself. */
const firstOid = 1_000_000_000;
/** The most OIDs that one `Step` takes, for tables, types, indexes and constraints. */
const oidsOfStep = 16;
/** PGlite takes about this long to make a table with its columns. */
const standInMs = 15;

/** Statements that make a table or its columns. They give the same OIDs when they run again in a new PGlite. */
interface Step {
  readonly text: string;
  readonly firstOid: number;
}

interface StandIn {
  readonly creation: Step;
  /** The table's columns, unless they are not known yet. */
  columns?: Step & { readonly definition: string };
}

/** Names the tables whose columns a statement on the catalogue needs, by the way in which they are found. */
export interface Concerned {
  /** The tables whose columns the statement may show. */
  readonly asked: readonly string[];
  readonly read: readonly string[];
  readonly sampled: readonly string[];
}

/**
 * Keeps an empty stand-in table in PGlite for each table that this process's clients may read, and answers statements
 * on the catalogue.
 */
export class Catalogue {
  readonly #postgres: Postgres;
  /** Holds the tables by `shortName`. */
  readonly #tables = new Map<string, StandIn>();
  #nextOid = firstOid;
  readonly #systemNames: ReadonlySet<Cell>;
  readonly #typeNames = new Map<string, string>();

  constructor(postgres: Postgres) {
    this.#postgres = postgres;
    const text = "select relname from pg_class where relnamespace = 'pg_catalog'::regnamespace";
    this.#systemNames = new Set(postgres.rows({ text }).flat());
    // Create all tables again in a new PGlite. They keep their OIDs, which clients and running statements remember.
    postgres.restore = () => {
      for (const { creation, columns } of this.#tables.values()) {
        for (const step of columns ? [creation, columns] : [creation]) postgres.define(step.text, step.firstOid);
      }
    };
    postgres.restoreMs = () => this.#tables.size * standInMs;
  }

  /** Returns whether the relation belongs to PostgreSQL's system catalogue. */
  has({ schema, name }: Relation): boolean {
    return schema === undefined ? this.#systemNames.has(name) : /^(pg_catalog|information_schema)$/.test(schema);
  }

  /**
   * Returns what PGlite must know about our tables to answer a catalogue statement: nothing, their names, or their
   * columns too.
   */
  needsOf({ relations, words }: Route): 'nothing' | 'names' | 'columns' {
    const has = (pattern: RegExp): boolean => [...words].some((word) => pattern.test(word));
    if (has(aboutColumns)) return 'columns';
    return relations.length > 0 || has(aboutTables) ? 'names' : 'nothing';
  }

  needsEstimates({ words }: Route): boolean {
    return [...words].some((word) => estimateColumns.test(word) || (words.has('*') && estimateRelations.test(word)));
  }

  /**
   * Sets the estimate of each table's rows. PostgreSQL's -1 says that there is none. `relpages` must stay 0, or DuckDB
   * would read ranges of `ctid` through an exported snapshot.
   */
  estimate(counts: ReadonlyMap<string, number>): void {
    const json = JSON.stringify(Object.fromEntries([...counts].map(([name, count]) => [shortName(name), count])));
    const count = `coalesce((${literal(json)}::jsonb ->> relname::text)::real, -1)`;
    this.#postgres.define(`update pg_class set reltuples = ${count}
      where relnamespace = 'public'::regnamespace and relkind = 'r' and reltuples <> ${count}`);
  }

  /** Creates each listed table that PGlite lacks, without columns, and drops the tables that are not listed. */
  list(tables: readonly ListedTable[]): void {
    const names = new Set(tables.map(({ name }) => shortName(name)));
    for (const name of this.#tables.keys()) {
      if (names.has(name)) continue;
      this.#postgres.define(`${withFile(name, 'oid')}; drop table public.${quoted(name)}`);
      this.#tables.delete(name);
    }
    for (const name of names) this.#standIn(name);
  }

  /**
   * Replaces the columns of a stand-in table, and creates the table if needed. The table keeps its OID, and its columns
   * are numbered from 1 again.
   */
  define({ name: fullName, columns }: TableShape): void {
    const name = shortName(fullName);
    const definition = columns.map((column) => `${quoted(column.name)} ${column.type}`).join();
    const standIn = this.#standIn(name);
    if ((standIn.columns?.definition ?? '') === definition) return;
    const table = `public.${quoted(name)}`;
    const addKey = `alter table ${table} add constraint ${quoted(shortName(`${name}~pkey`))} primary key (_key)`;
    // ALTER TABLE reads all columns again for each one that it adds. So the columns are made at once, and then moved.
    const step = this.#make(`${withFile(name, 'oid')};
      alter table ${table} drop if exists _key;
      delete from pg_attribute where attrelid = '${table}'::regclass and attnum > 0;
      create type ${newColumns} as (${definition});
      with moved as (update pg_attribute set attrelid = '${table}'::regclass where attrelid = '${newColumns}'::regclass),
        emptied as (update pg_class set relnatts = 0 where oid = '${newColumns}'::regclass)
        update pg_class set relnatts = ${columns.length} where oid = '${table}'::regclass;
      drop type ${newColumns};
      ${columns.some((column) => column.name === '_key') ? addKey : ''};
      ${withFile(name, missingFile)}`);
    standIn.columns = { ...step, definition };
  }

  /**
   * Selects the tables whose columns must be defined in PGlite before a catalogue statement runs. All tables that the
   * node has in memory (`isOpen`) are selected. `explore` also lists topics as tables before it has read them. Such a
   * table is read if its name or OID appears in the statement's constants or parameters. If the statement names no
   * table, or has a pattern, the others are sampled.
   */
  concerned(tables: readonly ListedTable[], route: Route, { parameters = [] }: Statement): Concerned {
    const texts = [...route.constants, ...parameters.flatMap(readingsOf)];
    const words = new Set(texts.flatMap((text) => text.replaceAll('\\', '').split(/[^\w.~-]+/)));
    const text = "select relname, oid from pg_class where relnamespace = 'public'::regnamespace";
    for (const [name, oid] of this.#postgres.rows({ text }) as string[][]) {
      if (words.has(oid!) || words.has(`public.${name}`)) words.add(name!);
    }
    const isNamed = ({ name }: ListedTable): boolean => words.has(name) || words.has(shortName(name));
    const isRead = (table: ListedTable): boolean => table.isOpen || isNamed(table);
    const excluded = [...route.text.matchAll(widerThanName)].flatMap(([, name]) => name!.split(/[^\w.~-]+/));
    const isSpecific =
      tables.some((table) => isNamed(table) && !commonConstants.test(table.name)) &&
      !tables.some(({ name }) => excluded.includes(name)) &&
      !texts.some((each) => /[\w.-]%|%[\w.-]/.test(each));
    const namesOf = (test: (table: ListedTable) => boolean): string[] => tables.filter(test).map(({ name }) => name);
    return {
      read: namesOf(isRead),
      sampled: namesOf((table) => !isSpecific && !isRead(table)),
      asked: namesOf((table) => !isSpecific || isNamed(table)),
    };
  }

  /** Runs a statement that names none of our tables. */
  async answer(statement: Statement): Promise<Answer> {
    try {
      return await this.#postgres.answer(statement);
    } catch (error) {
      if (!(error instanceof SqlError)) throw error;
      const { state, message } = error.fault;
      if (message.includes(`/${missingFile}"`)) {
        throw unsupported('Reading a table in this way', 'Name the table after FROM.');
      }
      const [, name] = /^permission denied for function (\w+)$/.exec(message) ?? [];
      if (state !== '42501' || name === undefined) throw error;
      throw unsupported(`The function ${name}`, 'SQL only reads tables here.');
    }
  }

  named(columns: readonly ResultColumn[]): NamedColumn[] {
    return columns.map((column) => ({ ...column, typeName: this.typeName(column.typeOid, column.typeModifier) }));
  }

  typeName(oid: number, modifier = -1): string {
    const statement = { text: 'select format_type($1, $2)', parameters: [String(oid), String(modifier)] };
    return getOrAdd(this.#typeNames, `${oid} ${modifier}`, () => this.#postgres.rows(statement)[0]![0] as string);
  }

  /** Returns the table, and creates it if needed. */
  #standIn(name: string): StandIn {
    return getOrAdd(this.#tables, name, () => {
      const table = `public.${quoted(name)}`;
      // The role needs the REFERENCES privilege, or information_schema would hide the table's primary key.
      const grant = `grant select, references on ${table} to reader`;
      return { creation: this.#make(`create table ${table} (); ${grant}; ${withFile(name, missingFile)}`) };
    });
  }

  #make(text: string): Step {
    const step = { text, firstOid: this.#nextOid };
    this.#nextOid += oidsOfStep;
    this.#postgres.define(text, step.firstOid);
    return step;
  }
}

/**
 * Returns a statement that sets which data file PostgreSQL uses for an empty stand-in table. A stand-in normally points
 * to a missing file, so that reading it fails instead of finding no rows. Before altering or dropping the table, pass
 * the string `'oid'`, which restores its real file.
 */
function withFile(name: string, file: number | 'oid'): string {
  return `update pg_class set relfilenode = ${file} where oid = 'public.${quoted(name)}'::regclass`;
}

/**
 * Returns the possible readings of a parameter as text. A binary parameter of 4 or 8 bytes is also read as a number,
 * because it may be an OID.
 */
function readingsOf(cell: Cell): string[] {
  const bytes = Buffer.from(cell ?? '');
  const isNumber = typeof cell !== 'string' && (bytes.length === 4 || bytes.length === 8);
  return [bytes.toString(), ...(isNumber ? [String(bytes.readUInt32BE(bytes.length - 4))] : [])];
}
