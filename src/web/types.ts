// The types of rows, queries and results. None of this exists at run time.
import type { ExactNumber } from './json.ts';

/**
 * A field whose schema type is a decimal or a large long. In rows it is a string, but filters and groups treat it as a
 * number.
 */
export type Decimal = `${number}`;

/** The place of a value's record in the topic. */
export interface Version {
  readonly partition: number;
  readonly offset: number;
  /** The topic is present only if its name differs from the table's. */
  readonly topic?: string;
  /**
   * The id that distinguishes the topic from others of the same name. It is not enumerable, so copy it by name if you
   * copy a version.
   */
  readonly topicId?: string | undefined;
}

export interface Entry<T> extends Version {
  readonly key: string;
  /**
   * Present only if the key's bytes do not fit the table's format. `key` is then in base64. To use such a key, decode
   * it and pass the bytes.
   */
  readonly keyEncoding?: 'base64';
  readonly value: T;
  readonly timestamp: number;
  readonly expiresAt?: number;
  /** Names the columns for which Debezium has sent its placeholder instead of a value. */
  readonly unavailable?: { readonly fields: readonly string[]; readonly advice: string };
}

export interface Hint {
  readonly code: string;
  readonly field: string;
  readonly message: string;
  readonly suggestions?: readonly string[];
  readonly remedy?: { readonly where: string; readonly reason: string };
}

type Numeric = number | bigint | ExactNumber;
type Scalar = string | boolean | null | undefined | Date | Numeric;
type Item<V> = V extends readonly (infer I)[] ? I : V;
type IsDecimal<V> = string extends V ? false : Decimal extends V ? true : false;

/**
 * Widens `V` to the values that a write accepts. For example, a `number` field also accepts a bigint, and a `string`
 * field a `Date`.
 */
export type Writable<V> = unknown extends V
  ? V
  : V extends Numeric
    ? V extends number
      ? number extends V
        ? Numeric
        : V
      : Numeric
    : V extends string
      ? string extends V
        ? string | Date
        : V
      : V extends Scalar
        ? V
        : { readonly [K in keyof V]: Writable<V[K]> };

/**
 * A JSON merge patch: objects are merged, arrays are replaced, and null removes a field that may be missing or null.
 */
export type Patch<T> = unknown extends T
  ? T
  : T extends Scalar | readonly unknown[]
    ? Writable<T>
    : { readonly [K in keyof T]?: Patch<T[K]> | (undefined extends T[K] ? null : never) | undefined };

/**
 * The names of all fields of `T`, such as `address.city`. Deeper than five levels, any name is accepted, so that
 * recursive types compile.
 */
export type Field<T, Above extends unknown[] = []> = unknown extends T
  ? string
  : T extends Scalar
    ? never
    : Above['length'] extends 5
      ? string
      : T extends readonly (infer I)[]
        ? Field<I, [...Above, 0]> | `${bigint}` | `${bigint}.${Field<I, [...Above, 0]>}`
        : { [K in keyof T & string]: K | `${K}.${Field<T[K], [...Above, 0]>}` }[keyof T & string];

/** The type of the field `F`. It includes undefined if the field, or an object on the way to it, may be missing. */
type At<T, F> = unknown extends T
  ? unknown
  : T extends Scalar
    ? undefined
    : T extends readonly (infer I)[]
      ? F extends `${bigint}`
        ? I | undefined
        : F extends `${bigint}.${infer Rest}`
          ? At<I, Rest> | undefined
          : At<I, F>
      : F extends keyof T
        ? T[F]
        : F extends `${infer Head}.${infer Rest}`
          ? At<Head extends keyof T ? T[Head] : undefined, Rest>
          : undefined;

/**
 * A value that a filter may compare a field with: the field's whole value, an item of its array, or null. Null also
 * matches a missing field.
 */
type Constant<V> = unknown extends V
  ? Scalar | readonly unknown[]
  : Writable<Exclude<V | Item<V>, undefined>> | NumbersFor<Item<V>> | null;
type NumbersFor<V> = V extends unknown ? (IsDecimal<V> extends true ? Numeric : never) : never;

type Text<V> = unknown extends V ? string : [Extract<Item<V>, string>] extends [never] ? never : string;

/** The bound of a range. It may be relative, such as `{ $now: '-1h' }`. */
type Bound<V> = Constant<V> | { readonly $now: string };

