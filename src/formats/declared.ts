/**
 * The type that a schema gives a value, which the JSON alone does not tell. `jsonText` is a text that holds JSON. A
 * time has its `TimeForm`.
 */
export type DeclaredType =
  | ('boolean' | 'int' | 'long' | 'double' | 'number' | 'text' | 'uuid' | 'bytes' | 'nested' | 'jsonText')
  | ('date' | 'local' | 'zoned' | 'clock' | 'zonedClock' | 'duration')
  | DeclaredDecimal;

/** The type of a decimal field. The precision or the scale is 0 if the schema does not specify it. */
export interface DeclaredDecimal {
  readonly precision: number;
  readonly scale: number;
}

/** Holds the types of a row's top-level fields. A field whose type is undefined may have values of several types. */
export type DeclaredFields = ReadonlyMap<string, DeclaredType | undefined>;

export const anyDecimal: DeclaredDecimal = { precision: 0, scale: 0 };
