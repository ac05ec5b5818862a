import type { SqlFault } from './sql-error.ts';

/** A part of a longer text. */
export interface Excerpt {
  readonly text: string;
  /** The number of code points before the excerpt. Add it to the position of an error. */
  readonly offset: number;
}

/** Holds the modes of a transaction that a statement names. */
export interface TransactionModes {
  /** The isolation level in lower case, such as `repeatable read`. */
  readonly isolation?: string | undefined;
  readonly isReadOnly?: boolean | undefined;
}

/** Says what a statement asks for. `SqlService` runs `query` and `show`. The others concern only a door's session. */
export type Command =
  | { readonly kind: 'query' }
  /** The names of settings are in lower case. */
  | { readonly kind: 'show'; readonly name: string }
  /** RESET and SET TO DEFAULT have no value. */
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

/** One statement of a text. */
export type Parsed = Excerpt & Command;
