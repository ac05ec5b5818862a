import { stat } from 'node:fs/promises';
import type { KafkaConnection } from '../../kafka/options.ts';
import { FatalError } from '../../runtime/errors.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { type CliContext, kafkaCommand } from '../command.ts';
import { writeToFile } from '../print/file-output.ts';
import { type Output, progressTo } from '../print/output.ts';
import { anyText } from '../value-types.ts';
import { ExportEncoder, type ExportHeader } from './export-format.ts';
import type { LoggedRecord } from './record-json.ts';
import { readTopics } from './topic-reader.ts';
import { exportedTopic } from './topics.ts';
import type { ReadGap } from './whole-read.ts';

export const exportCommand = kafkaCommand({
  path: ['export'],
  summary: 'write the records and settings of a topic to a file',
  takes: '[FILE]',
  flags: {
    topic: { type: anyText, help: 'Topic to export. Required.' },
    follow: { help: 'Continue with new records until you press Ctrl-C. Then export up to the end, and exit.' },
    acceptGaps: { help: 'Warn instead of failing if the export may lack records or deletions.' },
  },
  notes: [
    'Writes to standard output if you name no FILE. An earlier FILE is replaced only when the export is whole. "bitacora import" reads the export. It has every committed record up to the end of the topic, with key, value, headers, timestamp and partition, and the settings of the topic. min.insync.replicas and message.timestamp.type are left to the other cluster, like the number of replicas.',
    'Exit code 0 means that the export has every key that existed throughout it, and none that was deleted before it. If Kafka compacts the topic meanwhile, the export reads on beyond the end. It fails if Kafka has deleted or withholds records that it needs. See docs/PRODUCTION.md.',
    'The first line describes the topic. Then each line is a record, as "bitacora consume --format json" prints it. The last line has the number of records, and the SHA-256 of all lines before it.',
  ],
  examples: [
    'bitacora export --topic prices prices.export',
    'bitacora export --topic prices --follow | bitacora import --broker-list kafka-1:9092 --verify',
  ],
  async run({ flags: { topic, ...flags }, positionals: [path], connection }, context) {
    if (topic === undefined) throw new UsageError('"export" needs --topic');
    const { note } = context;
    const header = await exportedTopic(connection, topic);
    const write = (output: Output) => writeExport({ ...flags, topic, header, connection }, { ...context, output });
    // With --follow, a new or empty file is written in place, so that another program can read it while it grows.
    const isGrowing = flags.follow && path !== undefined && !(await stat(path).catch(() => undefined))?.size;
    const count = await (path === undefined ? write(context.output) : writeToFile(path, { isGrowing, note }, write));
    note(`${count} records exported from ${topic}`);
  },
});

interface ExportRequest {
  readonly topic: string;
  readonly header: ExportHeader;
  readonly connection: KafkaConnection;
  readonly follow: boolean;
  readonly acceptGaps: boolean;
}

/** Writes the whole export, and returns the number of its records. */
async function writeExport(
  { topic, header, connection, follow, acceptGaps }: ExportRequest,
  { output, interrupted, note }: CliContext,
): Promise<number> {
  const encoder = new ExportEncoder();
  const progress = progressTo(note);
  await output.write(encoder.header(acceptGaps ? { ...header, acceptsGaps: true } : header));

  const sink = (records: readonly LoggedRecord[]): Promise<void> => {
    for (const { partition } of records) {
      if (partition >= header.partitions) {
        throw new FatalError(`topic "${topic}" got more partitions during the export. Export it again`);
      }
    }
    const text = encoder.add(records);
    progress(`${encoder.records} records exported`);
    return output.write(text);
  };
  const onGap = ({ problem, advice }: ReadGap): void => {
    if (!acceptGaps) {
      throw new FatalError(`the export is incomplete: ${problem}. ${advice}. To export the rest, add --accept-gaps`);
    }
    note(`bitacora: warning: ${problem}`);
  };
  const stop = AbortSignal.any([interrupted(), output.closed]);
  // With --follow, Ctrl-C does not end the export at once. The records that were written before it still follow.
  const request = { topics: [topic], start: { kind: 'beginning' }, stopsAtEnd: !follow, finish: stop, note } as const;
  await readTopics(connection, { ...request, onGap }, sink, follow ? output.closed : stop);
  await output.flush();
  if (output.closed.aborted) throw new FatalError('the export is incomplete: its reader has stopped');
  if (stop.aborted && !follow) throw new FatalError('the export is incomplete: it was interrupted');
  await output.write(encoder.trailer());
  await output.flush();
  return encoder.records;
}
