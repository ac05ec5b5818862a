import { withDeadline } from '../../runtime/clock.ts';
import { paced } from '../../runtime/turns.ts';
import { attempt } from '../codec.ts';
import { type Bytes, misfit } from '../format.ts';
import type { ProtobufCodec } from '../protobuf/codec.ts';
import { latestOf } from '../registry/paths.ts';
import { isAbsent } from '../registry.ts';
import { RegistryFormat } from '../registry-format.ts';
import { readAs } from '../schema-files/file-format.ts';
import type { FileType } from '../schema-files/schema-files.ts';
import { choosing, type Finding, isUnread, registryWithinMs, type Source } from './findings.ts';
import { bestTrials, fits, isProtobuf, sharedWords, type Trial } from './type-trials.ts';

/** A way to read samples that have no framing, and the finding for each sample that passes its test. */
interface Reading {
  readonly finding: Finding;
  test(bytes: Buffer): boolean;
}

const rivalsMax = 3;
/** A type that decodes this many fields in each sample does not fit by chance. */
const sureFields = 10;
/**
 * Many short Avro values also parse as Protobuf, so the guess is Protobuf only if more than this share of the samples
 * parses.
 */
const protobufShareMin = 0.9;

/**
 * Updates the findings for samples that are Avro or Protobuf without framing. It tries the latest schema of the topic's
 * subject and the types of the schema files, and then schemaless Protobuf.
 */
export async function withTypes(
  source: Source,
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
  /** Applies the reading that reads the most samples, if those are more than `shareMin`. The first one wins a tie. */
  const replacing = async (readings: readonly Reading[], shareMin: number): Promise<Finding[] | undefined> => {
    const pace = paced();
    let best: { readonly finding: Finding; readonly read: ReadonlySet<number> } | undefined;
    for (const { finding, test } of readings) {
      const read = new Set<number>();
      for (const [at, bytes] of samples.entries()) {
        await pace();
        if (test(bytes)) read.add(places[at]!);
      }
      if (read.size > (best?.read.size ?? shareMin * samples.length)) best = { finding, read };
    }
    return best && findings.map((each, i) => (best.read.has(i) ? best.finding : each));
  };
  // If all samples name a schema that is unknown, the subject's schema would not be theirs either.
  const ofSubject = findings.some((each, i) => isBinary(each, i) && each.kind !== 'unknown schema')
    ? await subjectReading(source)
    : {};
  const readings = [ofSubject.reading, await fileReading(source, samples)].filter((each) => each !== undefined);
  const remedy =
    schemaFiles === undefined
      ? 'name the folder of their schemas with --schema-path'
      : 'add the schema that wrote them to --schema-path and run the command again: no type there fits them';
  const cure = ofSubject.failure === undefined ? `${remedy}.` : `${remedy}. ${ofSubject.failure}`;
  const numbered = `The ${part}s seem to be Protobuf, so their fields are shown by number, with guessed types. To see the names, ${cure}`;
  // Selects the binary values that have no explanation yet. The user may be advised to supply a schema for them. Keys
  // are excluded, because they are often plain bytes, such as a UUID.
  const lacksAdvice = (finding: Finding): boolean =>
    part === 'value' && finding.kind === 'binary' && finding.problem === undefined;
  const advice: Finding = { kind: 'binary', problem: `If the values are Avro or Protobuf, ${cure}` };
  const needsAdvice = 2 * findings.filter(lacksAdvice).length > findings.length;
  return (
    (await replacing(readings, 0.5)) ??
    (await replacing([{ finding: { kind: 'protobuf', problem: numbered }, test: isProtobuf }], protobufShareMin)) ??
    findings.map((finding) => (needsAdvice && lacksAdvice(finding) ? advice : finding))
  );
}

/**
 * Returns the reading with the latest schema of the topic's subject, which the format `registry` applies to bytes
 * without framing. `failure` is the sentence for users if there is no such reading, or if it does not work.
 */
