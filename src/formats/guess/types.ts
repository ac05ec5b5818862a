import { paced } from '../../runtime/turns.ts';
import { attempt, type Part } from '../codec.ts';
import { decode } from '../encodings/encoded-format.ts';
import { encodings } from '../encodings/encodings.ts';
import type { Bytes } from '../format.ts';
import { readAs } from '../schema-files/file-format.ts';
import type { FileType, SchemaFiles } from '../schema-files/schema-files.ts';
import { type Finding, isUnread } from './findings.ts';

export interface TypeSource {
  readonly topic: string;
  readonly part: Part;
  readonly schemaFiles?: SchemaFiles | undefined;
}

/** Each type in the schema files is tried on this many keys or values. Only the best type is tried on all of them. */
const triedMax = 12;
const rivalsMax = 3;
/**
 * Many short Avro values also parse as Protobuf, so the guess is Protobuf only if more than this share of the samples
 * parses.
 */
const protobufShareMin = 0.9;

/**
 * Updates the findings for samples that are Avro or Protobuf without framing. It tries the types of the schema files,
 * and then schemaless Protobuf.
 */
export async function withTypes(
  source: TypeSource,
  all: readonly Bytes[],
  findings: readonly Finding[],
): Promise<Finding[]> {
  const { part, schemaFiles } = source;
  // A text sample that begins with a line break may be binary too. That byte is also Protobuf's tag for a string in
  // field 1, and a message of only strings can look like text.
  const isBinary = (finding: Finding, i: number): boolean =>
    isUnread(finding) || (finding.kind === 'text' && all[i]!.latin1[0] === '\n');
  if (!findings.some(isBinary)) return [...findings];
  const places = findings.flatMap((finding, i) => (isUnread(finding) || finding.kind === 'text' ? i : []));
  const samples = places.map((i) => Buffer.from(all[i]!.latin1, 'latin1'));
  const replacing = async (
    finding: Finding,
    shareMin: number,
    test: (bytes: Buffer) => boolean,
  ): Promise<Finding[] | undefined> => {
    const fitting = await filterPaced(samples, test);
    if (fitting.size <= shareMin * samples.length) return undefined;
    const replaced = new Set(places.filter((_, at) => fitting.has(samples[at]!)));
    return findings.map((each, i) => (replaced.has(i) ? finding : each));
  };
  const [best, ...rivals] = schemaFiles === undefined ? [] : await bestTypes(source, schemaFiles, samples);
  const doubt = best && doubtOf(source, best, rivals);
  const remedy =
    schemaFiles === undefined
      ? 'name the folder of their schemas with --schema-path'
      : 'add the schema that wrote them to --schema-path and run the command again: no type there fits them';
  const numbered = `The ${part}s seem to be Protobuf, so their fields are shown by number, with guessed types. To see the names, ${remedy}.`;
  // Selects the binary values that have no explanation yet. The user may be advised to supply a schema for them. Keys
  // are excluded, because they are often plain bytes, such as a UUID.
  const lacksAdvice = (finding: Finding): boolean =>
    part === 'value' && finding.kind === 'binary' && finding.problem === undefined;
  const advice: Finding = { kind: 'binary', problem: `If the values are Avro or Protobuf, ${remedy}.` };
  const needsAdvice = 2 * findings.filter(lacksAdvice).length > findings.length;
  return (
    (best && (await replacing({ kind: best.name, problem: doubt }, 0.5, (bytes) => fits(best, bytes)))) ??
    (await replacing({ kind: 'protobuf', problem: numbered }, protobufShareMin, isProtobuf)) ??
    findings.map((finding) => (needsAdvice && lacksAdvice(finding) ? advice : finding))
  );
}

/**
 * Returns a warning that `best`, the schema type chosen for the samples, may be the wrong type. A type with few fields
 * can decode unrelated records by chance. `rivals` are the other types that decode the same number of samples as
 * `best`. There is no warning (undefined) if there are no rivals, and the names of `best` and of the topic share a
 * word.
 */
