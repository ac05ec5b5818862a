import type { SqlFault } from './sql-error.ts';

/** A part of the SQL text that a client has sent, such as one of several statements. */
export interface Excerpt {
  readonly text: string;
  /**
   * The number of code points before this part in the client's whole SQL text. Add it to an error's position to get the
   * position in the whole text.
   */
  readonly offset: number;
}

/** The transaction modes given in a statement such as BEGIN or SET TRANSACTION. */
export interface TransactionModes {
  /** The isolation level in lower case, such as `repeatable read`. */
  readonly isolation?: string | undefined;
  readonly isReadOnly?: boolean | undefined;
}

/** The options of COPY TO STDOUT, with PostgreSQL's defaults for those that are not given. */
export interface CopyForm {
  readonly format: 'text' | 'csv' | 'binary';
  readonly hasHeader: boolean;
  readonly delimiter: string;
  readonly null: string;
  readonly quote: string;
  readonly escape: string;
  /** The columns of FORCE_QUOTE. */
  readonly quotedColumns: readonly string[] | 'all';
}

/** The query inside another statement. It has no offset if the client has not written it, as for COPY of a table. */
export interface InnerQuery {
  readonly text: string;
  readonly offset: number | undefined;
}

/**
 * The kind of a statement, with its arguments. `SqlService` runs `query` and `show`. The door that owns the session
 * handles the other kinds.
 */
export type Command =
  | { readonly kind: 'query'; readonly isExplain?: boolean }
  | { readonly kind: 'copy'; readonly query: InnerQuery; readonly form: CopyForm }
  /** `name` is the name of a setting, in lower case, here and in `set`. */
  | { readonly kind: 'show'; readonly name: string }
  /** `value` is undefined for RESET and for SET TO DEFAULT. */
  | { readonly kind: 'set'; readonly name: string; readonly value: string | undefined; readonly isLocal: boolean }
  | { readonly kind: 'resetAll' | 'unlisten' }
  | { readonly kind: 'begin' | 'setTransaction' | 'setSessionTransactions'; readonly modes: TransactionModes }
  | { readonly kind: 'commit' | 'rollback'; readonly isChained: boolean }
  | { readonly kind: 'savepoint' | 'release' | 'rollbackTo'; readonly name: string }
  | {
      readonly kind: 'declare';
      readonly name: string;
      readonly query: Excerpt;
      readonly isBinary: boolean;
      readonly isScroll: boolean;
      readonly isHeld: boolean;
    }
  | {
      readonly kind: 'fetch' | 'move';
      readonly name: string;
      readonly direction: 'forward' | 'backward' | 'absolute' | 'relative';
      /** The number of rows. It is Infinity for ALL. */
      readonly count: number;
    }
  /** `name` is undefined for CLOSE ALL and DEALLOCATE ALL. */
  | { readonly kind: 'close' | 'deallocate'; readonly name: string | undefined }
  | { readonly kind: 'discard'; readonly target: 'all' | 'plans' | 'sequences' | 'temp' }
  | { readonly kind: 'refused'; readonly fault: SqlFault };

/** One parsed statement from a text that may contain several. */
export type Parsed = Excerpt & Command;
