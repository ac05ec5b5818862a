/** Holds the settings that a client has changed with `SET`, by their names in lower case. */
export type Settings = Readonly<Record<string, string>>;

/** A value in a row or a parameter. A string is PostgreSQL's text form, and bytes are its binary form. */
export type Cell = string | Uint8Array | null;

export interface ResultColumn {
  readonly name: string;
  readonly typeOid: number;
  /** The modifier is -1 if the type has none. */
  readonly typeModifier: number;
  /** The size of a value in bytes, or -1 if it varies. */
  readonly typeSize: number;
}

/** Whether a client that has been told one list can decode rows of the other. A decimal's precision does not count. */
export function areSameColumns(a: readonly ResultColumn[], b: readonly ResultColumn[]): boolean {
  const textFor = (list: readonly ResultColumn[]): string =>
    JSON.stringify(list.map(({ name, typeOid, typeModifier }) => [name, typeOid, typeModifier & 0xffff]));
  return textFor(a) === textFor(b);
}

export interface Description {
  readonly parameterTypes: readonly number[];
  readonly columns: readonly ResultColumn[];
}

export interface NamedColumn extends ResultColumn {
  /** PostgreSQL's name of the type, such as `numeric(12,2)`. */
  readonly typeName: string;
}

export interface NamedDescription extends Description {
  readonly columns: readonly NamedColumn[];
}

/** One call of `set_config`. The name is in lower case. */
export interface SettingChange {
  readonly name: string;
  readonly value: string;
  readonly isLocal: boolean;
}

/** Holds the types that the catalogue has shown, by table and then by column. */
export type ListedTypes = ReadonlyMap<string, ReadonlyMap<string, string>>;

/**
 * Says how a statement reads a table of records whose topic has more than memory does:
 * - `memory`: it sees only the records in memory.
 * - `log`: it reads the log if it needs to. Beyond a limit, it sees only the records in memory, with a warning.
 * - `complete`: it reads the log if it needs to, and fails if it cannot see all records.
 */
export type RecordsMode = 'memory' | 'log' | 'complete';

/** The setting by which a session chooses its `RecordsMode`. */
export const recordsSetting = 'bitacora.records';

export interface Statement {
  readonly text: string;
  /** The OIDs of the parameters' types, as the client declares them. PostgreSQL infers a type that is missing or 0. */
  readonly parameterTypes?: readonly number[] | undefined;
  readonly parameters?: readonly Cell[] | undefined;
  /** Says which columns the client wants in binary form. A single item applies to all columns. */
  readonly binary?: readonly boolean[] | undefined;
  readonly settings?: Settings | undefined;
  /**
   * A door with sessions gives the values of the settings that it handles itself. The statement may then call
   * `set_config`, and the door must check and apply the `changes` of the result.
   */
  readonly ownSettings?: Settings | undefined;
  /** The client decodes the rows by these types. The statement fails if it names a column that has another type now. */
  readonly listedTypes?: ListedTypes | undefined;
  /** The columns of the result, if the client has been told them before the run, and cannot take others. */
  readonly toldColumns?: readonly ResultColumn[] | undefined;
  /** `SqlService` sets this member to the result of `recordsModeOf`. */
  readonly records?: RecordsMode | undefined;
}