function doubtOf({ topic, part }: TypeSource, best: FileType, rivals: readonly FileType[]): string | undefined {
  const names = rivals.slice(0, rivalsMax).map(({ name }) => name);
  const others = `${names.join(', ')}${rivals.length > rivalsMax ? ' and others' : ''}`;
  const alsoFit = rivals.length > 0 ? `The ${part}s also fit ${others}. ` : '';
  const topicWords = wordsOf(topic);
  if ([...wordsOfType(best.name)].some((word) => topicWords.has(word))) {
    return rivals.length > 0 ? `${alsoFit}If the fields look wrong, choose another format.` : undefined;
  }
  return `The ${part}s fit ${best.name}, perhaps by chance: it is not named like the topic. ${alsoFit}If the fields look wrong, choose another format, or add the right schema to --schema-path.`;
}

/**
 * Returns the types that fit the largest number of samples, the best first. A type ranks higher if its name shares more
 * words with the topic's name, and then if the samples leave fewer of its fields unused.
 */
async function bestTypes(
  { topic, part }: TypeSource,
  files: SchemaFiles,
  samples: readonly Buffer[],
): Promise<FileType[]> {
  const step = Math.ceil(samples.length / triedMax);
  const tried = samples.filter((_, i) => i % step === 0);
  const wanted = wordsOf(`${topic} ${part}`);
  const pace = paced();
  const scored: { readonly type: FileType; readonly fitting: number; readonly rank: number }[] = [];
  for (const name of files.names) {
    await pace();
    const type = attempt(() => files.typeOf(name));
    const fitting = type === undefined ? [] : [...(await filterPaced(tried, (bytes) => fits(type, bytes)))];
    if (type === undefined || fitting.length === 0) continue;
    const words = wordsOfType(name);
    const shared = [...words].filter((word) => wanted.has(word)).length;
    const used = readAs(type, fitting[0]!).length / (readAs(type, fitting[0]!, 'queried').length + 1);
    scored.push({ type, fitting: fitting.length, rank: shared + Math.min(used, 1) / 2 - words.size / 1_000 });
  }
  const most = Math.max(...scored.map(({ fitting }) => fitting));
  return scored
    .filter(({ fitting }) => fitting === most)
    .sort((a, b) => b.rank - a.rank)
    .map(({ type }) => type);
}

/** Returns the words of a name in lower case and without a final s, so that `order-events` matches `OrderEvent`. */
function wordsOf(name: string): Set<string> {
  return new Set(name.match(/[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+/g)?.map((word) => word.toLowerCase().replace(/s$/, '')));
}

function wordsOfType(format: string): Set<string> {
  return wordsOf(format.slice(format.indexOf('/')));
}

/**
 * Whether the bytes are a value of this type. Successful decoding does not prove that, because it skips unknown
 * Protobuf fields. So the decoded value is also encoded again as an edit of the original bytes. That step throws if the
 * bytes have fields that the type lacks.
 */
function fits(type: FileType, bytes: Buffer): boolean {
  const { codec } = type;
  return attempt(() => codec.write(readAs(type, bytes), { like: { codec, bytes }, isEdit: true })) !== undefined;
}

/**
 * Whether the bytes look like Protobuf. A message's first field nearly always has a number below 16, and so a tag of
 * one byte.
 */
function isProtobuf(bytes: Buffer): boolean {
  return bytes[0]! < 0x80 && attempt(() => decode(encodings.protobuf, bytes, 'shown')) !== undefined;
}

async function filterPaced(samples: readonly Buffer[], test: (bytes: Buffer) => boolean): Promise<Set<Buffer>> {
  const pace = paced();
  const passing = new Set<Buffer>();
  for (const bytes of samples) {
    await pace();
    if (test(bytes)) passing.add(bytes);
  }
  return passing;
}
