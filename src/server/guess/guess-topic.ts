import type { Part } from '../../formats/codec.ts';
import { DocumentReader } from '../../formats/documents/documents.ts';
import type { TypeList } from '../../formats/documents/types/types.ts';
import type { Bytes, Format, TableFormat } from '../../formats/format.ts';
import {
  envelopeRatio,
  type FormatName,
  isFileFormatName,
  type SchemaFiles,
  schemalessNotes,
  tableFormat,
} from '../../formats/formats.ts';
import { type Choice, chooseFormat } from '../../formats/guess/choose.ts';
import { type GuessedTypes, TypeGuess } from '../../formats/guess/field-types.ts';
import type { Finding } from '../../formats/guess/findings.ts';
import { findKinds } from '../../formats/guess/kinds.ts';
import { guessNewestSchema } from '../../formats/guess/newest-schema.ts';
import { isJson } from '../../formats/json/text.ts';
import type { SchemaRegistry } from '../../formats/registry.ts';
import { schemaIdIn } from '../../formats/schema-id.ts';
import type { KafkaClient } from '../../kafka/client.ts';
import { policiesOf, retentionNotice } from '../../kafka/follow/retention.ts';
import type { SampledRecord, TopicSample } from '../../kafka/read/newest-records.ts';
import { keylessAdvice } from '../../query/hints/keyless.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { paced } from '../../runtime/turns.ts';
import { upTo } from '../../runtime/with-commas.ts';
import { takesEmptyKey } from '../../table/key-limits.ts';
import { isReserved } from '../../table/protocol/old-records.ts';
import { contentTypeOf } from '../../table/protocol/records.ts';
import { previewOf } from './preview.ts';

export interface GuessedSettings {
  readonly keyFormat: FormatName;
  readonly valueFormat: FormatName;
  readonly rows: 'keys' | 'records';
  /**
   * Set if the table has a row for each key although Kafka deletes the topic's old records, so that rows can disappear
   * with age.
   */
  readonly allowRetention?: true;
  /** The types of fields, as the user gave them or else as guessed. They are absent if none were given or guessed. */
  readonly types?: TypeList;
  /** The guess sets it if values name their schemas, unless the registry does not answer for the topic's subject. */
  readonly newestSchema?: boolean;
}

/** The settings that a user can choose in place of the guess. */
export type ChosenSetting = Exclude<keyof GuessedSettings, 'allowRetention'>;

export interface GuessOptions {
  readonly kafka: Pick<KafkaClient, 'sample' | 'hiddenOffsets'>;
  readonly topic: string;
  readonly registry: SchemaRegistry | undefined;
  readonly schemaFiles?: SchemaFiles | undefined;
  /**
   * The settings that the user has chosen. They replace the guessed ones in the result, and the remaining settings are
   * guessed to fit them.
   */
  readonly settings?: { readonly [Name in ChosenSetting]?: GuessedSettings[Name] | undefined };
  readonly signal?: AbortSignal | undefined;
}

export interface Guess {
  readonly settings: GuessedSettings;
  /**
   * Describes the keys for people, such as `Avro`, `binary` or `mixed (JSON, text)`. It is `none` if no record has a
   * key.
   */
  readonly keyKind: string;
  readonly valueKind: string;
  /** The number of records that the guess rests on. */
  readonly sampled: number;
  /** The mean size of a sampled record's key and value. */
  readonly recordBytes: number;
  /** Sentences about what is uncertain or cannot be decoded, and what to do. */
  readonly notes: readonly string[];
  /** The notes that also concern a query over the log, which reads every record whatever `rows` is. */
  readonly doubts: readonly string[];
  /**
   * How many times larger the stored values, such as Debezium's change events, are than the rows inside them. It is set
   * only if the setting `keep: rows` would save enough memory.
   */
  readonly envelopeRatio?: number | undefined;
  /** The JSON of the newest entries, as a table with `settings` shows them. */
  readonly preview: readonly string[];
}

const measuredValues = 16;
const brokenFilesMax = 3;
/** In these formats, each value has its own schema. */
const namingSchemas: readonly FormatName[] = ['registry', 'connect', 'debezium'];

