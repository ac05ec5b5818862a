import { paced } from '../../runtime/turns.ts';
import { attempt } from '../codec.ts';
import { decode } from '../encodings/encoded-format.ts';
import { encodings } from '../encodings/encodings.ts';
import { replaceTokens } from '../json/text.ts';
import { readAs } from '../schema-files/file-format.ts';
import type { FileType, SchemaFiles } from '../schema-files/schema-files.ts';
import { isText } from './text.ts';

/** The result of reading a few samples with one type of the schema files. */
export interface Trial {
  readonly type: FileType;
  /** The number of samples that the type decodes. */
  readonly decoded: number;
  /** The number of samples that the type decodes without skipping unknown fields. */
  readonly fitting: number;
  /** The number of fields in the JSON of all samples, at any depth. */
  readonly fields: number;
  /** Whether most samples have a field of bytes or text that seems to hold a nested message. */
  readonly hidesMessages: boolean;
  /**
   * Whether the JSON of most samples lacks a third of their bytes, as when a repeated field is read as a single one.
   */
  readonly dropsMuch: boolean;
  /** The JSON of the first sample that the type decodes. */
  readonly example: string;
  /** The share of the type's fields that the first sample uses. */
  readonly usedShare: number;
}

/** Each type in the schema files is tried on this many keys or values. Only the best type is tried on all of them. */
const triedMax = 12;
/** Only this many strings of a sample are checked for nested messages. */
const stringsMax = 50;
const keptShareMin = 2 / 3;
/** A type of Protobuf hides data if another one finds more than this many times as many fields in the same bytes. */
const fieldsRatioMax = 4;

/**
 * Returns the types that read the samples equally well, the best first. A type ranks higher if its name has more of the
 * `wanted` words, then if it finds more fields, and then if the samples leave fewer of its fields unused.
 */
export async function bestTrials(files: SchemaFiles, samples: readonly Buffer[], wanted: string): Promise<Trial[]> {
  const step = Math.ceil(samples.length / triedMax);
  const tried = samples.filter((_, i) => i % step === 0);
  const trials: Trial[] = [];
  for (const type of (await files.usable()).types) {
    const trial = await trialOf(type, tried);
    if (trial !== undefined) trials.push(trial);
  }
  const fittingMax = Math.max(1, ...trials.map(({ fitting }) => fitting));
  const exact = trials.filter(({ fitting }) => fitting === fittingMax);
  const ranked = (some: readonly Trial[]): Trial[] => {
    // A nested message also passes as bytes, as a string of proto2, or as a packed array of numbers. A type that shows
    // it so loses to one that decodes it, whatever their names.
    const fieldsMax = Math.max(...some.map(({ fields }) => fields));
    const hides = ({ type, fields, hidesMessages, dropsMuch }: Trial): boolean =>
      hidesMessages || dropsMuch || (isOfProtobuf(type) && fieldsRatioMax * fields < fieldsMax);
    const showing = some.filter((each) => each.fields === fieldsMax || !hides(each));
    return showing.sort(
      (a, b) =>
        sharedWords(b.type, wanted) - sharedWords(a.type, wanted) ||
        b.fields - a.fields ||
        b.usedShare - a.usedShare ||
        a.type.name.length - b.type.name.length,
    );
  };
  const best = ranked(exact);
  const [first] = best;
  if (first === undefined || !isOfProtobuf(first.type)) return best;
  // The right type fits less exactly if the producer has a newer schema or extensions, or if a sample is a stray.
  const isWider = ({ decoded, fields, dropsMuch }: Trial): boolean =>
    2 * decoded > tried.length && !dropsMuch && fields > (first.hidesMessages ? 2 : fieldsRatioMax) * first.fields;
  const wider = trials.filter(isWider);
  const fieldsMax = Math.max(...wider.map(({ fields }) => fields));
  return wider.length === 0 ? best : [...ranked(wider.filter(({ fields }) => fields === fieldsMax)), first];
}

/** Returns undefined if the type decodes none of the samples. */
async function trialOf(type: FileType, samples: readonly Buffer[]): Promise<Trial | undefined> {
  const pace = paced();
  const counts = { decoded: 0, fitting: 0, fields: 0, hiding: 0, dropping: 0 };
  let first: Pick<Trial, 'example' | 'usedShare'> | undefined;
  for (const bytes of samples) {
    await pace();
    const json = attempt(() => readAs(type, bytes));
    if (json === undefined) continue;
    const exact = rewritten(type, bytes, json);
    counts.decoded += 1;
    counts.fitting += Number(exact !== undefined);
    first ??= { example: json, usedShare: Math.min(1, json.length / (readAs(type, bytes, 'queried').length + 1)) };
    const strings: string[] = [];
    replaceTokens(json, (token, end) => {
      if (json[end] === ':') counts.fields += 1;
      else if (token.startsWith('"') && strings.length < stringsMax) strings.push(token);
      return token;
    });
    counts.hiding += Number(isOfProtobuf(type) && strings.some((token) => holdsMessage(JSON.parse(token), bytes)));
    const kept = exact ?? attempt(() => type.codec.write(json));
    counts.dropping += Number((kept?.length ?? 0) < keptShareMin * bytes.length);
  }
  const { decoded, fitting, fields, hiding, dropping } = counts;
  const verdicts = { hidesMessages: 2 * hiding > decoded, dropsMuch: 2 * dropping > decoded };
  return first && { type, decoded, fitting, fields, ...verdicts, ...first };
}

function isOfProtobuf({ name }: FileType): boolean {
  return name.startsWith('protobuf/');
}

/** Whether a string in the JSON of `sample` seems to be a message, shown as text or in base64. */
function holdsMessage(text: string, sample: Buffer): boolean {
  const utf8 = Buffer.from(text);
  if (text.includes('\ufffd') || !isText(utf8.toString('latin1'))) return true;
  if (/^[^ -~]/.test(text)) return isProtobuf(utf8);
  const bytes = Buffer.from(text, 'base64');
  return bytes.toString('base64') === text && sample.includes(bytes) && isProtobuf(bytes);
}

/** Counts the words that the type's name shares with `name`. */
export function sharedWords(type: FileType, name: string): number {
  const wanted = wordsOf(name);
  return [...wordsOf(type.name.slice(type.name.indexOf('/')))].filter((word) => wanted.has(word)).length;
}

/** Returns the words of a name in lower case and without a final s, so that `order-events` matches `OrderEvent`. */
function wordsOf(name: string): Set<string> {
  return new Set(name.match(/[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+/g)?.map((word) => word.toLowerCase().replace(/s$/, '')));
}

/**
 * Whether the bytes are a value of this type. Decoding does not prove that, because it skips unknown Protobuf fields.
 */
export function fits(type: FileType, bytes: Buffer): boolean {
  return attempt(() => rewritten(type, bytes, readAs(type, bytes))) !== undefined;
}

/** Encodes `json` again as an edit of its `bytes`. Returns undefined if the bytes have fields that the type lacks. */
function rewritten({ codec }: FileType, bytes: Buffer, json: string): Buffer | undefined {
  return attempt(() => codec.write(json, { like: { codec, bytes }, isEdit: true }));
}

/**
 * Whether the bytes look like Protobuf. A message's first field nearly always has a number below 16, and so a tag of
 * one byte.
 */
export function isProtobuf(bytes: Buffer): boolean {
  return bytes[0]! < 0x80 && attempt(() => decode(encodings.protobuf, bytes, 'shown')) !== undefined;
}
