import { Recent } from '../../runtime/recent.ts';
import { areSameColumns, type ResultColumn } from '../../sql/statement.ts';
import { isBinaryAt } from './messages.ts';

type Columns = readonly ResultColumn[];

/** PgBouncer gives a statement one such name for all of its clients, and on all of its connections. */
export const pooledName = /^PGBOUNCER_\d+$/;
/** docs/reference/SQL.md states this limit. */
const toldLengthMax = 4 * 2 ** 20;

/** Remembers the columns that clients of poolers were told, because those clients outlive the node's connections. */
export class ToldColumns {
  readonly #recent = new Recent<Columns>(toldLengthMax);

  /** Returns the descriptions for a pooler's statement that no connection has. */
  descriptionsOf(user: string | undefined, name: string, text: string): Descriptions {
    const key = JSON.stringify([user, name, text]);
    return new Descriptions(this.#recent.get(key), (columns) => this.#recent.set(key, columns));
  }
}

/** Compares the descriptions of a prepared statement. Behind a pooler, a client may rely on any one of them. */
export class Descriptions {
  haveDiffered = false;
  #last: Columns | undefined;
  /** The columns that clients were told on connections that no longer have the statement. */
  #former: Columns | undefined;
  #remember: ((columns: Columns) => void) | undefined;

  constructor(former?: Columns, remember?: (columns: Columns) => void) {
    this.#former = former;
    this.#remember = remember;
  }

  add(columns: Columns = []): void {
    this.haveDiffered ||= this.#last !== undefined && this.#last !== columns && !areSameColumns(this.#last, columns);
    this.#last = columns;
  }

  /**
   * Adds columns that a client has asked for. They replace the former ones, because a restarted PgBouncer uses the same
   * names again, and its clients would otherwise fail forever.
   */
  tell(columns: Columns = []): void {
    this.add(columns);
    if (!this.haveDiffered) this.#remember?.(columns);
    this.#remember = undefined;
    this.#former = undefined;
  }

  /** Whether a client that has kept the former columns would get other columns, or another type in binary form. */
  contradictFormer(columns: Columns, binary: readonly boolean[]): boolean {
    const isMisread = ({ name, typeOid }: ResultColumn, at: number): boolean =>
      name !== columns[at]?.name || (isBinaryAt(binary, at) && typeOid !== columns[at].typeOid);
    return this.#former?.some(isMisread) ?? false;
  }
}
