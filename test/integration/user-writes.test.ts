import { renameSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

describe(`a table that end users write to, on ${kafkaName}`, () => {
  const topic = freshTopicName('carts');
  const tokens = linesOf({ root: ['admin'], ana: ['read:carts/ana:', 'write:carts/ana:'] });
  let file: AccessFile;
  let node: InProcessNode;

  function configure(sizeMax: string): void {
    writeFileSync(`${file.path}.new`, `${JSON.stringify({ tables: { carts: { topic, sizeMax } } })}\n`);
    renameSync(`${file.path}.new`, `${file.path}.json`);
  }

  before(async function () {
    const { brokerList } = await sharedKafka(this);
    file = new AccessFile({});
    file.write(tokens);
    configure('1MiB');
    const files = { CONFIG_FILE: `${file.path}.json`, ACCESS_FILE: file.path };
    node = await InProcessNode.start({ BROKER_LIST: brokerList, LOG_LEVEL: 'warn', ...files });
    node.token = tokenOf('root');
    await node.ready();
  });
  after(async () => {
    await node?.end();
    file?.remove();
  });

  const as = (name: string) => ({ headers: { Authorization: `Bearer ${tokenOf(name)}` } });
  const put = (key: string) =>
    fetch(`${node.url}/rpc?key=${key}`, { method: 'PUT', body: 'x'.repeat(600_000), ...as('ana') });
  const statusFor = async (name: string) =>
    ((await (await fetch(`${node.url}/tables`, as(name))).json()) as { tables: { sizeMax?: number }[] }).tables[0]!;

  it('stops at sizeMax, tells a prefix no sizes, and follows a change of the file without reading again', async () => {
    expect((await put('ana:1')).status).to.equal(200);
    const { code, detail } = (await (await put('ana:2')).json()) as { code: string; detail: string };
    expect(code).to.equal('memory_full');
    expect(detail)
      .to.include('sizeMax')
      .and.not.match(/\d|carts/);
    expect(await statusFor('root')).to.include({ sizeMax: 1_048_576, sizeBytes: 600_065 });
    expect(await statusFor('ana')).to.not.have.any.keys('sizeMax', 'sizeBytes');
    const table = node.openTables.first;
    configure('2MiB');
    await until(async () => (await statusFor('root')).sizeMax === 2_097_152);
    expect(node.openTables.first === table, 'the table stays open').to.equal(true);
    expect((await put('ana:2')).status).to.equal(200);
  });
});
