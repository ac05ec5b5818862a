// Runs in the SQL process, and turns PostgreSQL's analysed tree into a plan for the node.

import { Recent } from '../../runtime/recent.ts';
import { type Use, usesIn } from '../advice/column-uses.ts';
import { noticesAbout } from '../advice/notices.ts';
import type { Catalogue } from '../catalogue/catalogue.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import type { TableShape } from '../copy/shape.ts';
import { Definitions } from '../dialect/definitions.ts';
import { type Node, parseTree } from '../dialect/tree.ts';
import { integerTypes, type Value } from '../dialect/value.ts';
import { type Condition, entryKinds, type Need, needsOf } from '../needs/needs.ts';
import { quoted, shortName } from '../routing/names.ts';
import type { Statement } from '../statement.ts';
import { scan } from './literals.ts';
import {
  type Constant,
  Declined,
  decline,
  type Operand,
  type Refusal,
  type Selection,
  type Test,
  type ZoneOffsets,
} from './plan.ts';
import { zoneOffsetsSql } from './session-zone.ts';
import { familyOfColumn, familyOfOperand, itemOidOf } from './values.ts';

/** The node types all columns of each row that it reads, which takes too long for wider tables. */
const columnsMax = 300;
const boolOid = 16;
const zoneCharactersMax = 500_000;
const unusualSummary = 'The statement does more than count rows, or test whether one exists.';
/** A query that counts, or that selects EXISTS, must have none of these fields. */
const summaryClauses = `groupClause groupingSets havingQual distinctClause sortClause limitCount limitOffset
  windowClause cteList`.split(/\s+/);
const testWords = { null: 'IS NULL', notNull: 'IS NOT NULL', true: 'IS TRUE', false: 'IS FALSE' } as const;

/** The caller must define a statement's tables in PostgreSQL before it calls a method. */
export class DirectPlanner {
  readonly #postgres: Postgres;
  readonly #catalogue: Catalogue;
  readonly #definitions: Definitions;
  readonly #zones = new Recent<ZoneOffsets>(zoneCharactersMax);

  constructor(postgres: Postgres, catalogue: Catalogue) {
    this.#postgres = postgres;
    this.#catalogue = catalogue;
    this.#definitions = new Definitions(postgres);
  }

  /** The statement must select nothing but literals. */
  async constant({ text, settings }: Statement): Promise<Constant> {
    const { columns, rows } = await this.#catalogue.answer({ text, settings });
    const description = { parameterTypes: [], columns: this.#catalogue.named(columns) };
    return { kind: 'constant', description, row: rows[0] as (string | null)[] };
  }

  selection(statement: Statement, shape: TableShape): Selection | Refusal {
    try {
      return this.#selection(statement, shape);
    } catch (error) {
      if (error instanceof Declined) return { kind: 'refusal', why: error.message };
      throw error;
    }
  }

  /** Returns lines that name the columns and the condition that a statement needs of each of its tables. */
  needs(statement: Statement, shapes: readonly TableShape[]): string[] {
    const postgres = this.#postgres;
    return needsOf(parseTree(postgres.analyse(statement).tree), this.#definitions).flatMap((need) => {
      const [[name]] = postgres.rows({ text: `select relname from pg_class where oid = ${need.tableOid}` }) as [
        [string],
      ];
      const { columns } = shapes.find((shape) => shortName(shape.name) === name)!;
      const nameOf = (column: number): string => quoted(columns[column]!.name);
      const lineOf = (node: Node): string => this.#sqlOf(node, statement).replace(/\s*\n\s*/g, ' ');
      const shown = (condition: Condition, isInner = true): string => {
        if ('parts' in condition) {
          const text = condition.parts.map((part) => shown(part)).join(` ${condition.kind.toUpperCase()} `);
          return isInner ? `(${text})` : text;
        }
        const hops = condition.path.map(({ operator, operand }) => ` ${operator} ${lineOf(operand)}`);
        const subject = nameOf(condition.column) + hops.join('');
        if (!('operand' in condition)) return `${subject} ${testWords[condition.kind]}`;
        const operand = lineOf(condition.operand);
        if (condition.kind === 'none') return `${subject} <> ALL (${operand})`;
        return `${subject} ${condition.kind === 'any' ? `= ANY (${operand})` : `${condition.kind} ${operand}`}`;
      };
      return [
        `Table ${quoted(name)}`,
        `  Columns: ${need.columns.map(nameOf).join(', ') || 'none'}`,
        `  Condition: ${shown(need.condition, false) || 'none'}`,
      ];
    });
  }

