import { createReadStream } from 'node:fs';
import type { KafkaConnection } from '../../kafka/options.ts';
import { partitioners } from '../../kafka/partitioner.ts';
import { FatalError } from '../../runtime/errors.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { kafkaCommand } from '../command.ts';
import { progressTo } from '../print/output.ts';
import { anyText } from '../value-types.ts';
import { ExportDecoder, type ExportedRecord, type ExportHeader, fingerprint } from './export-format.ts';
import type { LoggedRecord } from './record-json.ts';
import { RecordWriter } from './record-writer.ts';
import { type TopicHomes, topicHomes } from './topic-homes.ts';
import { readTopics, type Start } from './topic-reader.ts';
import { ensureTopic, topicEnds } from './topics.ts';

/**
 * The most bytes of new records that an import buffers while it checks that the topic's existing records come from this
 * export. Above this limit, the import fails.
 */
const heldBytesMax = 256 * 1024 * 1024;
/**
 * The file is read in chunks of this size. Larger chunks would keep more records alive at a time, which makes garbage
 * collection slower.
 */
const chunkBytes = 128 * 1024;

export const importCommand = kafkaCommand({
  path: ['import'],
  summary: 'write an export to a topic',
  takes: '[FILE]',
  flags: {
    topic: { type: anyText, help: 'Write to this topic. Default: the one that was exported.' },
    append: {
      help: 'Write to a topic that has other records, after them. That overwrites newer values, and brings deleted keys back. If it is interrupted and started again, it writes all records again.',
    },
    verify: { help: 'Afterwards, read the topic and compare each record with the export.' },
  },
  notes: [
    'Reads standard input if you name no FILE. Creates the topic with the settings of the export if it does not exist. Each record goes to the partition that it had.',
    'If an import was interrupted, start it again: it continues where it stopped. Nobody else may write to the topic until it says how many records were written.',
  ],
  examples: ['bitacora import prices.export --verify', 'bitacora import --topic prices-copy < prices.export'],
  async run({ flags, positionals: [path], connection }, { stdin, interrupted, note }) {
    const { append, verify } = flags;
    if (append && verify) throw new UsageError('--verify does not work with --append');
    if (path === undefined) {
      // In "export --follow | import", Ctrl-C reaches both programs. The export then still sends its remaining records,
      // so the import keeps reading.
      const rest = 'reading the rest of the export; press Ctrl-C again to stop at once';
      interrupted().addEventListener('abort', () => note(rest), { once: true });
    } else {
      // A first pass over the file finds any damage before a record is written.
      const check = new ExportDecoder();
      for await (const chunk of fileChunks(path)) check.push(chunk);
      check.finish();
    }
    const decoder = new ExportDecoder();
    const progress = progressTo(note);
    let target: ImportTarget | undefined;
    try {
      for await (const chunk of path === undefined ? (stdin as AsyncIterable<Buffer>) : fileChunks(path)) {
        const records = decoder.push(chunk);
        if (decoder.header === undefined) continue;
        const topic = flags.topic ?? decoder.header.topic;
        target ??= await ImportTarget.open({ connection, topic, append, verify, note }, decoder.header);
        await target.add(records);
        progress(`${target.written} records written to ${topic}`);
      }
      decoder.finish();
      await target!.finish();
      if (decoder.header!.acceptsGaps) {
        note('bitacora: warning: the export was made with --accept-gaps, so it may lack records or deletions');
      }
    } catch (error) {
      await target?.close();
      if (error instanceof FatalError) {
        throw new FatalError(`${error.message} (${target?.written ?? 0} records written)`);
      }
      throw error;
    }
    await target?.close();
  },
});

async function* fileChunks(path: string): AsyncGenerator<Buffer> {
  try {
    yield* createReadStream(path, { highWaterMark: chunkBytes });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    throw new FatalError(`cannot read ${path}: ${(error as Error).message}`, { cause: error });
  }
}

interface ImportOptions {
  readonly connection: KafkaConnection;
  readonly topic: string;
  readonly append: boolean;
  readonly verify: boolean;
  note(line: string): void;
}

/** The records that a partition had before the import: their number, and the fingerprint of the last one. */
interface Present {
  readonly records: number;
  readonly lastFingerprint: number | undefined;
}

/**
 * The topic that an import writes to. No other producer may write to it, so the n-th record of a partition in the
 * export gets offset n. If a partition already ends at offset 100, a restarted import therefore skips the export's
 * first 100 records for it. The last skipped record must equal the partition's last record. Otherwise, the topic has
 * records from elsewhere, and the import fails. With --append, none of this applies.
 */
class ImportTarget {
  readonly #options: ImportOptions;
  readonly #writer: RecordWriter;
  readonly #present: ReadonlyMap<number, Present>;
  /** With --append, the rule by which the topic places its keys, if it is certain. */
  readonly #homes: TopicHomes | undefined;
  /**
   * The partitions that still await the check for resuming an interrupted import. If a partition already has records,
   * its last record must equal the record at the same position in the export file. The import buffers all new records
   * until this set is empty.
   */
  readonly #unconfirmed: Set<number>;
  #held: ExportedRecord[] = [];
  #heldBytes = 0;
  /** Number of records in the export, by partition. */
  readonly #exported = new Map<number, number>();
  /** The fingerprints of the records in the export, by partition and offset. They are kept only with --verify. */
  readonly #fingerprints = new Map<number, number[]>();

