import type { Part } from '../codec.ts';
import { type EncodingName, encodingNames, isEncodingName } from '../encodings/encodings.ts';
import type { FormatName } from '../formats.ts';
import { type FileFormatName, isFileFormatName } from '../schema-files/schema-files.ts';
import type { Finding, Kind } from './findings.ts';

/** The format that the guess has chosen for a sample's keys or values. */
export interface Choice {
  readonly format: FormatName;
  /** Describes the kind of data to the user. */
  readonly kind: string;
  readonly notes: readonly string[];
}

const formats: Readonly<Record<Exclude<Kind, EncodingName | FileFormatName>, FormatName>> = {
  text: 'string',
  scalar: 'json',
  JSON: 'json',
  int: 'int',
  long: 'long',
  Connect: 'connect',
  Debezium: 'debezium',
  Avro: 'registry',
  Protobuf: 'registry',
  'JSON Schema': 'registry',
  // The samples have a schema id, but the schema could not be found. Choose `auto`, which works without a registry, and
  // decodes the samples once the user configures a registry that has their schema.
  'unknown schema': 'auto',
  binary: 'bytes',
};

const formatOf = (kind: Kind): FormatName => (isEncodingName(kind) || isFileFormatName(kind) ? kind : formats[kind]);

/**
 * A structured format, such as `json`, is chosen if at least this share of the values is structured. It still shows the
 * other values as text or bytes.
 */
const fieldsShareMin = 0.25;
/** The binary formats. The guess chooses one of them if it can read more than half of a sample. */
const binaryFormats: readonly FormatName[] = ['int', 'long', ...encodingNames];
const alsoRead: Partial<Record<FormatName, FormatName[]>> = { gzip: ['json', 'string'], 'padded-json': ['json'] };
const problemsMax = 3;

/**
 * Chooses the format that fits the findings best. `isOfDebezium` says that the findings are about the keys of change
 * events.
 */
export function chooseFormat(part: Part, findings: readonly Finding[], isOfDebezium = false): Choice {
  if (findings.length === 0) return { format: 'auto', kind: 'none', notes: [] };
  const counts = countKinds(part, findings);
  const format = formatFor(part, findings, counts, isOfDebezium);
  const isMixed = counts.length > 1;
  const mixture = counts.map(([kind, count]) => `${count} ${kind}`).join(', ');
  const notes = [
    ...(isMixed
      ? [`The ${part}s have mixed formats: ${mixture}. Those that do not fit are shown as text or base64.`]
      : []),
    ...problemNotes(part, findings, format),
  ];
  return { format, kind: isMixed ? `mixed (${counts.map(([kind]) => kind).join(', ')})` : counts[0]![0], notes };
}

/** Counts the findings of each kind, and returns the most frequent kind first. */
function countKinds(part: Part, findings: readonly Finding[]): (readonly [Kind, number])[] {
  const found = new Set(findings.map(({ kind }) => kind));
  const scalarKind = found.has('text') || (part === 'key' && !found.has('JSON')) ? 'text' : 'JSON';
  const counts = new Map<Kind, number>();
  for (const finding of findings) {
    let kind = finding.kind === 'scalar' ? scalarKind : finding.kind;
    // In a topic of Debezium, count other Connect records, such as heartbeats, as Debezium's. Count bytes that resemble
    // a schema id by chance as binary.
    if (found.has('Debezium') && kind === 'Connect') kind = 'Debezium';
    if (found.has('binary') && kind === 'unknown schema' && isChance(finding, findings)) kind = 'binary';
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  return [...counts].sort((a, b) => b[1] - a[1]);
}

/**
 * Whether a sample probably only looks like it begins with a schema id. That is assumed if other binary samples are at
 * least ten times as frequent.
 */
function isChance({ kind, isNamedInHeader }: Finding, findings: readonly Finding[]): boolean {
  const countOf = (wanted: Kind): number => findings.filter((each) => each.kind === wanted).length;
  return kind === 'unknown schema' && !isNamedInHeader && 10 * countOf(kind) <= countOf('binary');
}

function formatFor(
  part: Part,
  findings: readonly Finding[],
  counts: readonly (readonly [Kind, number])[],
  isOfDebezium: boolean,
): FormatName {
  const wanted = new Set(counts.map(([kind]) => formatOf(kind)));
  const countOf = (...names: FormatName[]): number =>
    counts.reduce((sum, [kind, count]) => sum + (names.includes(formatOf(kind)) ? count : 0), 0);
  // Only the format `registry` reads bytes that name no schema with the latest one of their subject.
  if (findings.some(({ isUnframed }) => isUnframed) && 2 * countOf('registry') > findings.length) return 'registry';
  if (part === 'key') {
    // A key that names its schema in a record header has no schema id in its bytes, and a table decodes keys from their
    // bytes alone. If all keys are like that, choose `registry`. It is the only format that then falls back to the
    // latest schema of the subject `TOPIC-key`.
    if (findings.every(({ kind, isNamedInHeader }) => isNamedInHeader && kind !== 'unknown schema')) return 'registry';
    // Keys that Debezium wrote need the format `connect`. If the topic's values are change events (`isOfDebezium`),
    // that includes the keys that look like `json` or `registry`.
    for (const name of isOfDebezium ? (['debezium', 'json', 'registry'] as const) : (['debezium'] as const)) {
      if (wanted.delete(name)) wanted.add('connect');
    }
  }
  if (wanted.size === 1) return [...wanted][0]!;
  const majorityFormat = [...binaryFormats, ...[...wanted].filter(isFileFormatName)].find(
    (name) => wanted.has(name) && 2 * countOf(name, ...(alsoRead[name] ?? [])) > findings.length,
  );
  if (majorityFormat !== undefined) return majorityFormat;
  const withFields = countOf('json', 'connect', 'debezium', 'registry');
  // Keys need `auto` if even one is unstructured: another format would show that key in base64, while `auto` shows text
  // as it is.
  if (withFields < findings.length * (part === 'key' ? 1 : fieldsShareMin)) return 'auto';
  if (wanted.has('debezium') && 2 * countOf('debezium') >= withFields) return 'debezium';
  const hasSchemas = wanted.has('registry') || wanted.has('auto');
  // The format `connect` can read a mix of plain JSON and values with a registry's schema.
  if (wanted.has('connect') || wanted.has('debezium') || (wanted.has('json') && hasSchemas)) return 'connect';
  return hasSchemas ? 'auto' : 'json';
}

function problemNotes(part: Part, findings: readonly Finding[], format: FormatName): string[] {
  const notes = findings.flatMap((finding) => {
    const { kind, problem } = finding;
    if (problem === undefined || isChance(finding, findings)) return [];
    if (kind === 'unknown schema') return `Some ${part}s name a schema, and cannot be decoded. ${problem}`;
    if (kind === 'binary') return `${format === 'bytes' ? `The ${part}s` : `A ${part}`} cannot be decoded. ${problem}`;
    if (finding.isUnframed) return format === 'registry' ? problem : [];
    if (kind === 'protobuf' || isFileFormatName(kind)) return problem;
    if (['int', 'long', 'float', 'double'].includes(kind)) return `The ${part}s look like numbers. ${problem}`;
    return part === 'value' && format !== 'debezium' ? `Some values are the JSON null. ${problem}` : [];
  });
  return [...new Set(notes)].slice(0, problemsMax);
}