/**
 * Guesses the table settings for a topic, such as its formats, from its newest records. It writes nothing to Kafka.
 * Rejects with a `BitacoraError`.
 */
export async function guessTopic({
  kafka,
  topic,
  registry,
  schemaFiles,
  settings: given = {},
  signal,
}: GuessOptions): Promise<Guess> {
  const sample = await kafka.sample(topic, signal);
  if (sample === undefined) throw new BitacoraError('table_unknown', `Topic "${topic}" does not exist.`);
  const { description, problem } = sample;
  const records = sample.records.filter(({ key }) => key === null || !isReserved(key, 0, key.length));
  const kindsOf = (part: Part): Promise<Finding[]> =>
    findKinds({ topic, part, registry, schemaFiles }, bytesOf(records, part));
  const [ofKeys, ofValues] = await Promise.all([kindsOf('key'), kindsOf('value')]);
  const newest = chooseFormat('value', ofValues);
  const mayHaveMoved = !given.valueFormat && newest.format === 'registry' && !ofValues.some((each) => each.isUnframed);
  const value = mayHaveMoved ? await withOldJson(newest, sample) : newest;
  const isDebezium = (given.valueFormat ?? value.format) === 'debezium';
  const key = chooseFormat('key', ofKeys, isDebezium);

  const hasKeys = 2 * ofKeys.length > records.length;
  const rows =
    given.rows ?? (policiesOf(description).includes('compact') || (isDebezium && hasKeys) ? 'keys' : 'records');
  const keyFormat = given.keyFormat ?? key.format;
  // For Debezium's change events in a table of records, choose `connect`. It shows the whole event, which is more
  // useful there than the changed row alone.
  const valueFormat = given.valueFormat ?? (isDebezium && rows === 'records' ? 'connect' : value.format);
  const retention = rows === 'keys' ? retentionNotice(description) : undefined;

  const { newestSchema = given.newestSchema, note: noSubject } =
    given.newestSchema === undefined
      ? await guessNewestSchema({ topic, registry }, valueFormat, bytesOf(records, 'value'))
      : {};
  const formats = { topic, key: keyFormat, value: valueFormat, registry, schemaFiles, newestSchema };
  const preview = await previewOf(records, formats, rows);
  const format = tableFormat(formats);
  const measured = bytesOf(records, 'value').slice(0, measuredValues);
  const guessed = given.types === undefined ? await guessTypes(format.value, records) : undefined;
  const types = given.types ?? (Object.keys(guessed!.types).length > 0 ? guessed!.types : undefined);
  const unchosen = [...(given.keyFormat ? [] : ofKeys), ...(given.valueFormat ? [] : ofValues)];
  const doubts = [
    records.length === 0 && whyNoRecords(await kafka.hiddenOffsets(topic, signal)),
    problem !== undefined && `Not all of the newest records could be read: ${problem}.`,
    ...notesOn(key, ofKeys, given.keyFormat),
    ...notesOn(value, ofValues, given.valueFormat),
    noSubject,
    await brokenFilesNote(schemaFiles, unchosen),
    ...(isDebezium || value.format === 'debezium' ? schemalessNotes(measured) : []),
    ...(guessed?.notes ?? []),
  ].filter((note) => typeof note === 'string');
  const isPolicyUnknown = description.cleanupPolicy === undefined && given.rows === undefined && rows === 'records';
  const notesOnRows = [
    isPolicyUnknown &&
      hasKeys &&
      `This login may not read whether the topic is compacted (DescribeConfigs). For the last value of each key, choose "rows: keys" (--rows ${topic}:keys).`,
    rows === 'keys' && keylessNote(topic, records, format),
    retention,
  ].filter((note) => typeof note === 'string');
  const bytes = records.reduce((sum, record) => sum + (record.key?.length ?? 0) + (record.value?.length ?? 0), 0);
  return {
    settings: {
      keyFormat,
      valueFormat,
      rows,
      ...(retention !== undefined && { allowRetention: true }),
      ...(types && { types }),
      ...(newestSchema !== undefined && { newestSchema }),
    },
    keyKind: key.kind,
    valueKind: value.kind,
    sampled: records.length,
    recordBytes: bytes / Math.max(1, records.length),
    notes: [...doubts, ...notesOnRows],
    doubts,
    envelopeRatio: rows === 'keys' ? envelopeRatio(format, measured) : undefined,
    preview,
  };
}

