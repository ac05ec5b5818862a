import { getOrAdd } from '../../runtime/maps.ts';
import { written } from '../fields/binary.ts';
import { Field } from '../fields/field.ts';
import { defaultOf, nameOf } from './comparable.ts';
import { isConnectType } from './connect-types.ts';
import { type Protobuf, protobuf } from './library.ts';

/** The settings and functions of a codec that the field reader needs. */
export interface PlanOptions {
  readonly isConnect: boolean;
  /**
   * Decodes a message with the plain decoder, and returns the JSON that queries see. Throws if the decoder refuses the
   * bytes.
   */
  jsonOf(type: Protobuf.Type, bytes: Buffer): string;
}

/**
 * Says how the field reader handles a type of message. It can validate and skip a `plain` message, but calls the plain
 * decoder on that message if the query needs its value. It cannot even skip an `unknown` message, and declines each row
 * that contains one.
 */
type Form = 'members' | 'wrapper' | 'time' | 'decimal' | 'plain' | 'unknown';

export const wires = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const;

/**
 * The lowest and highest values that the fast field reader accepts in some well-known fields, by full name. A row with
 * another value is left to the plain decoder, which may refuse the value or turn it into a long text.
 */
const ranges: readonly (readonly [name: RegExp, min: number, max: number])[] = [
  [/^\.google\.protobuf\.Timestamp\.seconds$/, -62_135_596_800, 253_402_300_799],
  [/^\.google\.protobuf\.Duration\.seconds$/, 0, 315_576_000_000],
  [/^\.google\.protobuf\.(Timestamp|Duration)\.nanos$/, 0, 999_999_999],
  [/^\.google\.protobuf\.Value\.numberValue$/, -Number.MAX_VALUE, Number.MAX_VALUE],
  [/Decimal\.scale$/, -50, 50],
];
const booleans: ReadonlyMap<number, Buffer> = new Map(['false', 'true'].map((json, i) => [i, Buffer.from(json)]));

/**
 * One step of the field reader: it says how to read one field of a message. If `field` is undefined, the value is only
 * validated.
 */
export class Step {
  kind: 'string' | 'bytes' | 'unscaled' | 'integer' | 'real' | 'symbol' | 'message' | 'unknown';
  readonly wire: number;
  readonly isZigzag: boolean;
  readonly isUnsigned: boolean;
  min: number;
  max: number;
  /** The JSON of each value of a boolean or an enum. */
  symbols = booleans;
  /** The most characters that the field's name and an enum symbol add to the JSON of one value. */
  jsonLength = 0;
  isRepeated = false;
  isMap = false;
  /**
   * Detects a field that occurs twice in a message. It is the bit for this field, or for its `oneof`, in the mask of
   * fields seen, or 0 if repeats are not checked. A repeat leaves the row to the plain decoder, since the second value
   * would replace or extend the first.
   */
  bit = 0;
  field: Field | undefined = undefined;
  /** The plan for a nested message. It is made only when a row needs it, since a message may contain itself. */
  inner: Plan | undefined = undefined;
  makeInner: (() => Plan) | undefined = undefined;

  constructor(type: string) {
    const isInteger = /^([su]?int|s?fixed)(32|64)$/.test(type);
    const isReal = type === 'float' || type === 'double';
    const isVarint = /^([su]?int\d+|bool)$/.test(type);
    this.kind = isInteger
      ? 'integer'
      : isReal
        ? 'real'
        : type === 'bool'
          ? 'symbol'
          : type === 'string'
            ? 'string'
            : 'bytes';
    const fixed = /^(float|s?fixed32)$/.test(type) ? wires.fixed32 : wires.fixed64;
    this.wire = isVarint ? wires.varint : isInteger || isReal ? fixed : wires.delimited;
    this.isZigzag = type.startsWith('sint');
    this.isUnsigned = /^(uint|fixed)/.test(type);
    this.max = type.endsWith('32') ? 2 ** (this.isUnsigned ? 32 : 31) - 1 : Number.POSITIVE_INFINITY;
    this.min = type.endsWith('32') && this.isUnsigned ? 0 : -this.max - 1;
  }
}

/** Tells the field reader how to read one type of message, with a step for each field. */
export class Plan {
  form: Form;
  readonly type: Protobuf.Type;
  readonly options: PlanOptions;
  /** Says how to read or skip each field of the message. The index is the Protobuf field number. */
  readonly steps: (Step | undefined)[] = [];
  /** The wanted fields that have a value even if a message leaves them out. */
  readonly defaults: { readonly field: Field; readonly json: Buffer }[] = [];
  /** Temporary fields that receive the two numbers of a time or a decimal. */
  readonly parts = [new Field(''), new Field('')] as const;
  requiredBits = 0;

  constructor(type: Protobuf.Type, form: Form, options: PlanOptions) {
    this.type = type;
    this.form = form;
    this.options = options;
  }
}

const noField = new Field('');
const knownPlans = new WeakMap<Field, WeakMap<Protobuf.Type, Plan>>();

