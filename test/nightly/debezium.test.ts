import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { encodeBytes } from '../support/clients/http-client.ts';
import { Changes, createTables, keyColumns, selects, type TableName, tableNames } from '../support/debezium/changes.ts';
import { Connect, debeziumPlugin } from '../support/debezium/connect.ts';
import { Postgres } from '../support/debezium/postgres.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { codeBlocks, stepsOf } from '../support/judges/code-blocks.ts';
import { Reader } from '../support/judges/reader.ts';
import { kafkajsClient } from '../support/kafka/client.ts';
import { type Kafka, kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { type Registry, startRegistry } from '../support/registry/registry.ts';
import { eventually } from '../support/until.ts';

type Row = Record<string, unknown>;

const page = 'docs/DEBEZIUM.md';
const followTimeoutMs = 400_000;
const lookUpsAtOnce = 32;

describe(`PostgreSQL, Debezium and Kafka Connect, on ${kafkaName}`, function () {
  this.timeout(1_200_000);
  const [workerSettings, jsonSettings] = codeBlocks(page, 'properties', 'Start Debezium') as [string, string];
  const avroSettings = jsonSettings + codeBlocks(page, 'properties', 'With Avro')[0];
  const [enableReplication, createShop] = stepsOf(page, 'Prepare PostgreSQL');
  const nodes: NodeProcess[] = [];
  let kafka: Kafka;
  let registry: Registry;
  let postgres: Postgres;
  let reader: Reader;
  let connect: Connect | undefined;
  let prefix: string;

  before(async function () {
    kafka = await sharedKafka(this);
    await orSkip(this, debeziumPlugin());
    registry = await orSkip(this, startRegistry());
  });

  after(() => registry?.stop());

  beforeEach(async function () {
    postgres = await orSkip(this, Postgres.launch());
    prefix = freshTopicName('shop');
    reader = await Reader.start({
      'psql ': `${postgres.psql.join(' ')} `,
      'hostname=db': 'hostname=127.0.0.1',
      'port=5432': `port=${postgres.port}`,
      'kafka-1:9092': kafka.brokerList,
      'http://registry:8081': new URL(registry.url).origin,
      'prefix=shop': `prefix=${prefix}`,
      'shop.public': `${prefix}.public`,
    });
    reader.meanings['/opt/connect'] = reader.folder;
    await reader.do(enableReplication!);
    await postgres.restart();
  });

  afterEach(async () => {
    await Promise.all([connect?.stop(), ...nodes.splice(0).map((node) => node.kill())]);
    await Promise.all([reader?.close(), postgres?.stop()]);
  });

  const save = async (name: string, text: string) => writeFile(join(reader.folder, name), await reader.meant(text));

  /** Repeats a check until it passes, since changes take a while to arrive. Fails at once if a connector has failed. */
  const arrives = (check: () => Promise<unknown>, timeoutMs = 60_000): Promise<void> =>
    eventually(check, { timeoutMs, pause: () => sleep(100).then(() => connect!.check()) });

  async function startConnect(files: readonly string[], topics: readonly string[]): Promise<void> {
    await save('worker.properties', workerSettings);
    connect = await Connect.start(reader.folder, files);
    const admin = kafkajsClient(kafka).admin();
    await admin.connect();
    try {
      await arrives(async () => expect(await admin.listTopics()).to.include.members([...topics]), followTimeoutMs);
    } finally {
      await admin.disconnect();
    }
  }

  describe(page, () => {
    const lookUps = stepsOf(page, 'Look up rows');

    async function startDebezium(settings: string): Promise<void> {
      await reader.do(createShop!);
      await save('shop.properties', settings);
      const [script, ...files] = stepsOf(page, 'Start Debezium')[0]!.command.split(' ');
      expect(script).to.equal('connect-standalone.sh');
      await startConnect(
        files,
        ['customers', 'orders', 'lines'].map((table) => `${prefix}.public.${table}`),
      );
      await save('bitacora.yaml', codeBlocks(page, 'yaml', 'Start a node')[0]!);
    }

    async function follow(steps: typeof lookUps): Promise<void> {
      for (const { command, output } of steps) {
        // Responses name the topics.
        const step = { command, output: await reader.meant(output!) };
        await (command.startsWith('psql') ? reader.do(step) : arrives(() => reader.do(step)));
      }
    }

    async function row(id: number): Promise<Row | undefined> {
      const response = await fetch(`http://127.0.0.1:${await reader.port(8082)}/rpc?key=${id}`);
      return ((await response.json()) as { value?: Row }).value;
    }

    /** Runs the statements, and waits for the row to have these columns. */
    async function rowAfter(statements: string, id: number, columns: Row): Promise<Row> {
      await postgres.sql(statements);
      await arrives(async () => expect(await row(id)).to.deep.include(columns));
      return (await row(id))!;
    }

    async function checkLimits(): Promise<void> {
      // PostgreSQL would keep a text that compresses well inside the row.
      const hashes = Array.from({ length: 100 }, (_, i) => createHash('sha256').update(String(i)).digest('hex'));
      const status = hashes.join('');
      await rowAfter(`INSERT INTO orders VALUES (1, 1, '${status}', 1, '{"note":"${status}"}')`, 1, { status });
      const unavailable = '__debezium_unavailable_value';
      await rowAfter('UPDATE orders SET total = 2 WHERE id = 1', 1, {
        total: '2.00',
        status: unavailable,
        delivery: unavailable,
      });
      await postgres.sql('ALTER TABLE orders REPLICA IDENTITY FULL');
      await rowAfter('UPDATE orders SET total = 3 WHERE id = 1', 1, {
        total: '3.00',
        status,
        delivery: { note: status },
      });

      await postgres.sql("ALTER TABLE orders ADD COLUMN color text DEFAULT 'red'");
      await rowAfter('UPDATE orders SET total = 4 WHERE id = 1', 1, { total: '4.00', color: 'red' });
      // `newestSchema` fills in the new column of older rows.
      const unchanged = await row(42);
      expect(unchanged).to.have.keys('id', 'customer_id', 'status', 'total', 'delivery', 'color');
      expect(unchanged).to.include({ color: 'red' });

      await postgres.sql('ALTER TABLE orders ADD COLUMN lot integer DEFAULT length(md5(random()::text))');
      await rowAfter('UPDATE orders SET total = 4.5 WHERE id = 1', 1, { total: '4.50', lot: 32 });
      expect(await row(42)).to.include({ lot: 0 });
      await rowAfter('UPDATE orders SET id = id', 42, { lot: 32 });

      await rowAfter('TRUNCATE orders, lines; INSERT INTO orders (id, total) VALUES (1, 5)', 1, { total: '5.00' });
      expect(await row(42)).to.include({ status: 'open' });
    }

    const nullWithDefault = 'UPDATE orders SET total = 6, color = NULL WHERE id = 1';

    it('works with JSON, within the limits that it names', async () => {
      await startDebezium(jsonSettings);
      await reader.follow(stepsOf(page, 'Start a node'));
      await follow(lookUps);
      await checkLimits();
      expect(await rowAfter(nullWithDefault, 1, { total: '6.00' })).to.include({ color: null });
    });

    it('works with Avro, within the limits that it names', async () => {
      await startDebezium(avroSettings);
      await reader.follow(stepsOf(page, 'With Avro'));
      await follow(lookUps);
      await checkLimits();
      expect(await rowAfter(nullWithDefault, 1, { total: '6.00' })).to.include({ color: 'red' });
    });
  });

  describe(`after 100,000 random changes with TEST_SEED=${seed}`, () => {
    const formats = ['json', 'avro'] as const;
    const topicOf = (format: string, table: TableName) => `${prefix}-${format}.public.${table}`;
    const topics = () => formats.flatMap((format) => tableNames.map((table) => topicOf(format, table)));
    const keyOf = (table: TableName, row: Row) => JSON.stringify(row, [...keyColumns[table]]);

    /** A row that has not changed since the column was added lacks it, where SELECT has NULL. */
    function withoutEmptyNote(row: Row): Row {
      const { note, ...others } = row;
      return note === null ? others : row;
    }

    async function select(table: TableName): Promise<Row[]> {
      return (await postgres.sql(selects[table])).map((line) => withoutEmptyNote(JSON.parse(line)));
    }

    async function startNode(): Promise<NodeProcess> {
      const node = await NodeProcess.start({
        BROKER_LIST: kafka.brokerList,
        KAFKA_TOPIC: topics().join(),
        CREATE_TOPIC: 'false',
        KEY_FORMAT: 'connect',
        VALUE_FORMAT: 'debezium',
        SCHEMA_REGISTRY_URL: registry.url,
        DATA_DIR: join(reader.folder, `node-${nodes.length}`),
      });
      nodes.push(node);
      return node.ready();
    }

    async function checkScan(node: NodeProcess, topic: string, table: TableName, rows: readonly Row[]): Promise<void> {
      let next = '';
      let count = 0;
      for (;;) {
        const response = await node.fetch(`/rpc/scan?table=${topic}&order=key&limit=1000${next}`);
        const text = await response.text();
        expect(response.status, text).to.equal(200);
        const { entries, after, afterEncoding } = JSON.parse(text);
        for (const { key, value } of entries as { key: string; value: Row }[]) {
          expect(withoutEmptyNote(value), `row ${count} of ${topic}`).to.deep.equal(rows[count]);
          expect(key).to.equal(keyOf(table, value));
          count += 1;
        }
        if (after === undefined) break;
        next = `&after=${encodeBytes(Buffer.from(after, afterEncoding))}`;
      }
      expect(count, `rows of ${topic}`).to.equal(rows.length);
    }

    /** Looks up each key that has ever had a row. A key of one column is asked for by its number. */
    async function checkLookUps(node: NodeProcess, topic: string, rows: ReadonlyMap<string, Row>, keys: string[]) {
      const ask = async (): Promise<void> => {
        for (let key = keys.pop(); key !== undefined; key = keys.pop()) {
          const query = new URLSearchParams({ table: topic, key: String(JSON.parse(key).id ?? key) });
          const response = await node.fetch(`/rpc?${query}`);
          const { value } = (await response.json()) as { value?: Row };
          expect([response.status, value && withoutEmptyNote(value)], `${key} of ${topic}`).to.deep.equal([
            rows.has(key) ? 200 : 404,
            rows.get(key),
          ]);
        }
      };
      await Promise.all(Array.from({ length: lookUpsAtOnce }, ask));
    }

    it('nodes have the rows of SELECT, with the default converter and with Avro', async () => {
      const changes = new Changes(seed);
      const change = async (count: number): Promise<void> => {
        const transaction = () => `BEGIN;\n${Array.from({ length: 50 }, () => changes.next()).join('\n')}\nCOMMIT;`;
        const results = await postgres.sql(Array.from({ length: count / 50 }, transaction).join('\n'));
        expect(results.filter((line) => /^(INSERT 0|UPDATE|DELETE) 1$/.test(line))).to.have.length(count);
      };
      const followed = async (node: NodeProcess): Promise<void> => {
        for (const table of tableNames) {
          const rows = await select(table);
          for (const format of formats) {
            await arrives(() => checkScan(node, topicOf(format, table), table, rows), followTimeoutMs);
          }
        }
      };

      // These rows reach the topics by Debezium's snapshot.
      await postgres.sql(`${createTables} CREATE PUBLICATION dbz_publication FOR ALL TABLES;`);
      await change(2_000);
      // A connector that names a converter gets its default settings, and none of the worker's.
      const settings = {
        json: `${jsonSettings}value.converter=org.apache.kafka.connect.json.JsonConverter\n`,
        avro: avroSettings,
      };
      for (const format of formats) {
        const own = [`name=${format}`, `slot.name=${format}`, `topic.prefix=shop-${format}`];
        const both = [
          'database.user=postgres',
          'table.include.list=public.items,public.stock',
          'topic.creation.default.partitions=3',
        ];
        await save(`${format}.properties`, settings[format] + [...own, ...both].join('\n'));
      }
      await startConnect(['worker.properties', 'json.properties', 'avro.properties'], topics());
      const follower = await startNode();
      await followed(follower);

      await change(80_000);
      await postgres.sql(changes.addColumn());
      await change(10_000);
      // The widened key may be in another partition, where only a later timestamp makes it the later record.
      await followed(follower);
      await postgres.sql(changes.widenKeys());
      await change(10_000);
      await followed(follower);

      const latecomer = await startNode();
      for (const table of tableNames) {
        const rows = await select(table);
        const byKey = new Map(rows.map((row) => [keyOf(table, row), row]));
        expect(rows.length, `rows of ${table}`).to.be.within(1_000, changes.used[table].size - 500);
        for (const format of formats) {
          const topic = topicOf(format, table);
          await checkScan(latecomer, topic, table, rows);
          for (const node of nodes) await checkLookUps(node, topic, byKey, [...changes.used[table]]);
        }
      }
    });
  });
});
