import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { isShortForm } from '../support/generators/counts.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { type Build, current, released } from '../support/nodes/release.ts';

// The release itself takes these tests too, which shows that they ask for no more than it did.
for (const commit of isShortForm ? [undefined] : ['825b14c0', undefined]) {
  describe(`what 825b14c0 accepted and 0.2.0 refused, with ${commit ?? 'this version'}`, function () {
    this.timeout(120_000);
    let build: Build;
    let kafka: Kafka;
    let folder: string;
    let topic: string;

    before(async function () {
      kafka = await sharedKafka(this);
      build = commit === undefined ? current : await released(this, commit);
      folder = await mkdtemp(join(tmpdir(), 'bitacora-upgrade-'));
    });
    beforeEach(() => {
      topic = freshTopicName('accepted');
    });
    after(() => rm(folder, { recursive: true }));

    async function fileWith(name: string, text: string): Promise<string> {
      await writeFile(join(folder, name), text);
      return join(folder, name);
    }

    async function fill(records: Record<string, string>): Promise<void> {
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(
        kafka,
        topic,
        Object.entries(records).map(([key, value]) => ({ key, value })),
      );
    }

    const expectValid = async (environment: Record<string, string>) =>
      expect(await build.command(['config', 'check'], environment)).to.include('The options are valid');

    it("other programs' variables", () =>
      expectValid({ ROWS: '50', KEEP: '7', SINCE: '24h', KEEP_FIELDS: 'a', KAFKA_REQUEST_BYTES_MAX: 'none' }));

    it('sizes in client.properties that only other clients can read', async () => {
      const text = [
        'bootstrap.servers=kafka:9092',
        'config.providers=env',
        'max.request.size=$' + '{env:SIZE}',
        'message.max.bytes=0x100000',
        '',
      ];
      await expectValid({ KAFKA_CONFIG_FILE: await fileWith('client.properties', text.join('\n')) });
    });

    it('many tables that share a large anchor', async () => {
      const first = `  t: &shared\n    readOnly: true\n    # ${'x'.repeat(100_000)}\n    valueFormat: json\n`;
      const others = Array.from({ length: 50 }, (_, i) => `  t${i}: *shared\n`);
      await expectValid({ CONFIG_FILE: await fileWith('shared.yaml', `tables:\n${first}${others.join('')}`) });
    });

    it("any finite time to live in the library's put", async () => {
      await fill({ a: 'old', b: 'old' });
      const { openTable, string } = await build.library();
      const table = await openTable({ brokers: [kafka.brokerList], topic, value: string });
      try {
        for (const [key, ttlMs] of Object.entries({ a: 0, b: -5.5, c: 1e13 })) await table.put(key, 'new', { ttlMs });
        expect(['a', 'b', 'c'].map((key) => table.get(key)?.value)).to.deep.equal([undefined, undefined, 'new']);
      } finally {
        await table.close();
      }
    });

    it('load --topic --sync of text keys that would be one key as JSON', async () => {
      await fill({ '1.0': '{}' });
      const path = await fileWith('rows.csv', 'version,n\n1,7\n');
      const argv = ['load', path, '--key', 'version', '--topic', topic, '--sync'];
      expect(await build.command(argv, { BROKER_LIST: kafka.brokerList })).to.include('deleted 1 key');
      const last = new Map((await rawRecords(kafka, topic)).map(({ key, value }) => [String(key), value !== null]));
      expect(Object.fromEntries(last)).to.deep.equal({ '1.0': false, 1: true });
    });

    it("writes to a table with a schema that Connect's converter has never read", async () => {
      const fields = [{ field: 'n', type: 'integer' }];
      await fill({ row: JSON.stringify({ schema: { type: 'struct', fields }, payload: { n: 1 } }) });
      const node = await build.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, VALUE_FORMAT: 'connect' });
      try {
        await node.ready();
        const headers = { 'content-type': 'application/merge-patch+json' };
        const response = await node.fetch('/rpc?key=row', { method: 'PATCH', headers, body: '{"n":2}' });
        expect(response.status, await response.text()).to.equal(200);
        expect((await node.fetch('/rpc?key=other', { method: 'PUT', body: '{"n":3}' })).status).to.equal(200);
        expect(await (await node.fetch('/rpc?key=row')).json()).to.have.nested.property('value.n', 2);
      } finally {
        await node.end();
      }
    });
  });
}
