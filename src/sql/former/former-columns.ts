// Shows tables with some columns as release 0.3.0 had them. See docs/adr/0075-statements-of-0-3-0.md.

import type { ColumnType, CopiedTable, FormerColumn, TableShape } from '../copy/shape.ts';
import { quoted } from '../routing/names.ts';
import type { SqlError } from '../sql-error.ts';
import { textsNameOf } from './time-texts.ts';

export interface ChosenColumn extends FormerColumn {
  readonly table: string;
}

/** The columns that one statement reads with their former types. */
export class FormerColumns {
  readonly #chosen: readonly ChosenColumn[];
  readonly #error: SqlError;
  readonly #sortedByBeginning: readonly ChosenColumn[];

  /** `error` is the statement's error with the present types. */
  constructor(chosen: readonly ChosenColumn[], error: SqlError, sortedByBeginning: readonly ChosenColumn[] = []) {
    this.#chosen = chosen;
    this.#error = error;
    this.#sortedByBeginning = sortedByBeginning;
  }

  get notices(): string[] {
    return this.#chosen.map(({ table, name, type }) => {
      const cause = `The statement does not fit the type of ${quoted(name)} of "${table}", so it reads that column as ${type}, as bitacora 0.3.0 did.`;
      return type === 'text'
        ? `${cause} To read times, use IS NULL, to_char or extract in place of operations on texts.`
        : `${cause} Rows of plain text are left out. To keep them, test json_typeof(${name}) and cast ${name}::text.`;
    });
  }

  /** Returns the names of the chosen columns, of one table or of all. */
  namesIn(table?: string): Set<string> {
    return new Set(this.#chosen.filter((each) => (table ?? each.table) === each.table).map(({ name }) => name));
  }

  shapeOf<Shape extends TableShape>(shape: Shape): Shape {
    const columns = shape.columns.map(({ name, type }) => ({ name, type: this.#typeOf(shape, name) ?? type }));
    return { ...shape, columns };
  }

  tableOf(table: CopiedTable): CopiedTable {
    let { relation } = table;
    const storedNames = table.storedNames.map((stored, i) => {
      const type = this.#typeOf(table, table.columns[i]!.name);
      if (type === undefined) return stored;
      if (type === 'text') return textsNameOf(stored);
      const rows = `${relation} where starts_with(${stored}, '"') is not true`;
      relation = `(select * replace (try_cast(${stored} as ${type}) as ${stored}) from ${rows})`;
      return stored;
    });
    return { ...this.shapeOf(table), relation, storedNames };
  }

  /** Throws the statement's error unless the table's rows, which have all been read by now, justify the choice. */
  check(shape: TableShape): void {
    for (const chosen of this.#chosen.filter(({ table }) => table === shape.name)) {
      const found = formerIn(shape, chosen.name);
      if (found === undefined || (this.#sortedByBeginning.includes(chosen) && !found.hasOneLayout)) throw this.#error;
    }
  }

  #typeOf(shape: TableShape, name: string): ColumnType | undefined {
    return this.namesIn(shape.name).has(name) ? formerIn(shape, name)?.type : undefined;
  }
}

function formerIn({ contents }: TableShape, name: string): FormerColumn | undefined {
  return contents?.formerColumns.find((column) => column.name === name);
}
