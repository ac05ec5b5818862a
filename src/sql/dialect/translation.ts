import { getOrAdd } from '../../runtime/maps.ts';
import { statementNow } from '../cancellation.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import type { CopiedTable } from '../copy/shape.ts';
import { SqlError, unsupported } from '../sql-error.ts';
import type { Definitions, FunctionDefinition } from './definitions.ts';
import { constant, constantInPostgres, failing } from './texts.ts';
import type { Node } from './tree.ts';
import { type Part, type Session, typeName, type Value } from './value.ts';

/** Caches the facts about a statement that do not change from one run to the next. */
export interface Remembered {
  /** Maps the OIDs of tables to their names. */
  readonly tableNames: Map<number, string>;
  readonly deparsed: Map<Node, string>;
  readonly constants: Map<Node, Value>;
  /** The value of `now()`. It is set only if these facts serve a single run, which is translated several times. */
  readonly now?: Date;
}

/**
 * The fields in which an expression in PostgreSQL's parse tree may store the OID of its type. The first field that is
 * present counts. Expressions that have none of these fields are of the type boolean.
 */
export const typeFields =
  `consttype vartype paramtype funcresulttype opresulttype resulttype casetype coalescetype minmaxtype
  array_typeid row_typeid refrestype aggtype wintype typeId type typid`.split(/\s+/);
const varyingKinds = new Set(['VAR', 'AGGREF', 'WINDOWFUNC', 'GROUPINGFUNC', 'SUBLINK', 'COLLATEEXPR']);
const manyLiterals = 100;
/** `foldLiterals` handles these types. */
const listedTypes = /^(bool|int[28]|numeric|float[48]|varchar|uuid|date|time|timestamp|timestamptz|interval|bytea)$/;
const volatileFunctions =
  /^(random|random_normal|gen_random_uuid|uuidv[47]|clock_timestamp|timeofday|array_shuffle|array_sample)$/;
/** These functions read tables or the state of the server. */
const serverFunctions = /^(pg_(?!typeof|size_|input_)|txid_|ts_rewrite)|_to_xml/;
const nowFunctions = /^(now|transaction_timestamp|statement_timestamp)$/;
/**
 * The `op` codes below this number stand for current_date, current_time, current_timestamp, localtime and
 * localtimestamp.
 */
const clockOperationsEnd = 9;

/** Returns a constant's value as PostgreSQL keeps it in memory. */
export function constantBytesOf(node: Node): Buffer {
  return Buffer.from(node.name('constvalue').split(' ').slice(2, -1).map(Number));
}

function hasWholeRow(node: Node): boolean {
  return node.kind === 'VAR' ? !node.has('varattno') : node.children().some(hasWholeRow);
}

/**
 * Holds the state for translating one run of a statement. It asks PostgreSQL to evaluate or print parts of the
 * statement's tree.
 */
export class Translation {
  readonly session: Session;
  readonly definitions: Definitions;
  /** Says whether the statement uses a whole row as a value. */
  readonly hasWholeRow: boolean;
  /** Counts the conditions that were translated. Those that became one IN count as one. */
  conditionCount = 0;
  readonly #postgres: Postgres;
  readonly #remembered: Remembered;
  readonly #tables: readonly CopiedTable[];
  readonly #parameters: readonly (string | null)[];
  readonly #now: string;
  #varyingCount = 0;

  constructor(
    postgres: Postgres,
    definitions: Definitions,
    run: {
      session: Session;
      tree: Node;
      remembered: Remembered;
      tables: readonly CopiedTable[];
      parameters: readonly (string | null)[];
    },
  ) {
    this.#postgres = postgres;
    this.definitions = definitions;
    this.session = run.session;
    this.hasWholeRow = hasWholeRow(run.tree);
    // If a statement uses a whole row as a value, as in `select t from t`, we read the row's column names from
    // PostgreSQL's query tree. The query tree prints line breaks as spaces, so a column name with a line break would
    // come out wrong.
    if (this.hasWholeRow && run.tables.some(({ columns }) => columns.some(({ name }) => name.includes('\n')))) {
      throw unsupported('A whole row beside a column with a line break in its name', 'Name the columns of the row.');
    }
    this.#remembered = run.remembered;
    this.#now = constantInPostgres('timestamptz', (run.remembered.now ?? statementNow()).toISOString());
    this.#tables = run.tables;
    this.#parameters = run.parameters;
  }

