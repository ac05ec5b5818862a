import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { connect } from '../../src/client/client.ts';
import { LiveStream } from '../support/clients/live-stream.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

describe('the views of a node', function () {
  this.timeout(120_000);
  let folder: string;
  let node: InProcessNode | undefined;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-views-'));
  });
  afterEach(async () => {
    await node?.end();
    rmSync(folder, { recursive: true });
  });

  it('include nothing by relations that the file has changed, while these wait for a swap', async function () {
    const { brokerList } = await sharedKafka(this);
    const topic = freshTopicName('staff');
    const path = join(folder, 'bitacora.json');
    const configure = (own: object, fields: string[], views?: object): void => {
      const relations = { boss: { table: 'staff', key: 'boss', fields } };
      writeFileSync(
        `${path}.new`,
        JSON.stringify({ clusterName: topic, tables: { staff: { ...own, relations } }, views }),
      );
      renameSync(`${path}.new`, path);
    };
    const statusOf = async (more = '') => (await node!.fetch(`/rpc/query?table=people${more}`)).status;
    configure({ topic, createTopic: true }, ['name', 'pay']);
    node = await InProcessNode.start({ BROKER_LIST: brokerList, CONFIG_FILE: path, DATA_DIR: folder });
    await node.ready();
    const views = { people: { table: 'staff', fields: ['name'], relations: ['boss'] } };
    configure({ topic: `${topic}-missing` }, ['name'], views);
    await until(async () => (await statusOf()) === 200);
    expect(await statusOf('&include=boss')).to.equal(400);
    configure({ topic, createTopic: true }, ['name'], views);
    await until(async () => (await statusOf('&include=boss')) === 200);
  });

  it('follow the file and a swap, on change events', async function () {
    const kafka = await sharedKafka(this);
    const topics = [freshTopicName('staff'), freshTopicName('staff')];
    for (const [id, topic] of topics.entries()) {
      await createTopic(kafka, topic, { partitions: 1, config: { 'cleanup.policy': 'compact' } });
      const event = { before: null, after: { id, name: 'Ada', pay: 5 }, source: { connector: 'postgresql' }, op: 'c' };
      await produceRaw(kafka, topic, [{ key: 'k', value: JSON.stringify(event) }]);
    }
    const path = join(folder, 'bitacora.json');
    const clusterName = freshTopicName('cluster');
    const configure = (topic: string, fields?: string[]): void => {
      const views = fields && { people: { table: 'staff', fields } };
      const tables = { staff: { topic, valueFormat: 'debezium' } };
      writeFileSync(`${path}.new`, `${JSON.stringify({ clusterName, tables, views })}\n`);
      renameSync(`${path}.new`, path);
    };
    const shows = (text: string) =>
      node!.until(async () => (await (await node!.fetch('/rpc?table=people&key=k')).text()).includes(text));
    configure(topics[0]!, ['id', 'name']);
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, CONFIG_FILE: path, DATA_DIR: folder });
    await shows('"value":{"id":0,"name":"Ada"}');
    const stream = await LiveStream.open(Number(new URL(node.url).port), { all: { table: 'people' } });
    expect((await stream.until('all')).entries[0]!.value).to.deep.equal({ id: 0, name: 'Ada' });
    const client = await connect({ nodes: [`127.0.0.1:${node.avroPort}`], table: 'people' });
    try {
      const rows: unknown[] = [];
      for await (const { value } of client.query({ where: { name: 'Ada' } })) rows.push(value);
      for await (const group of client.groups({ by: ['name'], values: { n: { $count: {} } } })) rows.push(group);
      expect(rows).to.deep.equal([
        { id: 0, name: 'Ada' },
        { name: 'Ada', n: 1 },
      ]);
      expect(await client.count({ where: { id: 0 } })).to.equal(1);
      expect(await client.count({ where: { pay: 5 } }).catch(String)).to.include('has no field');
      expect(await client.get('k').catch(String)).to.include('is a view');
    } finally {
      await client.close();
    }
    configure(topics[1]!, ['id']);
    await shows('"value":{"id":1}');
    await until(() => stream.hasEnded);
    configure(topics[1]!);
    await shows('table_unknown');
  });
});