async function subjectReading({ topic, part, registry }: Source): Promise<{ reading?: Reading; failure?: string }> {
  if (registry === undefined) return {};
  const subject = `${topic}-${part}`;
  const path = latestOf(subject);
  const schema = (await withDeadline(registry.tryFind(path), registryWithinMs, registry.clock)) ?? registry.known(path);
  if ('problem' in schema) {
    return isAbsent(schema) ? {} : { failure: `The subject "${subject}" could not be tried. ${schema.problem}` };
  }
  const [message] = schema.codec.names ?? [];
  const isOfProtobuf = schema.type === 'PROTOBUF' && message !== undefined;
  if (!isOfProtobuf && schema.type !== 'AVRO') return {};
  const codec = isOfProtobuf ? (schema.codec as ProtobufCodec).only(message) : schema.codec;
  const type: FileType = { name: `${isOfProtobuf ? 'protobuf' : 'avro'}/${subject}`, codec, fingerprint: '' };
  const format = new RegistryFormat({ part, subject, registry, isAuto: false, misfit });
  const used = `${isOfProtobuf ? 'the first message in ' : ''}the latest schema of the subject "${subject}"`;
  const problem = `The ${part}s name no schema, so they are read with ${used}.`;
  return {
    failure: `They do not fit ${used}.`,
    reading: {
      finding: { kind: isOfProtobuf ? 'Protobuf' : 'Avro', isUnframed: true, problem },
      // The format refuses some Protobuf that fits, such as a key whose file has several messages.
      test: (bytes) =>
        fits(type, bytes) && (!isOfProtobuf || format.jsonOf(bytes.toString('latin1'), undefined) !== undefined),
    },
  };
}

/** Returns the reading with the best type of the schema files, or undefined if none fits any sample. */
async function fileReading(source: Source, samples: readonly Buffer[]): Promise<Reading | undefined> {
  const { topic, part, schemaFiles } = source;
  const [best, ...others] = schemaFiles === undefined ? [] : await bestTrials(schemaFiles, samples, `${topic} ${part}`);
  if (best === undefined) return undefined;
  const { type } = best;
  const lacksFields = others.some(({ fitting }) => fitting > best.fitting) && best.fitting < best.decoded;
  const rivals = others.filter(({ example }) => example !== best.example);
  return {
    finding: { kind: type.name, problem: doubtOf(source, best, rivals, lacksFields) },
    test: (bytes) => (lacksFields ? attempt(() => readAs(type, bytes)) !== undefined : fits(type, bytes)),
  };
}

/**
 * Returns a warning that `best`, the type chosen for the samples, may be the wrong one, or undefined if nothing
 * suggests that. A type with few fields can decode unrelated records by chance. `rivals` are the types that fit as well
 * and show other JSON.
 */
function doubtOf(source: Source, best: Trial, rivals: readonly Trial[], lacksFields: boolean): string | undefined {
  const { topic, part } = source;
  const { name } = best.type;
  const names = rivals.slice(0, rivalsMax).map(({ type }) => type.name);
  const mayBeChance = sharedWords(best.type, topic) === 0 && best.fields < sureFields * best.decoded;
  const doubts = [
    mayBeChance && `The ${part}s fit ${name}, perhaps by chance: it is not named like the topic.`,
    lacksFields && `Some ${part}s have fields that ${name} lacks, which are not shown.`,
    best.hidesMessages && `A field of ${name} seems to hold a message, which is shown as text or base64.`,
    names.length > 0 && `The ${part}s also fit ${names.join(', ')}${rivals.length > rivalsMax ? ' and others' : ''}.`,
  ].filter(Boolean);
  if (doubts.length === 0) return undefined;
  const other = names[0] ?? (best.hidesMessages ? 'protobuf' : undefined);
  const choice = other === undefined ? '' : `, or choose another format, such as ${choosing(source, other)}`;
  return `${doubts.join(' ')} If the fields look wrong, add the right schema to --schema-path${choice}.`;
}