  /**
   * Whether the SQL contains a parameter, the current time or another value that may differ in the next run. If so, the
   * SQL must not be cached.
   */
  get varies(): boolean {
    return this.#varyingCount > 0;
  }

  table(oid: number): CopiedTable {
    const text = `select relname from pg_class where oid = ${oid} and relnamespace = 'public'::regnamespace`;
    const name = getOrAdd(
      this.#remembered.tableNames,
      oid,
      () => (this.#postgres.rows({ text })[0]?.[0] ?? '') as string,
    );
    const table = this.#tables.find((candidate) => candidate.name === name);
    if (table === undefined) throw unsupported('Reading the catalogue together with tables', 'Use two statements.');
    return table;
  }

  typeOf(node: Node): string {
    if (node.kind === 'COLLATEEXPR' || node.kind === 'NAMEDARGEXPR') return this.typeOf(node.child('arg'));
    if (node.has('returning')) return this.typeOf(node.child('returning'));
    const field = typeFields.find((name) => node.has(name));
    return field ? this.definitions.type(node.number(field)) : 'bool';
  }

  /** Returns the SQL for a type with a modifier, such as `numeric(10,2)`. */
  declaredType(oid: number, modifier: number): string {
    return this.#postgres.rows({ text: `select format_type(${oid}, ${modifier})` })[0]![0] as string;
  }

  /** Returns the definition of a function. Throws if a statement on tables may not call it. */
  callable(oid: number): FunctionDefinition {
    const definition = this.definitions.function(oid);
    const { name, volatility } = definition;
    if (serverFunctions.test(name) || (volatility === 'v' && !volatileFunctions.test(name))) {
      throw unsupported(
        `The function ${name} in a statement on tables`,
        'It reads or changes the state of the server.',
      );
    }
    return definition;
  }

  /** Returns the value of an expression that is the same in all rows, or undefined if it may differ between rows. */
  fold(node: Node): Value | undefined {
    const known = this.#remembered.constants.get(node);
    if (known) return known;
    if (!this.#isConstant(node, false)) return undefined;
    const type = this.typeOf(node);
    if (node.has('constisnull')) return constant(type, null);
    if (type.endsWith('record')) return undefined;
    const varyingCount = this.#varyingCount;
    const value = this.#evaluate(node, type);
    if (varyingCount === this.#varyingCount) this.#remembered.constants.set(node, value);
    return value;
  }

  /**
   * Evaluates the literals below a node in a few calls of PostgreSQL, if there are many. `fold` would make two calls
   * for each of them, which takes seconds for a long list.
   */
  foldLiterals(root: Node): void {
    const { constants } = this.#remembered;
    const isLiteral = (node: Node): boolean =>
      node.kind === 'CONST'
        ? !node.has('constisnull')
        : node.kind === 'FUNCEXPR' &&
          node.has('funcformat') &&
          node.list('args').every(isLiteral) &&
          this.definitions.function(node.number('funcid')).volatility === 'i';
    const byType = new Map<string, Node[]>();
    const nodes = [root];
    // The list grows meanwhile.
    for (const node of nodes) {
      if (constants.has(node) || node.kind === 'ARRAYEXPR') continue;
      if (!isLiteral(node)) for (const child of node.children()) nodes.push(child);
      else getOrAdd(byType, this.typeOf(node), () => []).push(node);
    }
    const { settings } = this.session;
    for (const [type, literals] of byType) {
      if (literals.length < manyLiterals || !listedTypes.test(type)) continue;
      const tree = `(${literals.map((node) => node.print(() => undefined)).join(' ')})`;
      const text = `select unnest(array[${this.#postgres.deparse(tree, settings)}]::${typeName(type)}[])`;
      try {
        const rows = this.#postgres.evaluate({ text, settings });
        for (const [index, node] of literals.entries()) constants.set(node, constant(type, rows[index]![0] as string));
      } catch (error) {
        if (!(error instanceof SqlError)) throw error;
        // Ignore a failed cast. `fold` later evaluates each literal alone, and fails only for a row that needs the bad
        // one.
      }
    }
  }

  /**
   * Converts an expression of the parse tree back to PostgreSQL's SQL. `replace` may return a substitute for the whole
   * expression or for any subexpression. The result is a list of SQL fragments, with the substitutes in between.
   */
  deparse(node: Node, replace: (node: Node) => Part | undefined): Part[] {
    const holes: Part[] = [];
    const hole = (child: Node): string | undefined => {
      const part = replace(child);
      if (part === undefined) return undefined;
      const type = child.number(typeFields.find((name) => child.has(name)) ?? '') || 16;
      return `{PARAM :paramkind 0 :paramid ${holes.push(part)} :paramtype ${type} :paramtypmod -1 :paramcollid 0 :location -1}`;
    };
    const tree = hole(node) ?? node.print(hole);
    const text = getOrAdd(this.#remembered.deparsed, node, () => this.#postgres.deparse(tree, this.session.settings));
    // Add a cast to the expression's type, because PostgreSQL leaves out an outermost implicit cast when it prints an
    // expression. Then split the text at the placeholders (`$1`), so that the next line can insert the substitutes.
    // Quoted texts and names are matched too, so that a `$1` inside them is left alone.
    const pieces = `(${text})::${typeName(this.typeOf(node))}`.split(/('[^']*'|"[^"]*"|\$\d+)/);
    return pieces.map((piece) => (/^\$\d+$/.test(piece) ? holes[Number(piece.slice(1)) - 1]! : piece));
  }

  #isConstant(node: Node, hasTestValue: boolean): boolean {
    if (varyingKinds.has(node.kind) || node.has('funcretset') || node.has('paramkind')) return false;
    if (node.kind === 'CASETESTEXPR') return hasTestValue;
    if (node.kind === 'FUNCEXPR' && this.definitions.function(node.number('funcid')).volatility === 'v') return false;
    const setsTestValue = /^(ARRAYCOERCE|JSON)/.test(node.kind) || (node.kind === 'CASEEXPR' && node.has('arg'));
    return node
      .children()
      .every((child) => this.#isConstant(child, hasTestValue || (setsTestValue && child !== node.child('arg'))));
  }

  #evaluate(node: Node, type: string): Value {
    if (node.kind === 'PARAM') return constant(type, this.#parameter(node));
    if (node.kind === 'CONST' && (type === 'int4' || type === 'text') && node.number('constlen') !== -2) {
      // Decode integers and texts here, without calling PostgreSQL, because long lists of such constants are common.
      const bytes = constantBytesOf(node);
      return constant(type, type === 'int4' ? `${bytes.readInt32LE()}` : bytes.toString('utf8', 4));
    }
    const text = `select ${this.deparse(node, (child) => this.#varying(child)).join('')}`;
    try {
      return constant(type, this.#postgres.evaluate({ text, settings: this.session.settings })[0]![0] as string | null);
    } catch (error) {
      return failing(type, error);
    }
  }

  #parameter(node: Node): string | null {
    this.#varyingCount += 1;
    return this.#parameters[node.number('paramid') - 1] as string | null;
  }

  /**
   * Handles a tree node whose value may differ between runs of the statement, and notes that the translation must then
   * not be cached. For a parameter or the current time, it returns SQL for the value in this run. Otherwise it returns
   * undefined.
   */
  #varying(node: Node): string | undefined {
    if (node.kind === 'PARAM') return constantInPostgres(this.typeOf(node), this.#parameter(node));
    const called = node.kind === 'FUNCEXPR' ? this.callable(node.number('funcid')) : undefined;
    if (called?.volatility === 's' || node.kind === 'SQLVALUEFUNCTION' || node.kind === 'COERCEVIAIO') {
      this.#varyingCount += 1;
    }
    if (called && nowFunctions.test(called.name)) return this.#now;
    if (node.kind !== 'SQLVALUEFUNCTION' || node.number('op') >= clockOperationsEnd) return undefined;
    const precision = node.number('typmod');
    return `(${this.#now}::${typeName(this.typeOf(node))}${precision < 0 ? '' : `(${precision})`})`;
  }
}
