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

export interface Description {
  readonly parameterTypes: readonly number[];
  readonly columns: readonly ResultColumn[];
}

export interface Statement {
  readonly text: string;
  /** The OIDs of the parameters' types, as the client declares them. PostgreSQL infers a type that is missing or 0. */
  readonly parameterTypes?: readonly number[] | undefined;
  readonly parameters?: readonly Cell[] | undefined;
  /** Says which columns the client wants in binary form. A single item applies to all columns. */
  readonly binary?: readonly boolean[] | undefined;
  readonly settings?: Settings | undefined;
}
