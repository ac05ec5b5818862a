import type { Field, FieldReader } from '../fields/field.ts';

/** `jsonEvent` is a change event in JSON without a schema, which needs no steps. */
export type Language = 'avro' | 'protobuf' | 'jsonEvent';

/**
 * The operations of kernels/programs/step.ts, in their order. `decline` declines each row that reaches it. `whole`
 * gives its field the JSON that its inner step writes. `wrapper` is a message whose inner step fills its field.
 */
export const operations = [
  'decline',
  'constant',
  'text',
  'timeText',
  'bytes',
  'integer',
  'time',
  'real',
  'boolean',
  'symbol',
  'decimal',
  'variableDecimal',
  'unscaled',
  'union',
  'record',
  'array',
  'map',
  'whole',
  'wrapper',
] as const;

/** Says how the kernel reads one value. */
export interface Instruction {
  /** It is undefined if only the field reader can read the value. The schema then gets no program. */
  readonly op: (typeof operations)[number] | undefined;
  /** Receives the value. 0 and 1 stand for the two parts of a time or a decimal. Without it, the value is checked. */
  readonly field?: Field | number | undefined;
  /** Lists the members, branches, items or symbols. Lists with one `key` are equal, so a type may contain itself. */
  readonly inner?: { readonly key: object; list(): readonly Instruction[] } | undefined;
  /** The JSON of a constant, or the default of a field in Protobuf. */
  readonly text?: Buffer | undefined;
  /** The most characters of the value's JSON that come from the schema. */
  readonly jsonLength?: number;
  /** The bytes of a number or a `fixed`, or -1. A message has the number of its defaults here. */
  readonly size?: number;
  /** The digits after the point of a decimal, or of the seconds of a time. */
  readonly scale?: number;
  /** A time has the mark of its form. An integer of Protobuf has 1 if it is in zigzag, and 2 if it is unsigned. */
  readonly encoding?: number;
  /**
   * The one or two bytes of a tag in Protobuf, if a short way can pass over the field: as text, or as a varint of up to
   * `size` bytes, which is surely in range.
   */
  readonly quickTag?: number;
  /** The number of a field or a symbol in Protobuf. `Step` and `Plan` of that format describe the other members. */
  readonly id?: number;
  readonly wire?: number;
  readonly bit?: number;
  readonly requiredBits?: number;
  readonly min?: number;
  readonly max?: number;
}

/** Describes what a field reader does with the values that begin alike, and that have one content type. */
export interface Recipe {
  readonly language: Language;
  /** The values have this many equal bytes at their start. In a binary language, the data follows them. */
  readonly headLength: number;
  /** See `Framing.firstByteMin`. */
  readonly firstByteMin?: number;
  readonly root: Instruction;
  /** Each row has these values, which its bytes lack. */
  readonly constants?: readonly Instruction[];
  /** These objects get some of the constants, which their JSON would lack. A program must not write them whole. */
  readonly filled?: readonly Field[];
  /** A value must be a change event that has a row, with these members. */
  readonly signs?: readonly [after: Field, source: Field, op: Field];
  /** A schema with one of these fields gets no program. */
  readonly suspects?: readonly Field[];
  /** Whether a row with one of Debezium's placeholders must be declined. */
  readonly hasPlaceholders?: boolean;
}

type RecipeOf = () => Recipe | undefined;
const recipes = new WeakMap<FieldReader, RecipeOf>();

/** Returns the recipe for values like the one that the reader has just taken, if it has one. */
export function recipeOf(reader: FieldReader | undefined): Recipe | undefined {
  return reader && recipes.get(reader)?.();
}

/** Gives a reader its recipes. A reader that wraps another has none unless it passes them on. */
export function withRecipe(reader: FieldReader, recipe: RecipeOf): FieldReader {
  recipes.set(reader, recipe);
  return reader;
}

/** Returns the recipe of a wrapped reader, with some changes. */
export function recipeWith(reader: FieldReader | undefined, changes: Partial<Recipe>): Recipe | undefined {
  const recipe = recipeOf(reader);
  return recipe && { ...recipe, ...changes, headLength: recipe.headLength + (changes.headLength ?? 0) };
}
