import type { Catalogue } from '../catalogue/catalogue.ts';
import type { Postgres } from '../catalogue/postgres.ts';
import type { TableShape } from '../copy/shape.ts';
import { Definitions } from '../dialect/definitions.ts';
import { parseTree } from '../dialect/tree.ts';
import { shortName } from '../routing/names.ts';
import type { Route } from '../routing/route.ts';
import { SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';
import { type ChosenColumn, FormerColumns } from './former-columns.ts';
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
    const candidates = candidatesIn(route, shapes);
    const tree = treeWith(candidates);
    if (tree === undefined) throw error;
    const { whole, cut } = this.#orderedIn(tree, candidates, shapes);
    // A column that the statement orders stays a column of times.
    const chosen = candidates.filter((column) => !whole.includes(column));
    if (whole.length > 0 && treeWith(chosen) === undefined) throw withOrderDetail(error);
    return { statement, former: new FormerColumns(chosen, error, cut) };
  }

  /** Returns the columns whose texts the statement orders, whole or cut. */
  #orderedIn(
    tree: string,
    choice: readonly ChosenColumn[],
    shapes: readonly TableShape[],
  ): Record<'whole' | 'cut', ChosenColumn[]> {
    const ordered = { whole: [] as ChosenColumn[], cut: [] as ChosenColumn[] };
    const texts = new OrderedTexts(this.#definitions).below(parseTree(tree));
    const text = "select oid from pg_class where relname = $1 and relnamespace = 'public'::regnamespace";
    for (const column of choice.filter(({ type }) => type === 'text')) {
      const oid = Number(this.#postgres.rows({ text, parameters: [shortName(column.table)] })[0]![0]);
      const { columns } = shapes.find(({ name }) => name === column.table)!;
      for (const { origin, isCut } of texts) {
        const isOwn = origin === undefined || (origin.tableOid === oid && columns[origin.column]!.name === column.name);
        if (isOwn) ordered[isCut ? 'cut' : 'whole'].push(column);
      }
    }
    return ordered;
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

function withOrderDetail({ fault }: SqlError): SqlError {
  const detail =
    'The statement treats times as texts, and would put them in the order of texts. Use IS NULL, to_char or extract in place of operations on texts.';
  return new SqlError({ ...fault, detail });
}
