// Shows tables with some columns as release 0.3.0 had them. See docs/adr/0075-statements-of-0-3-0.md.

import type { ColumnType, CopiedTable, FormerColumn, TableShape } from '../copy/shape.ts';
import { type Notice, notice } from '../notice.ts';
import { quoted } from '../routing/names.ts';
import { SqlError } from '../sql-error.ts';
import { sharedSpellings, spellingsOf, textsNameOf } from './time-texts.ts';

export interface ChosenColumn extends FormerColumn {
  readonly table: string;
}

/** The uses of texts that are right only if the rows spell their times alike. */
export interface TextUses {
  readonly sortedByBeginning: readonly ChosenColumn[];
  /** Each item lists columns and constants that are tested for equality. */
  readonly equated: readonly (readonly (ChosenColumn | string)[])[];
}

/** The columns that one statement reads with their former types. */
export class FormerColumns {
  readonly #chosen: readonly ChosenColumn[];
  readonly #error: SqlError;
  readonly #uses: TextUses;
  /** The spellings in the tables that have been read. */
  readonly #spellings = new Map<ChosenColumn, FormerColumn['spellings']>();

  /** `error` is the statement's error with the present types. */
  constructor(
    chosen: readonly ChosenColumn[],
    error: SqlError,
    uses: TextUses = { sortedByBeginning: [], equated: [] },
  ) {
    this.#chosen = chosen;
    this.#error = error;
    this.#uses = uses;
  }

  get notices(): Notice[] {
    const messages = this.#chosen.map(({ table, name, type, hasOddTexts }) => {
      if (hasOddTexts) {
        return `The statement reads ${quoted(name)} of "${table}" as text, with the replacement character for NUL and for half of a surrogate pair. To get that in all statements, give the field the type text in the setting "types".`;
      }
      const cause = `The statement does not fit the type of ${quoted(name)} of "${table}", so it reads that column as ${type}, as bitacora 0.3.0 did.`;
      return type === 'text'
        ? `${cause} To read times, use IS NULL, to_char or extract in place of operations on texts.`
        : `${cause} Rows of plain text are left out. To keep them, test json_typeof(${name}) and cast ${name}::text.`;
    });
    return messages.map((message) => notice('former_type', message));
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
      if (found === undefined) throw this.#error;
      if (this.#uses.sortedByBeginning.includes(chosen) && !found.hasOneLayout) throw withDetail(this.#error, 'order');
      this.#spellings.set(chosen, found.spellings);
    }
    for (const texts of this.#uses.equated) {
      const spellings = texts.map((text) => (typeof text === 'string' ? spellingsOf(text) : this.#spellings.get(text)));
      if (spellings.reduce(sharedSpellings)?.length === 0) throw withDetail(this.#error, 'equality');
    }
  }

  #typeOf(shape: TableShape, name: string): ColumnType | undefined {
    return this.namesIn(shape.name).has(name) ? formerIn(shape, name)?.type : undefined;
  }
}

/** Adds to the statement's error why it does not run with texts. */
export function withDetail({ fault }: SqlError, risk: 'order' | 'equality'): SqlError {
  const harm = risk === 'order' ? 'put them in the order of texts' : 'miss equal times that are spelled differently';
  const detail = `The statement treats times as texts, and would ${harm}. Use IS NULL, to_char or extract in place of operations on texts.`;
  return new SqlError({ ...fault, detail });
}

function formerIn({ contents }: TableShape, name: string): FormerColumn | undefined {
  return contents?.formerColumns.find((column) => column.name === name);
}
