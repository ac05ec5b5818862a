import { getOrAdd } from '../../runtime/maps.ts';
import type { DeclaredFields } from '../declared.ts';
import { written } from '../fields/binary.ts';
import type { Field } from '../fields/field.ts';
import { hasFraming } from '../fields/framed.ts';
import { type Instruction, type Language, operations, type Recipe } from './recipe.ts';

/**
 * Tells the kernel how to read the values of one schema for one plan. It applies to the values that have its content
 * type and begin with its head. It is plain data, so any thread can run it. See docs/adr/0069-programs.md.
 */
export interface Program {
  readonly head: Uint8Array;
  readonly firstByteMin: number;
  readonly contentType: string | undefined;
  /** The kernel gets each value without this many of its first bytes. */
  readonly skippedBytes: number;
  readonly language: Language;
  readonly hasSigns: boolean;
  readonly hasPlaceholders: boolean;
  /** The steps, and then their texts. */
  readonly code: Uint8Array;
  /** The further work for a row and for each of its bytes, as the bytes of stored JSON that take as long. */
  readonly rowWork: number;
  readonly byteWork: number;
  /** See `RowSource.schema`. */
  readonly schema: DeclaredFields | undefined;
}

/**
 * Says what a step writes to the tape. `kindOfFloat` leaves out the digits of a float, `double` the text of a number,
 * and `written` adds to the JSON of an outer value. A `sign` marks a change event.
 */
export const targets = { none: 0, kind: 1, kindOfFloat: 2, double: 3, json: 4, written: 5, sign: 6, part: 7 } as const;
export type Destination = readonly [target: number, role: number];

/** These two are `stepBytes` of kernels/programs/step.ts and `programBytesMax` of kernels/json/layout.ts. */
const stepBytes = 88;
const codeBytesMax = 256 * 1024;
/** A value of up to this size stays within the plain decoders' limits on bytes, and on the fields of Protobuf. */
export const valueBytesMax = 200_000;

interface Example extends Pick<Program, 'contentType' | 'schema'> {
  readonly value: Buffer;
}

/** Returns the program that applies to a value. */
export function programFor(
  programs: readonly Program[],
  bytes: Buffer,
  start: number,
  end: number,
  contentType: string | undefined,
): Program | undefined {
  for (let i = 0; i < programs.length && end - start <= valueBytesMax; i += 1) {
    const program = programs[i]!;
    if (hasFraming(program, bytes, start, end) && program.contentType === contentType) return program;
  }
  return undefined;
}

/** Returns the program for values like the example, or undefined if the kernel cannot follow the recipe. */
export function programOf(
  recipe: Recipe,
  fields: ReadonlyMap<Field, Destination>,
  { value, contentType, schema }: Example,
): Program | undefined {
  const { language, headLength, firstByteMin = 0, hasPlaceholders = false } = recipe;
  if (language === 'jsonEvent' && recipe.signs === undefined) return undefined;
  const compiled = recipe.root.op === 'record' ? codeOf(recipe, fields) : undefined;
  if (compiled === undefined) return undefined;
  const isBinary = language !== 'jsonEvent';
  const printed = [...fields.values()].filter(([target]) => target === targets.json);
  return {
    head: Uint8Array.from(value.subarray(0, headLength)),
    firstByteMin,
    contentType,
    skippedBytes: isBinary ? headLength : 0,
    language,
    hasSigns: recipe.signs !== undefined,
    hasPlaceholders,
    code: compiled.code,
    rowWork: isBinary ? 8 * fields.size + 32 * printed.length : 0,
    byteWork: compiled.printsNested ? 12 : Number(isBinary),
    schema,
  };
}

function codeOf(
  recipe: Recipe,
  fields: ReadonlyMap<Field, Destination>,
): { readonly code: Uint8Array; readonly printsNested: boolean } | undefined {
  const { root, constants = [] } = recipe;
  const steps: Instruction[] = [
    { ...root, field: undefined },
    { op: 'record', inner: { key: recipe, list: () => constants } },
  ];
  const lists = new Map<object, readonly [at: number, count: number]>();
  const append = (list: readonly Instruction[]): [number, number] => {
    for (const step of list) steps.push(step);
    return [stepBytes * (steps.length - list.length), list.length];
  };
  let textBytes = 0;
  // The loop also visits the steps that it appends.
  for (const { inner, text } of steps) {
    if (inner !== undefined) getOrAdd(lists, inner.key, () => append(inner.list()));
    textBytes += text?.length ?? 0;
    if (stepBytes * steps.length + textBytes > codeBytesMax) return undefined;
  }
  let textAt = stepBytes * steps.length;
  const code = Buffer.alloc(textAt + textBytes);
  for (const [i, step] of steps.entries()) {
    const { op, field, inner, text, jsonLength, size, scale, id, wire, bit, requiredBits, encoding } = step;
    const destination = destinationOf(field, recipe, fields);
    if (op === undefined || destination === undefined) return undefined;
    if (op === 'whole' && recipe.filled?.includes(field as Field)) return undefined;
    const places = [...(inner ? lists.get(inner.key)! : [0, 0]), textAt, text?.length];
    const details = [jsonLength, size, scale, id, wire, bit, requiredBits, encoding, step.quickTag];
    let at = code.writeDoubleLE(step.min ?? 0, stepBytes * i);
    at = code.writeDoubleLE(step.max ?? 0, at);
    for (const word of [operations.indexOf(op), ...destination, ...places, ...details]) {
      if (word !== undefined && word !== (word | 0)) return undefined;
      at = code.writeInt32LE(word ?? 0, at);
    }
    textAt += text?.copy(code, textAt) ?? 0;
  }
  return { code, printsNested: steps.some(({ field }) => field === written) };
}

function destinationOf(
  field: Instruction['field'],
  { signs, suspects }: Recipe,
  fields: ReadonlyMap<Field, Destination>,
): Destination | undefined {
  if (field === undefined) return [targets.none, 0];
  if (typeof field === 'number') return [targets.part, field];
  if (field === written) return [targets.written, 0];
  if (signs?.includes(field)) return [targets.sign, 1 << signs.indexOf(field)];
  return suspects?.includes(field) ? undefined : fields.get(field);
}