interface Operators<V> {
  readonly $eq?: unknown extends V ? unknown : Constant<V>;
  readonly $ne?: unknown extends V ? unknown : Constant<V>;
  readonly $gt?: Bound<V>;
  readonly $gte?: Bound<V>;
  readonly $lt?: Bound<V>;
  readonly $lte?: Bound<V>;
  readonly $in?: readonly (unknown extends V ? unknown : Constant<V>)[];
  readonly $nin?: readonly (unknown extends V ? unknown : Constant<V>)[];
  readonly $exists?: boolean;
  /** Whether a path of `$record.key` reads the real key, and not a field of the value with the same path. */
  readonly $isKey?: boolean;
  readonly $prefix?: Text<V>;
  readonly $contains?: Text<V>;
  /** One item of the array must meet all of these conditions. */
  readonly $elemMatch?: unknown extends V ? object : ItemWhere<V>;
  readonly $not?: Operators<V>;
}

type ItemWhere<V> = V extends readonly (infer I)[] ? Operators<I> | (I extends Scalar ? never : Where<I>) : never;

/** A filter of docs/QUERIES.md. */
export type Where<T> =
  string extends Field<T>
    ? { readonly [field: string]: unknown }
    : { readonly [F in Field<T>]?: Constant<At<T, F>> | Operators<At<T, F>> } & {
        readonly $and?: readonly Where<T>[];
        readonly $or?: readonly Where<T>[];
        /** Finds this text in any value of the row, in its key, or in a header. */
        readonly $search?: string;
      };

type IsSummable<V> = unknown extends V ? true : V extends Numeric ? true : IsDecimal<V>;
type NumericField<T, F = Field<T>> = F extends unknown ? (true extends IsSummable<At<T, F>> ? F : never) : never;

type Aggregate<T> =
  | { readonly $count: Record<string, never> }
  | { readonly $sum: NumericField<T> }
  | { readonly $avg: NumericField<T> }
  | { readonly $min: Field<T> }
  | { readonly $max: Field<T> };

/**
 * Groups a field by ranges. For times, `every` is a duration such as `1h`, and `zone` decides when days begin. For
 * numbers, it is a width.
 */
interface Every<T> {
  readonly field: Field<T>;
  readonly every: string | number;
  readonly zone?: string | undefined;
}

interface Grouping<T> {
  readonly by?: readonly (Field<T> | Every<T>)[];
  readonly values?: { readonly [name: string]: Aggregate<T> };
}

type Sort<Name> = Name | `-${Name & string}`;

/**
 * Allows includes of any name. It is the default for a table's type parameter `R`, which maps the name of each include
 * to the type of its rows. An example for `R` is `{ customer: Customer; lines: Line[] }`. For nested includes, a type
 * such as `Line` declares its own map in a member `$included`.
 */
export type AnyRelated = Record<string, unknown>;

type RowOf<Declared> = unknown extends Declared ? Record<string, unknown> : Bare<NonNullable<Item<Declared>>>;
type Bare<Row> = Row extends unknown
  ? '$included' extends keyof Row
    ? { [K in keyof Row as Exclude<K, '$included'>]: Row[K] }
    : Row
  : never;
type RelatedOf<Declared, Row = NonNullable<Item<Declared>>> = '$included' extends keyof Row
  ? unknown extends Row['$included']
    ? AnyRelated
    : NonNullable<Row['$included']>
  : AnyRelated;

/**
 * A join in a query's `include` that finds one row of another table. That row's key is in a field of the queried row,
 * whose type is `T`.
 */
interface ByKey<T> {
  readonly table: string;
  readonly key: Field<T> | { readonly [partOfKey: string]: Field<T> };
  readonly on?: undefined;
  readonly sort?: undefined;
  readonly limit?: undefined;
}

/**
 * A join in a query's `include` that finds all rows of another table with certain field values. `on` maps each field of
 * that table's `Row` to the field of the queried row `T` that it must equal.
 */
interface ByFields<T, Row> {
  readonly table: string;
  readonly on: { readonly [F in Field<Row>]?: Field<T> };
  readonly key?: undefined;
}

/**
 * A join in a query's `include` that is given only by its name. The table's settings at the node define which table it
 * joins, and how.
 */
interface ByName {
  readonly table?: undefined;
  readonly key?: undefined;
  readonly on?: undefined;
}

