import type { DeclaredFields } from '../declared.ts';

// Describes schemas of all languages alike, as far as that is needed to compare two versions of a type.

/** The type of a whole value: a record, a message or an object. */
export interface RowType {
  /** The full name, as `Format.typeOf` gives it, or "" if the type has none. */
  readonly name: string;
  readonly record: RecordShape;
  /** Whether the type is only meant as a part of other types. */
  readonly isInner?: boolean;
  /** Whether this type is a version of the type that has another name. */
  answersTo?(name: string): boolean;
  /** Returns the types of the fields. With `hasEvents`, a change event yields the fields of its row. */
  declared(hasEvents: boolean): DeclaredFields | undefined;
}

/** The objects and arrays that a field may hold. The shape of a scalar has no members. */
export interface Shape {
  readonly records?: readonly RecordShape[] | undefined;
  /** The shape of an array's items. */
  readonly items?: Shape | undefined;
  /** The shape of a map's values. */
  readonly values?: Shape | undefined;
}

export interface RecordShape {
  /** The first item identifies the record within a union. The others identify it in earlier versions. */
  readonly ids: readonly string[];
  /** Lists the fields. It is a function, because a record may contain itself. */
  fields(): readonly FieldShape[];
}

export interface FieldShape {
  /** The name in the JSON of a row. */
  readonly name: string;
  /** The first item identifies the field within its record. The others identify it in earlier versions. */
  readonly ids: readonly string[];
  readonly shape: Shape;
  /**
   * Returns the value that a reader gives the field if the writer lacked it, or undefined if there is none. It may
   * throw if the default does not fit the field's type.
   */
  fallback(): Fallback | undefined;
}

/** The JSON of a default. Protobuf has no `shown`, because responses leave out its fields that have their default. */
export interface Fallback {
  readonly shown?: string;
  readonly queried: string;
}
