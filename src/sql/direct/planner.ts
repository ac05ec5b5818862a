// Runs in the SQL process, and turns PostgreSQL's analysed tree into a plan for the node.

import { type Use, usesIn } from '../advice/column-uses.ts';
import { noticesAbout } from '../advice/notices.ts';
import type { Catalogue } from '../catalogue/catalogue.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import type { TableShape } from '../copy/shape.ts';
import { Definitions } from '../dialect/definitions.ts';
import { type Node, parseTree } from '../dialect/tree.ts';
import { integerTypes, type Value } from '../dialect/value.ts';
import { type Condition, needsOf } from '../needs/needs.ts';
import { quoted, shortName } from '../routing/names.ts';
import type { Statement } from '../statement.ts';
import { scan } from './literals.ts';
import { type Constant, Declined, decline, type Operand, type Refusal, type Selection, type Test } from './plan.ts';
import { familyOfColumn, familyOfOperand, isUtc, itemOidOf } from './values.ts';

/** The node types all columns of each row that it reads, which takes too long for wider tables. */
const columnsMax = 300;
const boolOid = 16;
const timestamptzOid = 1184;
const testWords = { null: 'IS NULL', notNull: 'IS NOT NULL', true: 'IS TRUE', false: 'IS FALSE' } as const;

/** The caller must define a statement's tables in PostgreSQL before it calls a method. */
export class Planner {
  readonly #postgres: Postgres;
  readonly #catalogue: Catalogue;
  readonly #definitions: Definitions;

  constructor(postgres: Postgres, catalogue: Catalogue) {
    this.#postgres = postgres;
    this.#catalogue = catalogue;
    this.#definitions = new Definitions(postgres);
  }

  /** The statement must select nothing but literals. */
  constant({ text, settings }: Statement): Constant {
    const { columns, rows } = this.#catalogue.answer({ text, settings });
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
    const page = need?.page ?? decline('A condition or the order does more than compare a column with a value.');
    const outputs = tree.list('targetList').flatMap((target) => {
      const value = target.child('expr');
      if (value.kind !== 'VAR' || value.number('varattno') < 1) decline('The statement selects more than columns.');
      return target.has('resjunk') ? [] : [value.number('varattno') - 1];
    });
    const familyOf = (column: number) => {
      const { name, type } = shape.columns[column]!;
      return familyOfColumn(type) ?? decline(`The node does not compare ${quoted(name)}, which has the type ${type}.`);
    };
    for (const { column } of page.order) familyOf(column);
    const operands = new Operands(statement, parameterTypes.length, this.#definitions, (node) => {
      const text = `select ${this.#sqlOf(node, statement)}`;
      return this.#postgres.rows({ text, settings: statement.settings })[0]![0] as string | null;
    });
    const testOf = (condition: Condition): Test => {
      if ('parts' in condition) return { kind: condition.kind, parts: condition.parts.map(testOf) };
      const { kind, column, path } = condition;
      if (path.length > 0) decline('A condition reads a part of a json column.');
      if (kind === 'null' || kind === 'notNull') return { kind, column };
      if (!('operand' in condition)) return { kind: '=', column, values: [{ typeOid: boolOid, text: kind }] };
      const values = operands.of(condition.operand, kind === 'any');
      const isZoned = shape.columns[column]!.type === 'timestamptz';
      for (const { typeOid } of values) {
        const needsZone = isZoned !== (itemOidOf(typeOid) === timestamptzOid) && !isUtc(statement.settings);
        if (familyOfOperand(typeOid) !== familyOf(column) || needsZone) {
          decline('A column is compared with a value of another type.');
        }
      }
      return { kind: condition.kind === 'any' ? '=' : condition.kind, column, values };
    };
    const { parts: tests } = testOf(need!.condition) as { parts: readonly Test[] };
    const [limit, offset] = [page.limit, page.offset].map((count) => count && operands.of(count, false)[0]);
    if (parameterTypes.some((_, input) => !operands.inputs.has(input))) decline('A parameter is not used.');
    return {
      kind: 'selection',
      table: shape.name,
      description: { parameterTypes, columns: this.#catalogue.named(columns) },
      outputs,
      columns: need!.columns,
      tests,
      order: page.order,
      limit,
      offset,
      uses: this.#usesIn(tree, shape, operands),
      fixedLiterals: operands.fixedLiterals,
    };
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
