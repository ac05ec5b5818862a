import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Postgres } from '../debezium/postgres.ts';
import { type Kafka, orSkip, sharedKafka } from '../kafka/kafka.ts';
import { freePort } from '../kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../kafka/topics.ts';
import { InProcessNode } from '../nodes/in-process-node.ts';
import { createOrders, orderRecords } from './orders.ts';

/** A real PostgreSQL and a node with a SQL port. Both have the same table `orders`, and an empty table `loose`. */
export class BothServers {
  readonly topics = { orders: freshTopicName('orders'), loose: freshTopicName('loose') };
  kafka!: Kafka;
  real!: Postgres;
  node!: InProcessNode;
  /** The node's SQL port. */
  port!: number;
  #folder: string | undefined;

  /** Only the node gets `moreTables`. */
  async start(context: Mocha.Context, moreTables: object = {}): Promise<void> {
    const { topics } = this;
    const kafka = await sharedKafka(context);
    this.kafka = kafka;
    this.real = await orSkip(context, Postgres.launch());
    await this.real.sql(`${createOrders} create table loose (_key text constraint "loose~pkey" primary key, _version text, _timestamp timestamptz, _unfit json);
      alter database postgres set timezone = 'UTC'`);
    for (const topic of Object.values(topics)) {
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    }
    await produceRaw(kafka, topics.orders, orderRecords.slice(0, 250));
    await produceRaw(kafka, topics.orders, orderRecords.slice(250));
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-postgres-clients-'));
    this.#folder = folder;
    const orders = { topic: topics.orders, keyFormat: 'connect', valueFormat: 'debezium' };
    const CONFIG_FILE = join(folder, 'bitacora.json');
    await writeFile(CONFIG_FILE, JSON.stringify({ tables: { orders, loose: { topic: topics.loose }, ...moreTables } }));
    this.port = await freePort();
    const settings = { BITACORA_SQL_PORT: `${this.port}`, BITACORA_SQL_TIMEOUT_MS: '600000', READ_TIMEOUT_MS: '60000' };
    this.node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE,
      DATA_DIR: folder,
      ...settings,
    });
    await this.node.ready();
    // The start of the SQL process must not count against a client's limit of time.
    expect(await (await this.node.fetch('/rpc/sql', { method: 'POST', body: 'select 1' })).text()).to.include('[1]');
  }

  /** Checks that a client sees the same at both servers, and returns that. */
  readonly alike = async <T>(use: (port: number) => Promise<T>): Promise<T> => {
    const expected = await use(this.real.port);
    const seen = await use(this.port);
    // The first line that differs says more than a long difference does.
    if (Array.isArray(expected)) {
      for (const [i, line] of expected.entries()) expect((seen as T & unknown[])[i]).to.deep.equal(line);
    }
    expect(seen).to.deep.equal(expected);
    return expected;
  };

  async stop(): Promise<void> {
    await Promise.all([this.node?.end(), this.real?.stop()]);
    if (this.#folder !== undefined) await rm(this.#folder, { recursive: true });
  }
}