type Join<T, Row, Nested> = (ByKey<T> | ByFields<T, Row> | ByName) & {
  readonly where?: Where<Row> | undefined;
  readonly fields?: readonly Field<Row>[] | undefined;
  readonly sort?: readonly Sort<Field<Row>>[] | undefined;
  readonly limit?: number | undefined;
  readonly include?: Nested | undefined;
};

type NestedInclude<T, R> =
  | readonly (keyof R & string)[]
  | { readonly [N in keyof R]?: Join<T, RowOf<R[N]>, undefined> | undefined };

/**
 * The `include` of a read: a list of relation names, such as `lines.product`, or an object as docs/INCLUDES.md
 * describes it.
 */
export type Include<T, R = AnyRelated> =
  | readonly { [N in keyof R & string]: N | `${N}.${keyof RelatedOf<R[N]> & string}` }[keyof R & string][]
  | { readonly [N in keyof R]?: Join<T, RowOf<R[N]>, NestedInclude<RowOf<R[N]>, RelatedOf<R[N]>>> | undefined };

/** The body of a query. docs/QUERIES.md describes its members. */
export interface Query<T, R = AnyRelated> {
  readonly where?: Where<T> | undefined;
  /**
   * The fields to sort by. With `group`, they name fields of the result instead: those in `group.by` or `group.values`.
   * This type only helps editors to suggest names; the type `Checked` validates them.
   */
  readonly sort?: readonly (Sort<Field<T>> | (string & {}))[] | undefined;
  readonly fields?: readonly Field<T>[] | undefined;
  readonly include?: Include<T, R> | undefined;
  readonly group?: Grouping<T> | undefined;
  readonly count?: boolean | undefined;
  readonly limit?: number | undefined;
  readonly after?: string | undefined;
  readonly prefix?: string | undefined;
}

/** No value has this type. It only makes the compiler's error show the unexpected name. */
interface Unexpected<Name> {
  readonly unexpected: Name;
}

type Objects<A> = Exclude<A, Scalar | readonly unknown[]>;
type Member<A, K> = A extends unknown ? (K extends keyof A ? A[K] : never) : never;

/**
 * Makes it a compile error if `Given` has a property that `Allowed` lacks, at any depth. TypeScript's own check for
 * excess properties does not apply to inferred type parameters.
 */
export type Strict<Given, Allowed> = unknown extends Allowed
  ? unknown
  : Given extends Scalar
    ? Given
    : Given extends readonly unknown[]
      ? { readonly [I in keyof Given]: Strict<Given[I], Item<Extract<Allowed, readonly unknown[]>>> }
      : {
          readonly [K in keyof Given]: [Member<Objects<Allowed>, K>] extends [never]
            ? Unexpected<K>
            : Strict<Given[K], Member<Objects<Allowed>, K>>;
        };

type ByItem<G> = G extends { readonly by: readonly (infer I)[] } ? I : never;
type NameOf<I> = I extends { readonly field: infer F extends string } ? F : Extract<I, string>;
type By<G> = NameOf<ByItem<G>>;
type Values<G> = G extends { readonly values: infer V } ? V : Record<never, never>;

/**
 * Makes it a compile error if the query `Q` has an unknown property, or properties that do not fit together. For
 * example, `include` excludes `group`, and in a grouped query `sort` may name only the fields of the groups. Use it as
 * `Q & Checked<T, Q>`, which an invalid query is not assignable to.
 */
export type Checked<T, Q, R = AnyRelated> =
  Query<T, R> extends Q
    ? unknown
    : Strict<Q, Query<T, R>> &
        (Q extends { readonly include: object }
          ? { readonly group?: undefined; readonly count?: false | undefined }
          : unknown) &
        (Q extends { readonly group: infer G extends object }
          ? {
              readonly sort?: readonly Sort<By<G> | keyof Values<G>>[] | undefined;
              readonly fields?: undefined;
              readonly count?: false | undefined;
            }
          : { readonly sort?: readonly Sort<Field<T>>[] | undefined });

/** A row with only the fields `F`. */
type Picked<T, F> = T extends Scalar
  ? T
  : T extends readonly (infer I)[]
    ? Picked<I, F>[]
    : string extends keyof T
      ? T
      : {
          [K in keyof T as K extends F ? K : [Below<F, K>] extends [never] ? never : K]: K extends F
            ? T[K]
            : Picked<T[K], Below<F, K>>;
        };
type Below<F, K> = F extends `${K & string}.${infer Rest}` ? Rest : never;

