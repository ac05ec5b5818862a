import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { ask } from '../../support/clients/http-client.ts';
import { type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, produceRaw } from '../../support/kafka/topics.ts';
import { failureOf, outputOf } from '../../support/nodes/cli-process.ts';
import { Explored } from '../../support/nodes/explored.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { sample, sampleSchemas } from '../../support/samples/encoded-samples.ts';

describe('a topic with Protobuf whose schemas are in a folder', function () {
  this.timeout(60_000);
  const formats = { keyFormat: 'protobuf/shop.OrderKey', valueFormat: 'protobuf/shop.Order' };
  const ends: (() => unknown)[] = [];
  let kafka: OwnKafka;
  let folder: string;

  before(async function () {
    kafka = await ownKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-schemas-'));
    await cp(sampleSchemas, join(folder, 'schemas'), { recursive: true });
    await createTopic(kafka, 'orders', { config: { 'cleanup.policy': 'compact' } });
    await produceRaw(kafka, 'orders', [
      { key: sample(formats.keyFormat, 'key'), value: sample(formats.valueFormat, 'order') },
    ]);
  });
  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
  });
  after(async () => {
    await kafka?.stop();
    await rm(folder, { recursive: true });
  });

  it('opens in explore with no setting but the folder', async () => {
    const explored = await Explored.start([kafka.brokerList, '--port', '0', '--schema-path', sampleSchemas]);
    ends.push(() => explored.process.child.kill('SIGKILL'));
    const opening = (await explored.open('orders')).json();
    expect(opening.settings).to.include(formats);
    expect(opening).to.nested.include({ 'preview[0].value.shipTo': 'Málaga 🌊', 'formats.values[0]': 'auto' });
    await explored.read('orders', { rows: 'records' });
    const query = { where: { 'total.cents': { $lt: 0 }, '$record.key.id': 42, '$record.type': 'shop.Order' } };
    expect((await explored.ask('POST', '/rpc/query?table=orders', query)).text).to.include('Málaga');
    const refused = await explored.open('orders', { valueFormat: 'protobuf/Order' });
    expect([refused.status, refused.text.includes('protobuf/shop.Order')]).to.deep.equal([400, true]);
  });

  it('is served by the suggested file, takes a load, and gets new indexes with a new schema', async () => {
    const schemas = ['--schema-path', join(folder, 'schemas')];
    const file = join(folder, 'bitacora.yaml');
    await writeFile(
      file,
      `${await outputOf(kafka, ['config', 'suggest', 'orders', ...schemas])}    indexes: [total.currency]\n`,
    );
    await writeFile(join(folder, 'rows.csv'), 'id,shipTo\n7,Vigo\n');
    const load = [
      'load',
      join(folder, 'rows.csv'),
      '--topic',
      'orders',
      '--key',
      'id',
      '--key-format',
      formats.keyFormat,
    ];
    expect(await failureOf(kafka, [...load, '--value-format', formats.valueFormat])).to.include('--schema-path');
    await outputOf(kafka, [...load, '--value-format', formats.valueFormat, ...schemas]);

    const inEuros = async (): Promise<unknown> => {
      const node = await InProcessNode.start({
        BROKER_LIST: kafka.brokerList,
        CONFIG_FILE: file,
        DATA_DIR: folder,
        API_PORT: port,
        SNAPSHOT_INTERVAL_MS: '60000',
      });
      ends.push(() => node.stop());
      await node.ready();
      expect((await ask(node, 'GET', '/rpc?key=7')).json().value).to.deep.equal({ id: '7', shipTo: 'Vigo' });
      const body = JSON.stringify({ where: { 'total.currency': 'RVVS' }, count: true });
      const { count } = (await ask(node, 'POST', '/rpc/query', { body })).json();
      await node.stop();
      return count;
    };
    const port = String(await freePort());
    expect(await inEuros()).to.equal(0);
    // As bytes, "EUR" is shown in base64.
    const money = join(folder, 'schemas/common/money.proto');
    await writeFile(money, (await readFile(money, 'utf8')).replace('string', 'bytes'));
    expect(await inEuros()).to.equal(1);
  });
});
