import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Kafka } from '../../kafka/kafka.ts';
import { rawRecords, withAdmin } from '../../kafka/topics.ts';
import { Random } from '../../protocol/mutations.ts';
import { until } from '../../until.ts';
import { Connect, debeziumPlugin } from '../connect.ts';
import { Postgres } from '../postgres.ts';
import { type Answer, answersOf } from './answers.ts';
import { type Change, firstRows, randomTransactions, recordCount, run, type Transaction } from './changes.ts';
import { type Question, randomLookUp, randomQuery } from './questions.ts';
import type { RecordedRecord, Recording } from './recorded-shop.ts';
import { type ByTable, byTable, createTopics, type Round, type Shop } from './shop.ts';
import { createTables, tableNames } from './tables.ts';

const followTimeoutMs = 400_000;

/** The end offset of each partition. */
type Ends = ByTable<readonly number[]>;

/** A PostgreSQL under random changes, which Debezium follows with its default settings. */
export class RealShop implements Shop {
  readonly kafka: Kafka;
  readonly topics: ByTable<string>;
  readonly liveQuestions: readonly Question[];
  readonly questions: readonly Question[];
  /** The changes that have taken effect, with the inserts before the snapshot. */
  readonly changes: Change[] = [];
  readonly #postgres: Postgres;
  readonly #folder: string;
  readonly #random: Random;
  readonly #rounds: Round[] = [];
  /** After the snapshot, and after each round. */
  readonly #ends: Ends[] = [];
  #connect: Connect | undefined;

  private constructor(kafka: Kafka, topics: ByTable<string>, postgres: Postgres, folder: string, seed: number) {
    this.kafka = kafka;
    this.topics = topics;
    this.#postgres = postgres;
    this.#folder = folder;
    const random = new Random(seed);
    this.#random = random;
    this.liveQuestions = Array.from({ length: 64 }, () => randomQuery(random));
    this.questions = Array.from({ length: 1_000 }, (_, i) => (i % 2 === 0 ? randomLookUp : randomQuery)(random));
  }

  static async start(kafka: Kafka, seed: number): Promise<RealShop> {
    await debeziumPlugin();
    const { prefix, topics } = await createTopics(kafka);
    const postgres = await Postgres.launch();
    const shop = new RealShop(kafka, topics, postgres, await mkdtemp(join(tmpdir(), 'bitacora-connect-')), seed);
    try {
      await shop.#fill(prefix);
      return shop;
    } catch (error) {
      await shop.stop();
      throw error;
    }
  }

  async *rounds(): AsyncIterable<Round> {
    yield await this.#round(randomTransactions(this.#random, tableNames, 600));
    // A live result must also follow if nothing changes but a table that it includes.
    for (const table of [...tableNames, ...tableNames]) {
      yield await this.#round(randomTransactions(this.#random, [table], 12));
    }
  }

  answers(): Promise<Answer[]> {
    return answersOf(this.#postgres, this.questions);
  }

  async recording(): Promise<Recording> {
    const read = await Promise.all(
      tableNames.map(async (table) =>
        (await rawRecords(this.kafka, this.topics[table])).map((record) => ({ table, ...record })),
      ),
    );
    const parts = this.#ends.map((): RecordedRecord[] => []);
    for (const { table, partition, offset, key, value } of read.flat().sort((a, b) => a.timestampMs - b.timestampMs)) {
      const part = this.#ends.findIndex((ends) => offset < ends[table][partition]!);
      parts[part]!.push([table, partition, String(key), value && String(value)]);
    }
    const rounds = this.#rounds.map((round, i) => ({ ...round, records: parts[i + 1]! }));
    const { liveQuestions, questions } = this;
    return { snapshot: parts[0]!, rounds, liveQuestions, questions, answers: await this.answers() };
  }

  async stop(): Promise<void> {
    await this.#connect?.stop();
    await Promise.all([this.#postgres.stop(), rm(this.#folder, { recursive: true, force: true })]);
  }

  async #fill(prefix: string): Promise<void> {
    const postgres = this.#postgres;
    await postgres.sql("ALTER SYSTEM SET wal_level = logical; ALTER SYSTEM SET timezone = 'UTC';");
    await postgres.restart();
    // Events of customers then have the whole row in `before`.
    await postgres.sql(`${createTables} ALTER TABLE customers REPLICA IDENTITY FULL;`);
    this.changes.push(...(await run(postgres, [firstRows(this.#random)])));
    const connector = {
      name: prefix,
      'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
      'plugin.name': 'pgoutput',
      'database.hostname': '127.0.0.1',
      'database.port': String(postgres.port),
      'database.user': 'postgres',
      'database.dbname': 'postgres',
      'topic.prefix': prefix,
    };
    this.#connect = await Connect.withConnectors(this.kafka, this.#folder, [connector]);
    await this.#followed();
  }

  async #round(transactions: readonly Transaction[]): Promise<Round> {
    this.changes.push(...(await run(this.#postgres, transactions)));
    const round = {
      recordCounts: await this.#followed(),
      liveAnswers: await answersOf(this.#postgres, this.liveQuestions),
    };
    this.#rounds.push(round);
    return round;
  }

  /** Waits until the topics have the records of all changes, and returns their numbers. */
  async #followed(): Promise<ByTable<number>> {
    const counts = byTable((table) => recordCount(this.changes, table));
    const ends = byTable((): number[] => []);
    await withAdmin(this.kafka, async (admin) => {
      for (const table of tableNames) {
        const hasAllRecords = async (): Promise<boolean> => {
          await this.#connect!.check();
          for (const { partition, high } of await admin.fetchTopicOffsets(this.topics[table])) {
            ends[table][partition] = Number(high);
          }
          return ends[table].reduce((sum, end) => sum + end) >= counts[table];
        };
        await until(hasAllRecords, { timeoutMs: followTimeoutMs });
      }
    });
    this.#ends.push(ends);
    return counts;
  }
}