/** The type that a field of type `V` has in a group. */
type Grouped<V> = V extends undefined ? null : IsDecimal<V> extends true ? number | ExactNumber : V;

type Aggregated<T, A> = A extends { readonly $count: unknown }
  ? number
  : A extends { readonly $sum: unknown }
    ? number | ExactNumber
    : A extends { readonly $avg: unknown }
      ? number | null
      : Grouped<At<T, Member<A, '$min' | '$max'>>> | null;

type Group<T, G> = {
  -readonly [K in By<G> | keyof Values<G>]: K extends keyof Values<G>
    ? Aggregated<T, Values<G>[K]>
    : K extends ByItem<G>
      ? Grouped<Item<At<T, K>>>
      : RangeStart<Extract<ByItem<G>, { readonly field: K }>> | null;
} & {};

type RangeStart<I> = I extends { readonly every: string } ? string : number | ExactNumber;

/** A row with the `fields` that `Q` asks for. */
type Selected<T, Q> = Q extends { readonly fields: readonly (infer F)[] } ? Picked<T, F> : T;

type IncludedRow<Declared, J> = J extends { readonly include: infer I extends object }
  ? Selected<RowOf<Declared>, J> & { readonly $included: Included<RelatedOf<Declared>, I> }
  : Selected<RowOf<Declared>, J>;

/**
 * The type of the rows that one join `J` in a query's `include` finds. A join by the other table's key (`key`) gives
 * one row or null. A join by equal fields (`on`) gives a list. For a join that the node's settings define, the type
 * that the user has declared (`Declared`) decides.
 */
type Found<Declared, J, Row = IncludedRow<Declared, J>> = J extends undefined
  ? undefined
  : J extends { readonly key: string | object }
    ? Row | null
    : J extends { readonly on: object }
      ? Row[]
      : unknown extends Declared
        ? Row | Row[] | null
        : NonNullable<Declared> extends readonly unknown[]
          ? Row[]
          : Row | null;

/**
 * Converts dotted names to an object of includes. For example, `lines.product` becomes
 * `{ lines: { include: ['product'] } }`.
 */
type Joins<N> = {
  [Name in N extends `${infer Head}.${string}` ? Head : N & string]: [Below<N, Name>] extends [never]
    ? object
    : { include: [Below<N, Name>] };
};

/**
 * The type of the rows that a query joins from other tables, if its `include` has the type `I`. If `I` is an array of
 * unknown length, each name is optional.
 */
type Included<R, I> = I extends readonly (infer N)[]
  ? Included<R, number extends I['length'] ? Partial<Joins<N>> : Joins<N>>
  : { -readonly [N in keyof I]: Found<N extends keyof R ? R[N] : unknown, I[N]> };

/**
 * The properties that an entry gets if the query joins rows of other tables. `I` is the type of the query's option
 * `include`.
 */
export interface Including<R, I> {
  readonly included: Included<R, I>;
  /**
   * Names the lists of joined rows in `included` that are incomplete, because the join has reached its `limit`.
   * Examples are `lines` and `lines.2.parts`.
   */
  readonly cut?: readonly string[];
}

export interface Positions {
  /** How far the node had read each table of the response, such as `{ orders: '0:12,1:7' }`. */
  readonly positions: Readonly<Record<string, string>>;
}

interface Page {
  /** Pass this cursor as the query's `after` to get the next page. The last page has none. */
  readonly after?: string;
  /** Why the result may be empty, incomplete, or not what was meant. */
  readonly hints?: readonly Hint[];
  readonly index: readonly string[] | null;
  readonly examined: number;
  /**
   * A table of records has all records since this time, or since the `beginning` of its topic. Other tables lack this
   * member.
   */
  readonly completeSince?: string;
  /** This is set for a table of records whose topic Kafka compacts, so that overwritten records may be missing. */
  readonly compacted?: true;
}

/** The result of the query `Q`. */
export type Result<T, Q, R = AnyRelated> = Page &
  (Q extends { readonly group: infer G extends object }
    ? { readonly groups: Group<T, G>[] }
    : Q extends { readonly count: true }
      ? { readonly count: number }
      : Q extends { readonly include: infer I extends object }
        ? { readonly entries: (Entry<Selected<T, Q>> & Including<R, I>)[] } & Positions
        : { readonly entries: Entry<Selected<T, Q>>[] });