  #selection(statement: Statement, shape: TableShape): Selection {
    const { tree: printed, parameterTypes, columns } = this.#postgres.analyse(statement);
    const tree = parseTree(printed);
    if (shape.columns.length > columnsMax || shape.columns.some(({ name }) => name === '_rest')) {
      decline(`The table has more than ${columnsMax} fields.`);
    }
    const [need] = needsOf(tree, this.#definitions);
    const { summary, counted, page: given } = summaryOf(tree, need ?? decline('The statement reads no table.'));
    const page = given ?? decline('A condition or the order does more than compare a column with a value.');
    const evaluate = (node: Node): string | null => {
      const text = `select ${this.#sqlOf(node, statement)}`;
      return this.#postgres.evaluate({ text, settings: statement.settings })[0]![0] as string | null;
    };
    const outputs = (summary ? [] : tree.list('targetList')).flatMap((target) => {
      const value = target.child('expr');
      return target.has('resjunk') ? [] : [value.kind === 'CONST' ? evaluate(value) : columnOf(value)];
    });
    const familyOf = (column: number) => {
      const { name, type } = shape.columns[column]!;
      return familyOfColumn(type) ?? decline(`The node does not compare ${quoted(name)}, which has the type ${type}.`);
    };
    for (const { column } of page.order) familyOf(column);
    const operands = new Operands(statement, parameterTypes.length, this.#definitions, evaluate);
    const testOf = (condition: Condition): Test => {
      if ('parts' in condition) return { kind: condition.kind, parts: condition.parts.map(testOf) };
      const { kind, column, path } = condition;
      if (path.length > 0) decline('A condition reads a part of a json column.');
      if (kind === 'null' || kind === 'notNull') return { kind, column };
      if (!('operand' in condition)) return { kind: '=', column, values: [{ typeOid: boolOid, text: kind }] };
      const values = operands.of(condition.operand, kind === 'any' || kind === 'none');
      if (values.some(({ typeOid }) => familyOfOperand(typeOid) !== familyOf(column))) {
        decline('A column is compared with a value of another type.');
      }
      return {
        kind: condition.kind === 'any' ? '=' : condition.kind === 'none' ? '<>' : condition.kind,
        column,
        values,
      };
    };
    const { parts: tests } = testOf(need!.condition) as { parts: readonly Test[] };
    const [limit, offset] = [page.limit, page.offset].map((count) => count && operands.of(count, false)[0]);
    if (parameterTypes.some((_, input) => !operands.inputs.has(input))) decline('A parameter is not used.');
    const readsTime = need!.columns.some((column) => familyOfColumn(shape.columns[column]!.type) === 'time');
    return {
      kind: 'selection',
      table: shape.name,
      description: { parameterTypes, columns: this.#catalogue.named(columns) },
      outputs,
      summary,
      columns: need!.columns,
      tests: counted === undefined ? tests : [...tests, { kind: 'notNull', column: counted }],
      order: page.order,
      limit,
      offset,
      uses: this.#usesIn(tree, shape, operands),
      fixedLiterals: operands.fixedLiterals,
      zoneOffsets: readsTime ? this.#zoneOffsets(statement.settings?.timezone) : undefined,
    };
  }

  #zoneOffsets(timezone = 'UTC'): ZoneOffsets | undefined {
    if (/^(etc\/)?(utc|gmt)$/i.test(timezone)) return undefined;
    // A POSIX zone with its own rules may change its clocks twice in a day, which the search would miss.
    if (timezone.includes(',')) return [];
    let offsets = this.#zones.get(timezone);
    if (offsets === undefined) {
      const rows = this.#postgres.rows({ text: zoneOffsetsSql, settings: { timezone } });
      offsets = rows.map(([start, offset]) => [Number(start), Number(offset)]);
      this.#zones.set(timezone, offsets);
    }
    return offsets;
  }

  /** Returns the uses that may cause a notice. Whether reading a column does is the same in every run. */
  #usesIn(tree: Node, shape: TableShape, { constants }: Operands): Use[] {
    const { ofColumns } = usesIn(tree, this.#definitions, { constants, tableNames: new Map(), deparsed: new Map() });
    const mayMatter = (use: Use): boolean => {
      const run = { tables: [shape], tableNames: new Map([[use.tableOid, shape.name]]), parameters: [] };
      return use.kind !== 'read' || noticesAbout({ ofColumns: [use], keywords: new Set() }, run).length > 0;
    };
    return ofColumns.filter(mayMatter).map((use) => {
      const { other } = use;
      return typeof other === 'string' && other.startsWith('\0') ? { ...use, other: Number(other.slice(1)) + 1 } : use;
    });
  }

  #sqlOf(node: Node, { settings }: Statement): string {
    return this.#postgres.deparse(
      node.print(() => undefined),
      settings,
    );
  }
}

function columnOf(value: Node): number {
  const isColumn = value.kind === 'VAR' && value.number('varattno') > 0;
  return isColumn ? value.number('varattno') - 1 : decline('The statement selects more than columns.');
}

/**
 * Says whether a statement counts rows or tests that one exists, and which page has those rows. `counted` is the column
 * in `count(column)`. `outlineOf` lets no other aggregate or subquery pass.
 */
