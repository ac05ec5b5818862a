import type { Type } from './avro/type.ts';
import { folded } from './documents/fold.ts';
import type { FieldReader } from './fields/field.ts';
import { backslash } from './json/bytes.ts';
import { type Protobuf, protobuf } from './protobuf/library.ts';
import { parseDuration } from './times/duration.ts';
import { parseTime } from './times/time.ts';

// Decides whether a search may look for a text in a value's stored bytes, without decoding them. Avro, Protobuf and
// JSON store each string in one piece, as UTF-8. So the bytes suffice, unless the text may be part of a value that
// decoding makes up. All sought texts in this file are folded.

/** Matches each part of a number, a time or a Protobuf duration, such as `1.5e-7`, `03-01t10:15:30.5z` or `90s`. */
const numberOrTimePart = /^[-+:;\d]*(t[:\d]*)?(\.\d*)?(e[-+]?\d*|[sz])?$/;
const scalarWords = ['true', 'false', 'nan', '-infinity'];
/** Matches the marks of decoded times, the NUL that a search puts between values, and the sign for invalid UTF-8. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the marks are control characters.
const madeUpCharacter = /[\0-\x08\ufffd]/;
const base64Part = /^[a-z\d+/]*=*$/;
/** An `Any` may hold any message, and a `FieldMask` joins its paths and spells them anew. */
const unpredictableMessage = /^\.google\.protobuf\.(Any|FieldMask)$/;

/** Whether decoding may make up the text, whatever the schema. A time also equals each of its other spellings. */
export function anySchemaMayMakeUp(text: string): boolean {
  return (
    numberOrTimePart.test(text) ||
    scalarWords.some((word) => word.includes(text)) ||
    madeUpCharacter.test(text) ||
    parseTime(text) !== undefined ||
    (parseDuration(text) ?? parseDuration(text.toUpperCase())) !== undefined
  );
}

/** Whether the text may be part of an enum's symbol or of base64 in a value of the Avro type. */
export function avroMayMakeUp(root: Type, text: string): boolean {
  const types = new Set([root]);
  for (const { layout } of types) {
    if (layout === undefined || (layout.mayShowBase64 && base64Part.test(text))) return true;
    const symbols = layout.kind === 'enum' ? layout.constants!.map((json): unknown => JSON.parse(json)) : [];
    if (isInAny(symbols, text)) return true;
    for (const inner of layout.inner ?? []) types.add(inner);
  }
  return false;
}

/** Whether the text may be part of an enum's symbol, of a default or of base64 in a message of the Protobuf type. */
export function protobufMayMakeUp(root: Protobuf.Type, text: string): boolean {
  const types = new Set([root]);
  for (const { fullName, fieldsArray } of types) {
    if (unpredictableMessage.test(fullName)) return true;
    for (const { type, resolvedType, options } of fieldsArray) {
      if ((type === 'bytes' && base64Part.test(text)) || isInAny([options?.default], text)) return true;
      if (resolvedType instanceof protobuf().Type) types.add(resolvedType);
      else if (resolvedType instanceof protobuf().Enum && isInAny(symbolsOf(resolvedType), text)) return true;
    }
  }
  return false;
}

/** Returns the symbols of an enum and the values of their options, because an option can rename a symbol in JSON. */
function symbolsOf({ values, valuesOptions = {} }: Protobuf.Enum): unknown[] {
  return [...Object.keys(values), ...Object.values(valuesOptions).flatMap((options) => Object.values(options ?? {}))];
}

function isInAny(values: readonly unknown[], text: string): boolean {
  return values.some((value) => typeof value === 'string' && folded(value).includes(text));
}

export const alwaysVerbatim: FieldReader = () => true;

/**
 * The test for Debezium's events in JSON. An event of MongoDB has its document in a string, so the document's escapes
 * are escaped once more, and a search of the bytes would not understand them.
 */
export const verbatimWithoutEscapes: FieldReader = (bytes, start, end) =>
  !bytes.subarray(start, end).includes(backslash);