  private constructor(
    options: ImportOptions,
    writer: RecordWriter,
    present: ReadonlyMap<number, Present>,
    homes: TopicHomes | undefined,
  ) {
    this.#homes = homes;
    this.#options = options;
    this.#writer = writer;
    this.#present = present;
    this.#unconfirmed = new Set(present.keys());
  }

  static async open(options: ImportOptions, { partitions, settings }: ExportHeader): Promise<ImportTarget> {
    const { connection, topic, append, note } = options;
    const wanted = { topic, partitions, configs: Object.entries(settings) };
    await ensureTopic(connection, wanted, note);
    const ends = await topicEnds(connection, topic);
    if (ends.size !== partitions) {
      throw new FatalError(
        `topic "${topic}" has ${ends.size} partitions, but the export has ${partitions}; import to a new topic with --topic`,
      );
    }
    const present = new Map<number, Present>();
    if (!append) {
      for (const [partition, records] of ends) {
        if (records > 0) present.set(partition, { records, lastFingerprint: undefined });
      }
      await readToEnd(options, { kind: 'back', records: 1 }, (record) => {
        const { partition, offset } = record;
        if (offset + 1 !== ends.get(partition)) return;
        present.set(partition, { records: offset + 1, lastFingerprint: fingerprint(record) });
      });
    }
    const isTable = append && settings['cleanup.policy']?.includes('compact');
    const homes = isTable ? await topicHomes(connection, topic, partitions) : undefined;
    const writer = await RecordWriter.open({ connection, topic });
    return new ImportTarget(options, writer, present, homes?.isFirm ? homes : undefined);
  }

  get written(): number {
    return this.#writer.written;
  }

  async add(records: readonly ExportedRecord[]): Promise<void> {
    for (const record of records) {
      const { partition, key, value } = record;
      if (key !== null) this.#checkHome(key, partition);
      const offset = this.#exported.get(partition) ?? 0;
      this.#exported.set(partition, offset + 1);
      if (this.#options.verify) {
        if (offset === 0) this.#fingerprints.set(partition, []);
        this.#fingerprints.get(partition)!.push(fingerprint(record));
      }
      const present = this.#present.get(partition);
      if (present === undefined || offset >= present.records) {
        this.#held.push(record);
        this.#heldBytes += (key?.length ?? 0) + (value?.length ?? 0);
      } else if (offset + 1 === present.records) {
        if (fingerprint(record) !== present.lastFingerprint) throw this.#otherRecordsError();
        this.#unconfirmed.delete(partition);
      }
    }
    if (this.#unconfirmed.size > 0) {
      if (this.#heldBytes > heldBytesMax) throw this.#otherRecordsError();
      return;
    }
    const confirmed = this.#held;
    this.#held = [];
    await this.#writer.add(confirmed);
  }

  /**
   * Waits for all writes, checks that nobody else has written to the topic, and runs --verify. Call it after the whole
   * export has been added.
   */
  async finish(): Promise<void> {
    if (this.#unconfirmed.size > 0) throw this.#otherRecordsError();
    await this.#writer.finish();
    const { connection, topic, append, verify, note } = this.#options;
    for (const [partition, end] of append ? [] : await topicEnds(connection, topic)) {
      const expected = this.#exported.get(partition) ?? 0;
      if (end === expected) continue;
      throw new FatalError(
        `partition ${partition} of topic "${topic}" ends at offset ${end} instead of ${expected}: somebody else wrote to it during the import. Delete the topic and import again`,
      );
    }
    note(`${this.written} records written to ${topic}`);
    if (verify) await this.#verify();
  }

  async close(): Promise<void> {
    await this.#writer.close();
  }

  async #verify(): Promise<void> {
    const { topic, note } = this.#options;
    let compared = 0;
    await readToEnd(this.#options, { kind: 'beginning' }, (record) => {
      const { partition, offset } = record;
      // Skip the records that follow those from the export file. Other producers may have written them after the import
      // finished.
      if (offset >= (this.#exported.get(partition) ?? 0)) return;
      if (fingerprint(record) !== this.#fingerprints.get(partition)?.[offset]) {
        throw new FatalError(
          `the record at offset ${offset} of partition ${partition} in topic "${topic}" differs from the export`,
        );
      }
      compared += 1;
    });
    note(`verified: all ${compared} records in ${topic} are as in the export`);
    const removed = [...this.#exported.values()].reduce((sum, count) => sum + count, -compared);
    if (removed > 0) note(`Kafka has removed the other ${removed} already, by compaction or retention`);
  }

  /** Throws if the record would give its key a second partition, in which it would not replace the key's value. */
  #checkHome(key: Buffer, partition: number): void {
    const homes = this.#homes;
    if (homes === undefined || partitioners[homes.partitioner](key, homes.partitions) === partition) return;
    throw new FatalError(
      `topic "${this.#options.topic}" places its keys by ${homes.partitioner}, but the export has keys in other partitions, so --append would split them. Import to a new topic with --topic`,
    );
  }

  #otherRecordsError(): FatalError {
    return new FatalError(
      `topic "${this.#options.topic}" has records that are not from this export, or the exported topic was compacted since the last import. Delete the topic, name a new one with --topic, or use --append, which overwrites newer values and brings deleted keys back`,
    );
  }
}

/** Calls `visit` for each record from `start` to the current end of the topic. */
function readToEnd(
  { connection, topic, note }: ImportOptions,
  start: Start,
  visit: (record: LoggedRecord) => void,
): Promise<void> {
  const never = new AbortController().signal;
  const sink = async (records: readonly LoggedRecord[]): Promise<void> => records.forEach(visit);
  return readTopics(connection, { topics: [topic], start, stopsAtEnd: true, note }, sink, never);
}
