import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Kafka } from '../../kafka/kafka.ts';
import { createTopic, freshTopicName, rawRecords, withAdmin } from '../../kafka/topics.ts';
import { Random } from '../../protocol/mutations.ts';
import { until } from '../../until.ts';
import { Connect, connectorsPlugin } from '../connect.ts';
import { type Answers, type Database, lastNote, type Source } from './database.ts';
import type { RecordedTopic, Recording } from './recording.ts';

const followTimeoutMs = 400_000;

/** Changes the databases while one worker of Kafka Connect follows each in all of its modes. */
export async function record(kafka: Kafka, databases: readonly Database[], seed: number): Promise<Recording[]> {
  await connectorsPlugin();
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-connect-'));
  const sources: Source[] = [];
  let connect: Connect | undefined;
  const whileConnectRuns = <T>(question: () => Promise<T | undefined>): Promise<T> =>
    until(() => connect!.check().then(question), { timeoutMs: followTimeoutMs });
  try {
    for (const database of databases) sources.push(await database.launch(new Random(seed)));
    await Promise.all(sources.map((source) => source.fill()));

    const followers = databases.flatMap((database, i) =>
      database.modes.map((mode) => ({ database, source: sources[i]!, mode, prefix: freshTopicName(mode.name) })),
    );
    const topics = followers.flatMap(({ database, source, mode, prefix }) =>
      database.tables.map((table) => ({
        database,
        mode: mode.name,
        table,
        topic: `${prefix}.${source.namespace}.${table}`,
      })),
    );
    // Compaction must not remove a change before it is recorded.
    const config = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' };
    await Promise.all(topics.map(({ topic }) => createTopic(kafka, topic, { config })));
    const connectors = followers.map(({ source, mode, prefix }, index) => ({
      name: prefix,
      'topic.prefix': prefix,
      // MariaDB's connector also writes changes of schemas, to a topic that it creates.
      'topic.creation.default.partitions': '1',
      'topic.creation.default.replication.factor': '-1',
      ...source.connector(index, folder),
      ...mode.settings,
    }));
    connect = await Connect.withConnectors(kafka, folder, connectors, connectorsPlugin);

    // Once a connector has written a part of its snapshot, it gets later changes from the database's log.
    await withAdmin(kafka, async (admin) => {
      for (const { topic } of topics) {
        await whileConnectRuns(async () => (await admin.fetchTopicOffsets(topic))[0]!.high !== '0');
      }
    });
    await Promise.all(sources.map((source) => source.change()));

    const recordsOf = async (topic: string): Promise<RecordedTopic['records'] | undefined> => {
      const records = await rawRecords(kafka, topic);
      if (!records.at(-1)?.value?.includes(lastNote)) return undefined;
      return records.map(({ key, value }) => [String(key), value && String(value)]);
    };
    const read = await Promise.all(
      topics.map(async (each) => ({ ...each, records: await whileConnectRuns(() => recordsOf(each.topic)) })),
    );
    const recordingOf = async (database: Database, i: number): Promise<Recording> => {
      const answers: Record<string, Answers> = {};
      for (const table of database.tables) answers[table] = await sources[i]!.answers(table);
      const own = read.filter((each) => each.database === database).map(({ database: _, ...topic }) => topic);
      return { version: sources[i]!.version, seed, topics: own, answers };
    };
    return await Promise.all(databases.map(recordingOf));
  } finally {
    await connect?.stop();
    await Promise.all([...sources.map((source) => source.stop()), rm(folder, { recursive: true, force: true })]);
  }
}
