/** Holds the settings that a client has changed with `SET`, by their names in lower case. */
export type Settings = Readonly<Record<string, string>>;

/** A value in PostgreSQL's text form if it is a string, or in the binary form if it is bytes. */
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
  /** The client may state the types of parameters. A missing type, or 0, is inferred. */
  readonly parameterTypes?: readonly number[] | undefined;
  readonly parameters?: readonly Cell[] | undefined;
  /** Says which columns the client wants in binary form. A single item applies to all columns. */
  readonly binary?: readonly boolean[] | undefined;
  readonly settings?: Settings | undefined;
}