/** Returns a format that reads plain JSON too, if the topic began with that before its producers got schemas. */
async function withOldJson(choice: Choice, sample: TopicSample): Promise<Choice> {
  const oldest = ((await sample.readOldest?.()) ?? []).filter(({ key }) => !key || !isReserved(key, 0, key.length));
  const isPlain = ({ latin1, contentType }: Bytes): boolean =>
    schemaIdIn(contentType) === undefined && latin1.startsWith('{') && isJson(latin1);
  if (!bytesOf(oldest, 'value').some(isPlain)) return choice;
  return { ...choice, format: 'auto', kind: `mixed (${choice.kind}, JSON)` };
}

/**
 * Guesses the types of fields from the values. Call it after `previewOf`, which fetches the schemas that the newest
 * records name.
 */
async function guessTypes(format: Format, records: readonly SampledRecord[]): Promise<GuessedTypes> {
  const guess = new TypeGuess();
  const reader = new DocumentReader(format);
  const pace = paced();
  for (const value of bytesOf(records, 'value')) {
    await pace();
    const document = reader.of(value);
    if (typeof document !== 'string') guess.add(document);
  }
  return guess.result;
}

/**
 * Returns the notes on a guessed format. They no longer apply if the user has chosen a type from the schema files, or
 * another format than the guess, unless that format needs a schema that is unknown.
 */
function notesOn(
  { format, notes }: Choice,
  findings: readonly Finding[],
  chosen: FormatName | undefined,
): readonly string[] {
  if (chosen === undefined || (chosen === format && !isFileFormatName(chosen))) return notes;
  const usesRegistry = chosen === 'auto' || namingSchemas.includes(chosen);
  return usesRegistry && findings.some(({ kind }) => kind === 'unknown schema') ? notes : [];
}

/** Names the schema files that do not load, if one of them may have been the right one for a binary sample. */
async function brokenFilesNote(
  files: SchemaFiles | undefined,
  findings: readonly Finding[],
): Promise<string | undefined> {
  const mayNeedFile = ({ kind }: Finding): boolean =>
    kind === 'binary' || kind === 'protobuf' || isFileFormatName(kind);
  const problems = files !== undefined && findings.some(mayNeedFile) ? (await files.usable()).problems : [];
  if (problems.length === 0) return undefined;
  const more = problems.length > brokenFilesMax ? `; and so for ${problems.length - brokenFilesMax} more` : '';
  return `Not all files in --schema-path could be tried: ${problems.slice(0, brokenFilesMax).join('; ')}${more}. Correct that, and run the command again.`;
}

/** Counts the sampled records that a table of keys leaves out. Debezium's truncations have no key, but hold no row. */
function keylessNote(topic: string, records: readonly SampledRecord[], format: TableFormat): string | undefined {
  const { length } = records.filter(
    ({ key, value, headers }) =>
      (key === null || (key.length === 0 && !takesEmptyKey(format))) &&
      (value === null || format.deletions?.kindOf(value, headers && contentTypeOf(headers)) !== 'other'),
  );
  if (length === 0) return undefined;
  return `A table of keys leaves out records without a key, such as ${length} of the newest ${records.length}. ${keylessAdvice(topic)}`;
}

function whyNoRecords(hiddenOffsets: number): string {
  if (hiddenOffsets === 0) return 'The topic has no records, so its formats are unknown. Try again when it has some.';
  const hidden = upTo(hiddenOffsets, 'record');
  return `The formats are unknown, because an open transaction hid ${hidden} when the topic was read. Try again when it has ended. If it stays open, find it with "bitacora transactions list".`;
}

/** Returns the records' keys or values, as `part` says, without the empty ones. */
function bytesOf(records: readonly SampledRecord[], part: Part): Bytes[] {
  return records.flatMap(({ [part]: bytes, headers }) =>
    bytes?.length ? { latin1: bytes.toString('latin1'), contentType: headers && contentTypeOf(headers) } : [],
  );
}
