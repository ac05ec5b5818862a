import { compressions } from '../../kafka/options.ts';
import { FatalError } from '../../runtime/errors.ts';
import { oneOf } from '../../runtime/options/option-types.ts';
import { UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { plural } from '../../runtime/with-commas.ts';
import { type CliContext, kafkaCommand } from '../command.ts';
import { anyText, nameValue, partitionId, separator } from '../value-types.ts';
import {
  doubtAbout,
  type LineRules,
  LineSplitter,
  type Lines,
  recordReader,
  TextSplitter,
  wholeRecord,
} from './record-input.ts';
import { RecordWriter } from './record-writer.ts';

/** The longest line of input. It equals the highest VALUE_BYTES_MAX of a node. */
const lineBytesMax = 64 * 1024 * 1024;

const flags = {
  format: {
    type: oneOf('line', 'json'),
    default: 'line',
    help: 'line: each line is a value, or key and value with --key-separator. json: each line is an object with key, value, headers, partition and timestamp.',
  },
  keySeparator: { type: separator, short: 'K', help: 'Text between key and value in each line. \\t is a tab.' },
  key: { type: anyText, short: 'k', help: 'Key of all records.' },
  header: { type: nameValue, short: 'H', help: 'Header of all records.', many: true },
  partition: { type: partitionId, short: 'p', help: 'Write to this partition. Default: chosen by the key.' },
  nullValue: { type: anyText, help: 'Write a tombstone, which deletes the key, for values that equal this text.' },
  whole: { help: 'Write the whole input as the value of one record, byte for byte.' },
  raw: { help: 'The lines are bytes, not text: split at line feeds, and keep byte order marks and carriage returns.' },
  compression: {
    type: oneOf(...compressions),
    defaultNote: 'KAFKA_COMPRESSION',
    help: 'Compression of record batches.',
  },
  partitioner: {
    type: oneOf('auto', 'murmur2', 'crc32', 'fnv1a', 'murmur2-tag'),
    default: 'auto',
    help: 'How a key is assigned to a partition. auto: as the table’s owners have agreed, or else like most keys of the topic, which it reads for that. murmur2 like Java clients, crc32 like librdkafka, fnv1a like sarama, murmur2-tag by the key’s {tag}.',
  },
} as const;

export const produceCommand = kafkaCommand({
  path: ['produce'],
  summary: 'write records from standard input to a topic',
  takes: 'TOPIC',
  flags,
  notes: [
    'Exit code 0 means that all in-sync replicas have all records. After a failure, some records may have been written.',
    'The input may be UTF-8 or UTF-16, with a byte order mark, and with LF or CRLF. Blank lines are skipped in JSON and with --key-separator; otherwise they are empty values. Quotes, as in CSV, are part of a key or value.',
    'In JSON, keys and values are strings, or {"base64": "..."} for other bytes. null is a missing key, or a tombstone. The output of "bitacora consume --format json" can be used as input.',
  ],
  examples: [
    "printf 'city=Sevilla\\n' | bitacora produce places -K =",
    'bitacora produce photos --key cat --whole < cat.jpg',
    'bitacora consume a --from-beginning --exit --format json | bitacora produce b --format json',
  ],
  async run({ flags, positionals: [topic = ''], connection }, context) {
    const rules = lineRules(flags);
    const { partitioner, compression = connection.compression } = flags;
    const writer = await RecordWriter.open({ connection: { ...connection, compression }, topic, partitioner });
    try {
      await produceAll(writer, rules, flags, context);
      await writer.finish();
    } catch (error) {
      await writer.close();
      if (error instanceof FatalError) throw new FatalError(`${error.message} (${writer.written} written)`);
      throw error;
    }
    await writer.close();
    context.note(`${writer.written} ${plural(writer.written, 'record')} written to ${topic}`);
  },
});

function lineRules(values: ValuesOf<typeof flags>): LineRules {
  const { format, keySeparator, key, header: headers, partition, nullValue, whole, raw } = values;
  const aboutLines = { '--key-separator': keySeparator, '--null-value': nullValue };
  const aboutRecords = { '--key': key, '--partition': partition, '--header': headers[0] };
  const refuse = (flag: string, those: Record<string, unknown>): void => {
    const found = Object.entries(those).find(([, value]) => value !== undefined);
    if (found !== undefined) throw new UsageError(`${found[0]} does not work with ${flag}`);
  };
  if (format === 'json') {
    refuse('--format json', {
      ...aboutLines,
      ...aboutRecords,
      '--whole': whole || undefined,
      '--raw': raw || undefined,
    });
  }
  if (whole) refuse('--whole', aboutLines);
  if (key !== undefined && keySeparator !== undefined) {
    throw new UsageError('--key and --key-separator exclude each other');
  }
  return { format, keySeparator, key, headers, partition, nullValue };
}

async function produceAll(
  writer: RecordWriter,
  rules: LineRules,
  { whole, raw }: ValuesOf<typeof flags>,
  context: CliContext,
): Promise<void> {
  const interrupted = context.interrupted();
  // An interrupt destroys standard input, because reading might otherwise wait forever.
  const stop = (): void => void context.stdin.destroy(new FatalError('interrupted before the end of the input'));
  interrupted.addEventListener('abort', stop, { once: true });
  const splitter = raw
    ? new LineSplitter(lineBytesMax)
    : new TextSplitter(lineBytesMax, { mayBeBinary: rules.format === 'line' });
  const toRecords = recordReader(rules);
  let mayWarn = !raw && rules.format === 'line';
  const add = (batch: Lines): Promise<void> => {
    const doubt = mayWarn ? doubtAbout(batch, rules.keySeparator) : undefined;
    if (doubt !== undefined) {
      mayWarn = false;
      context.note(`bitacora: warning: ${doubt}`);
    }
    return writer.add(toRecords(batch.lines, batch.before));
  };
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of context.stdin as AsyncIterable<Buffer>) {
    if (!whole) await add(splitter.push(chunk));
    else {
      bytes += chunk.length;
      if (bytes > lineBytesMax) throw new FatalError(`the input is longer than ${lineBytesMax} bytes`);
      parts.push(chunk);
    }
  }
  if (whole) await writer.add([wholeRecord(Buffer.concat(parts), rules)]);
  else await add(splitter.finish());
}