export function planOf(type: Protobuf.Type, field: Field | undefined, options: PlanOptions): Plan {
  const plans = getOrAdd(knownPlans, field ?? noField, () => new WeakMap());
  return getOrAdd(plans, type, () => {
    const own = formOf(type, options.isConnect);
    const isEntered = field?.needsOnlyKind || (field?.children && !field.lacksAny(type.fieldsArray.map(nameOf)));
    const isWhole = (own === 'members' && !isEntered) || (own === 'wrapper' && field === written);
    const plan = new Plan(type, isWhole ? 'plain' : own, options);
    const bits = new Map<Protobuf.ReflectionObject, number>();
    for (const declared of type.fieldsArray) {
      const step = stepOf(declared, field && fieldFor(declared, field, plan), plan);
      const { partOf, required, id } = declared;
      const isMerged =
        step.field !== undefined && (step.isRepeated ? !step.field.needsOnlyKind : step.kind === 'message');
      if (required || isMerged || (partOf !== null && partOf.oneof.length > 1)) {
        step.bit = getOrAdd(bits, partOf ?? declared, () => 1 << bits.size);
      }
      if (required) plan.requiredBits |= step.bit;
      const given = defaultOf(declared);
      if (step.field !== undefined && given !== null && !plan.parts.includes(step.field)) {
        plan.defaults.push({ field: step.field, json: Buffer.from(JSON.stringify(given)) });
      }
      plan.steps[id] = step;
    }
    if (bits.size > 32) plan.form = 'unknown';
    return plan;
  });
}

function formOf({ fullName, fieldsArray }: Protobuf.Type, isConnect: boolean): Form {
  const names = fieldsArray.map(nameOf);
  const isOdd = (field: Protobuf.Field): boolean =>
    field.declaringField !== null || field.name in {} || /^\[|[.\0\p{Surrogate}]/u.test(nameOf(field));
  if (new Set(names).size < names.length || fieldsArray.some(isOdd)) return 'unknown';
  const shape = fieldsArray.map(({ type, name, repeated, map }) => (repeated || map ? '' : `${type} ${name}`)).join();
  if (isConnect && isConnectType(fullName)) {
    if (!fullName.endsWith('Decimal')) return 'plain';
    return /^(int32 scale,bytes value|bytes value,uint32 precision,int32 scale)$/.test(shape) ? 'decimal' : 'unknown';
  }
  const name = /^\.google\.protobuf\.(.*)/.exec(fullName)?.[1];
  if (name === undefined) return 'members';
  if (shape === 'int64 seconds,int32 nanos') return name === 'Timestamp' ? 'time' : 'plain';
  if (/^(Struct|Value|ListValue|Empty)$/.test(name)) return 'plain';
  const isWrapper = /^(Double|Float|U?Int(32|64)|Bool|String|Bytes)Value$/.test(name) && /^\w+ value$/.test(shape);
  return isWrapper && !fieldsArray[0]!.hasPresence ? 'wrapper' : 'unknown';
}

function fieldFor(declared: Protobuf.Field, field: Field, { form, parts }: Plan): Field | undefined {
  if (form === 'members') return field.child(nameOf(declared));
  if (form === 'wrapper') return field;
  if (form === 'time') return parts[['seconds', 'nanos'].indexOf(declared.name)];
  return form === 'decimal' ? parts[['value', 'scale'].indexOf(declared.name)] : undefined;
}

interface Symbols extends Pick<Step, 'symbols'> {
  readonly longest: number;
  /** Whether the schema uses an option to rename one of the enum's symbols in JSON. */
  readonly hasOwnJson: boolean;
}

const knownEnums = new WeakMap<Protobuf.Enum, Symbols>();

function enumOf({ valuesById, valuesOptions = {} }: Protobuf.Enum): Symbols {
  const names = Object.entries(valuesById);
  return {
    symbols: new Map(names.map(([id, name]) => [Number(id), Buffer.from(JSON.stringify(name))])),
    longest: names.reduce((most, [, { length }]) => Math.max(most, length), 0),
    hasOwnJson: JSON.stringify(valuesOptions).includes('enumvalue.json'),
  };
}

function stepOf(declared: Protobuf.Field, field: Field | undefined, { form, type, options }: Plan): Step {
  const { resolvedType, repeated, map } = declared;
  const step = new Step(resolvedType === null ? declared.type : resolvedType instanceof protobuf().Enum ? 'bool' : '');
  const [, min = step.min, max = step.max] = ranges.find(([name]) => name.test(declared.fullName)) ?? [];
  const jsonLength = JSON.stringify(nameOf(declared)).length;
  Object.assign(step, { min, max, jsonLength, isRepeated: repeated, field: map ? undefined : field });
  if (form === 'decimal' && declared.name === 'value') step.kind = 'unscaled';
  if (resolvedType instanceof protobuf().Enum) {
    const { symbols, longest, hasOwnJson } = getOrAdd(knownEnums, resolvedType, () => enumOf(resolvedType));
    const isNull = field !== undefined && resolvedType.fullName === '.google.protobuf.NullValue';
    // protobufjs takes an enum's first symbol as the default, while queries take the symbol with the number 0. If the
    // two differ, the field reader declines each row that contains this field.
    const hasOddDefault = !declared.hasPresence && !repeated && !map && declared.typeDefault !== 0;
    step.symbols = symbols;
    step.jsonLength += longest;
    if (hasOwnJson || isNull || hasOddDefault) step.kind = 'unknown';
  } else if (resolvedType !== null) {
    step.kind = declared.delimited ? 'unknown' : 'message';
    step.makeInner = () => planOf(resolvedType, step.field && repeated ? written : step.field, options);
  }
  if (!map) return step;
  // A map is a list of messages, each with a key and a value.
  const entry = new Plan(type, 'plain', options);
  entry.steps.push(undefined, new Step((declared as unknown as Protobuf.MapField).keyType), step);
  return Object.assign(new Step(''), {
    kind: 'message',
    jsonLength: step.jsonLength,
    isRepeated: true,
    isMap: true,
    field,
    inner: entry,
  });
}
