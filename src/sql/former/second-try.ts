import type { Origin } from '../advice/column-uses.ts';
import type { Catalogue } from '../catalogue/catalogue.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import type { TableShape } from '../copy/shape.ts';
import { Definitions } from '../dialect/definitions.ts';
import { constantBytesOf } from '../dialect/translation.ts';
import { type Node, parseTree } from '../dialect/tree.ts';
import { shortName } from '../routing/names.ts';
import type { Route } from '../routing/route.ts';
import { SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';
import { type EquatedText, EquatedTexts, unknownText } from './equated-texts.ts';
import { type ChosenColumn, FormerColumns, withDetail } from './former-columns.ts';
import { OrderedTexts } from './ordered-texts.ts';

export interface SecondTry {
  readonly statement: Statement;
  readonly former: FormerColumns;
}

/** PostgreSQL reports these SQLSTATEs if a function, an operator, a cast or a constant does not fit a type. */
const typeStates = /^(42883|42846|42804|42725|22007|22P02)$/;
/** The OIDs of `date`, `time`, `timestamp`, `timestamptz` and `interval`. */
const timeOids = [1082, 1083, 1114, 1184, 1186];

/** Decides whether a statement that does not fit its columns runs with their types of release 0.3.0. */
export class SecondTries {
  readonly #postgres: Postgres;
  readonly #catalogue: Catalogue;
  readonly #definitions: Definitions;

  constructor(postgres: Postgres, catalogue: Catalogue) {
    this.#postgres = postgres;
    this.#catalogue = catalogue;
    this.#definitions = new Definitions(postgres);
  }

  /** Throws the `error` if it stays. Otherwise it leaves the tables defined in PGlite with the former types. */
  after(error: unknown, failed: Statement, route: Route, shapes: readonly TableShape[]): SecondTry {
    if (!(error instanceof SqlError) || !mayHaveSecondTry(error, route, shapes)) throw error;
    // The SQL port runs a statement with the types that it has inferred, but an empty text is no time.
    const isEmptyTime = (oid: number, i: number): boolean => timeOids.includes(oid) && failed.parameters?.[i] === '';
    const parameterTypes = failed.parameterTypes?.map((oid, i) => (isEmptyTime(oid, i) ? 0 : oid));
    const statement = { ...failed, parameterTypes };
    const treeWith = (chosen: readonly ChosenColumn[]): string | undefined => {
      for (const shape of shapes) this.#catalogue.define(new FormerColumns(chosen, error).shapeOf(shape));
      try {
        const analysis = this.#postgres.analyse(statement);
        return analysis.parameterTypes.some(isEmptyTime) ? undefined : analysis.tree;
      } catch (other) {
        if (other instanceof SqlError) return undefined;
        throw other;
      }
    };
    // If the analysis passes, the error has come from a row.
    if (treeWith([]) !== undefined) throw error;
    const all = candidatesIn(route, shapes);
    // An odd text in one column is no reason to read the times in another as texts.
    const odd = all.filter(({ hasOddTexts }) => hasOddTexts);
    const candidates = odd.length > 0 && treeWith(odd) !== undefined ? odd : all;
    const tree = treeWith(candidates);
    if (tree === undefined) throw error;
    const root = parseTree(tree);
    const columnsAt = this.#finderOf(candidates, shapes);
    const ordered = new OrderedTexts(this.#definitions).below(root);
    const whole = ordered.flatMap(({ origin, isCut }) => (isCut ? [] : columnsAt(origin)));
    // A column that the statement orders stays a column of times.
    let chosen = candidates.filter((column) => !whole.includes(column));
    // Rows of plain text are left out, and characters replaced, only where the statement cannot run otherwise.
    for (const column of chosen.filter(({ type, hasOddTexts }) => type !== 'text' || hasOddTexts)) {
      const others = chosen.filter((each) => each !== column);
      if (treeWith(others) !== undefined) chosen = others;
    }
    if (treeWith(chosen) === undefined) throw withDetail(error, 'order');
    const sortedByBeginning = ordered.flatMap(({ origin }) => columnsAt(origin));
    const checkable = (text: EquatedText): (ChosenColumn | string | typeof unknownText)[] => {
      if (typeof text === 'string' || text === unknownText) return [text];
      const columns = columnsAt(text).filter((column) => chosen.includes(column));
      return columns.length > 0 ? columns : [unknownText];
    };
    const equated = new EquatedTexts(this.#definitions, (node, isArray) => this.#valuesOf(node, isArray, statement))
      .below(root)
      .map((texts) => texts.flatMap(checkable))
      .filter((texts) => chosen.some((column) => texts.includes(column)));
    if (!equated.every((texts) => texts.every((text) => text !== unknownText))) throw withDetail(error, 'equality');
    return { statement, former: new FormerColumns(chosen, error, { sortedByBeginning, equated }) };
  }

  /** Returns the text of a constant or a parameter, or the texts of its items. */
  #valuesOf(node: Node, isArray: boolean, { parameters }: Statement): string[] {
    const itemsOf = (statement: Statement): string[] =>
      this.#postgres.evaluate(statement).map(([item]) => `${item ?? ''}`);
    if (node.kind === 'CONST') {
      if (!isArray) return [constantBytesOf(node).toString('utf8', 4)];
      return itemsOf({ text: `select unnest(${this.#postgres.deparse(node.print(() => undefined))})` });
    }
    const value = parameters?.[node.number('paramid') - 1] ?? null;
    if (!isArray) return [Buffer.from(value ?? '').toString()];
    return itemsOf({ text: 'select unnest($1)', parameterTypes: [node.number('paramtype')], parameters: [value] });
  }

  /** Returns a function that lists the columns of times that an origin in the last analysed tree may stand for. */
  #finderOf(choice: readonly ChosenColumn[], shapes: readonly TableShape[]): (origin?: Origin) => ChosenColumn[] {
    const shapesByOid = new Map(shapes.map((shape) => [this.#postgres.tableOid(shortName(shape.name)), shape]));
    const ofTimes = choice.filter(({ type, hasOddTexts }) => type === 'text' && !hasOddTexts);
    return (origin) => {
      if (origin === undefined) return ofTimes;
      const shape = shapesByOid.get(origin.tableOid);
      return ofTimes.filter(({ table, name }) => table === shape?.name && name === shape.columns[origin.column]!.name);
    };
  }
}

/** Whether former types might mend the error. It needs no analysis. */
export function mayHaveSecondTry(error: unknown, route: Route, shapes: readonly TableShape[]): boolean {
  if (!(error instanceof SqlError) || !typeStates.test(error.fault.state)) return false;
  // A row's value has no position in the statement. Neither has that of a parameter.
  const isOfRow = error.fault.position === undefined && !/\$\d/.test(route.text);
  if (error.fault.state.startsWith('22') && isOfRow) return false;
  // A comparison with a misspelled time must fail, instead of finding no rows.
  const mayBeLabel = /: "\D*"$/.test(error.message) && /\b(coalesce|case)\b/i.test(route.text);
  if (error.fault.state === '22007' && !error.message.endsWith(': ""') && !mayBeLabel) return false;
  return candidatesIn(route, shapes).length > 0;
}

function candidatesIn({ part }: Route, shapes: readonly TableShape[]): ChosenColumn[] {
  return shapes
    .flatMap(({ name: table, contents }) => contents?.formerColumns.map((column) => ({ ...column, table })) ?? [])
    .filter(({ name }) => part.columns?.has(name) ?? true);
}