function summaryOf(tree: Node, need: Need): { summary?: 'count' | 'exists'; counted?: number; page: Need['page'] } {
  const value = tree.list('targetList')[0]?.child('expr');
  if (value?.kind !== 'AGGREF' && value?.kind !== 'SUBLINK') {
    return { page: need.page?.query === tree ? need.page : undefined };
  }
  const summary = value.kind === 'AGGREF' ? 'count' : 'exists';
  const sources = tree.list('rtable');
  const isPlain =
    sources.length === (summary === 'count' ? 1 : 0) &&
    !summaryClauses.some((field) => tree.has(field)) &&
    !['aggdistinct', 'aggfilter', 'aggorder'].some((field) => value.has(field));
  if (!isPlain) decline(unusualSummary);
  const argument = value.list('args')[0]?.child('expr');
  const takesAll = argument === undefined || (argument.kind === 'CONST' && !argument.has('constisnull'));
  if (sources[0]?.number('rtekind') !== entryKinds.table) {
    return takesAll && !tree.child('jointree').has('quals') ? { summary, page: need.page } : decline(unusualSummary);
  }
  const page = need.isExact ? { query: tree, order: [], limit: undefined, offset: undefined } : undefined;
  return takesAll ? { summary, page } : { summary, page, counted: columnOf(argument) };
}

/** Reads the operands of one statement, and notes which of its parameters and literals they are. */
class Operands {
  readonly inputs = new Set<number>();
  /** Holds the constants for `usesIn`. The text of a literal is a NUL and its place among the inputs. */
  readonly constants = new Map<Node, Value>();
  /** The offset of each literal in bytes, as the tree has it. */
  readonly #locations: readonly number[];
  readonly #parameterCount: number;
  readonly #definitions: Definitions;
  readonly #evaluate: (node: Node) => string | null;

  constructor(
    { text }: Statement,
    parameterCount: number,
    definitions: Definitions,
    evaluate: (node: Node) => string | null,
  ) {
    this.#locations = scan(text)!.starts.map((start) => Buffer.byteLength(text.slice(0, start)));
    this.#parameterCount = parameterCount;
    this.#definitions = definitions;
    this.#evaluate = evaluate;
  }

  get fixedLiterals(): number[] {
    return [...this.#locations.keys()].filter((i) => !this.inputs.has(this.#parameterCount + i));
  }

  /** Returns the operand that the node is, or those of its items. */
  of(given: Node, isArray: boolean): Operand[] {
    const node = this.#withoutCasts(given);
    if (node.kind === 'ARRAYEXPR' && isArray) {
      const items = node.list('elements');
      const operands = items.flatMap((item) => this.of(item, false));
      const first = items[0] && this.constants.get(items[0])?.constant;
      const hasParameter = operands.some(({ input }) => input !== undefined && input < this.#parameterCount);
      if (first && !hasParameter) this.#note(node, `{"${first.replace(/["\\]/g, '\\$&')}"}`);
      return operands;
    }
    const typeOid = node.number(node.kind === 'PARAM' ? 'paramtype' : 'consttype');
    const family = familyOfOperand(typeOid);
    if (!/^(PARAM|CONST)$/.test(node.kind) || family === undefined || isArray === (itemOidOf(typeOid) === typeOid)) {
      decline('A column is compared with an expression, or with a value of a rare type.');
    }
    if (node.has('constisnull')) return [{ typeOid, text: null }];
    const literal = this.#locations.indexOf(node.number('location'));
    if (node.kind === 'CONST' && literal < 0) {
      // PostgreSQL has already replaced a word such as 'today' by a fixed time.
      if (family === 'time') decline('A time has a form that only PostgreSQL reads.');
      const text = this.#evaluate(node);
      this.#note(node, text);
      return [{ typeOid, text }];
    }
    const input = node.kind === 'PARAM' ? node.number('paramid') - 1 : this.#parameterCount + literal;
    this.inputs.add(input);
    if (node.kind === 'CONST') this.#note(node, `\0${input}`);
    return [{ typeOid, input }];
  }

  #note(node: Node, constant: string | null): void {
    this.constants.set(node, { type: 'text', sql: '', constant });
  }

  /** Removes the casts that change no value and cannot fail. */
  #withoutCasts(node: Node): Node {
    const isRelabelled = node.kind === 'RELABELTYPE' && familyOfOperand(node.number('resulttype')) === 'text';
    if (isRelabelled) return this.#withoutCasts(node.child('arg'));
    if (node.kind !== 'FUNCEXPR' || node.list('args').length !== 1) return node;
    const { name, argumentTypes } = this.#definitions.function(node.number('funcid'));
    const widths = [...integerTypes, 'numeric'];
    const isWidening =
      integerTypes.includes(argumentTypes[0]!) && widths.indexOf(name) > widths.indexOf(argumentTypes[0]!);
    return isWidening ? this.#withoutCasts(node.list('args')[0]!) : node;
  }
}
