import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect } from 'chai';
import { hashType } from '../../../src/table/write/write-checks.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../../support/kafka/topics.ts';
import { failureOf, outputOf, runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

describe(`bitacora dump with ${kafkaName}`, function () {
  this.timeout(180_000);
  const [texts, documents, large, other] = ['texts', 'documents', 'large', 'other'].map(freshTopicName) as [
    string,
    string,
    string,
    string,
  ];
  const [strings, zipped] = [freshTopicName('strings'), freshTopicName('zipped')];
  let kafka: Kafka;
  let node: InProcessNode;

  before(async function () {
    kafka = await sharedKafka(this);
    const topics = [texts, documents, large, other, strings, zipped];
    for (const topic of topics) await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    const VALUE_FORMAT = `auto,${documents}:json,${strings}:string,${zipped}:gzip`;
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topics.join(), VALUE_FORMAT });
    await node.ready();
    for (const topic of topics) await node.until(async () => (await node.fetch(`/rpc/scan?table=${topic}`)).ok);
  });

  after(() => node?.end());

  function run(table: string, argv: readonly string[], input = ''): Promise<string> {
    return outputOf(kafka, [...argv, '--node', node.url, '--table', table], input);
  }

  async function write(table: string, writes: readonly object[]): Promise<void> {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ writes }) };
    expect(await (await node.fetch(`/rpc/batch?table=${table}`, init)).text()).not.to.include('"status"');
  }

  const tables: ReadonlyArray<readonly [string, string, readonly string[]]> = [
    ['text', texts, ['=1+1', '', '42', 'null', '"quoted"', '{"n":1.50}', '{ "spaced": 1 }', 'a\r\nb']],
    ['JSON', documents, ['"42"', '42', 'null', '"{\\"n\\":1}"', '{"n":9007199254740993,"in":{"a":[]}}']],
  ];
  for (const [name, table, values] of tables) {
    for (const format of ['csv', 'jsonl']) {
      it(`prints a table of ${name} as ${format}, from which load restores the same bytes`, async () => {
        const keys = values.map((_, i) => `00${i}`);
        await write(
          table,
          keys.map((key, i) => ({ key, value: values[i] })),
        );
        const dump = await run(table, ['dump', '--format', format]);
        await write(
          table,
          keys.map((key) => ({ key, delete: true })),
        );
        await run(table, ['load', '-'], dump);
        const headers = { accept: 'application/octet-stream' };
        const stored = keys.map(async (key) =>
          (await node.fetch(`/rpc?table=${table}&key=${key}`, { headers })).text(),
        );
        expect(await Promise.all(stored)).to.deep.equal(values);
      });
    }
  }

  for (const format of ['csv', 'jsonl']) {
    it(`prints with --where the ${format} of a table that has only the matches, with all spaces`, async () => {
      const matches = ['{"kind":"a","n":1.50}', ' { "kind": "a" }\n', '{"kind":"\\u0061","n":9007199254740993}'];
      const others = ['{"kind":"b","more":1}', 'kind=a'].map((value, i) => ({ key: `${i}b`, value }));
      const writes = matches.map((value, i) => ({ key: `${i}a`, value }));
      const removal = (some: typeof writes) => some.map(({ key }) => ({ key, delete: true }));
      await write(other, writes);
      const whole = await run(other, ['dump', '--format', format]);
      await write(other, others);
      const argv = ['dump', '--format', format, '--where', 'kind=a', '--node', node.url, '--table', other];
      const { stdout, stderr } = await runCli(kafka, argv);
      await write(other, removal([...writes, ...others]));
      expect(stdout.toString()).to.equal(whole).and.to.include('9007199254740993');
      expect(stderr).to.equal('Some values are not JSON. They match no query.\n');
    });
  }

  for (const format of ['csv', 'jsonl']) {
    it(`carries expiry and content type in ${format}, through a node and with --topic`, async () => {
      const expiresAt = Date.now() + 600_000;
      const rows = [
        { key: 'cart', value: '{"expiresAt":"1","_key:json":"2","_bitacora":"3"}', contentType: hashType },
        { key: 'code', value: '{"n":4711}', expiresAt, contentType: 'text/plain; a="b,c"' },
        { key: 'plain', value: '{"n":1}' },
      ];
      const removal = rows.map(({ key }) => ({ key, delete: true }));
      const stored = async () => {
        const response = await node.fetch(`/rpc/scan?table=${other}&consistency=linearizable`);
        const { entries } = (await response.json()) as { entries: Record<string, unknown>[] };
        return entries.map(({ partition: _, offset: _offset, timestamp: _timestamp, ...entry }) => entry);
      };
      await write(other, rows);
      const dump = await run(other, ['dump', '--format', format]);
      for (const target of [
        ['--node', node.url, '--table', other],
        ['--topic', other],
      ]) {
        await write(other, removal);
        await outputOf(kafka, ['load', '-', ...target], dump);
        expect(await stored()).to.deep.equal(rows);
        await outputOf(kafka, ['load', '-', '--ttl', '1h', ...target], dump);
        const expiries = (await stored()).map((entry) => Math.sign(Number(entry.expiresAt) - expiresAt));
        expect(expiries).to.deep.equal([1, 0, 1]);
      }
      await write(other, removal);
      const gzipped = ['load', '-', '--topic', freshTopicName('gzip'), '--value-format', 'gzip'];
      expect((await runCli(kafka, gzipped, dump)).stderr).to.match(/line \d: The value is a hash.*Nothing was written/);
      const later = await runCli(kafka, ['load', '-', '--topic', other], dump.replace(/(version"+:)1/, '$12'));
      expect(later.stderr).to.include('a dump of version 2');
    });
  }

  it('keeps the expiry and the content type of a value that is too large for a batch', async () => {
    const _bitacora = { version: 1, expiresAt: Date.now() + 600_000, contentType: 'text/csv' };
    await run(other, ['load', '-'], `${JSON.stringify({ key: 'big', value: '"'.repeat(600_000), _bitacora })}\n`);
    const entry = (await (await node.fetch(`/rpc?table=${other}&key=big`)).json()) as typeof _bitacora;
    await write(other, [{ key: 'big', delete: true }]);
    expect(entry.contentType).to.equal('text/csv');
    expect(entry.expiresAt).to.be.closeTo(_bitacora.expiresAt, 10_000);
  });

  it('does not read such a value by its content type', async () => {
    const value = JSON.stringify('"'.repeat(300_000));
    const _bitacora = { version: 1, contentType: 'application/json' };
    const line = `${JSON.stringify({ key: 'big', value, _bitacora })}\n`;
    await run(zipped, ['load', '-'], line);
    const refused = await runCli(kafka, ['load', '-', '--node', node.url, '--table', strings], line);
    const isWhole = async (table: string) => {
      const response = await node.fetch(`/rpc?table=${table}&key=big&consistency=linearizable`);
      return ((await response.json()) as { value: string }).value === value;
    };
    expect(await isWhole(zipped), 'the value in gzip').to.equal(true);
    expect(refused.stderr).to.match(/line 1: .*--topic/);
    await outputOf(kafka, ['load', '-', '--topic', strings, '--value-format', 'string'], line);
    expect(await isWhole(strings), 'the value as a string').to.equal(true);
  });

  it('leaves a member named like that of the expiry in the value, if the file is loaded with --key', async () => {
    await run(other, ['load', '-', '--key', 'id'], '{"id":"own","_bitacora":{"version":1,"expiresAt":1}}\n');
    const dump = await run(other, ['dump']);
    await write(other, [{ key: 'own', delete: true }]);
    expect(dump).to.equal('{"key":"own","value":{"id":"own","_bitacora":{"version":1,"expiresAt":1}}}\n');
  });

  it('refuses a match that it cannot carry, and a range of keys with a filter', async () => {
    const path = `/rpc?table=${other}&key=%ff`;
    await node.fetch(path, { method: 'PUT', body: '{"kind":"a"}' });
    const argv = ['dump', '--node', node.url, '--table', other, '--where'];
    const matched = await runCli(kafka, [...argv, 'kind=a']);
    const passed = await runCli(kafka, [...argv, 'kind=b']);
    await node.fetch(path, { method: 'DELETE' });
    expect(matched.stdout.toString() + passed.stdout.toString()).to.equal('');
    expect(matched.stderr).to.match(/the key .* is bytes/);
    expect(passed).to.include({ code: 0 });
    expect(passed.stderr).to.include('No entry matches');
    for (const range of ['from=a', 'to=a', 'order=key']) {
      expect(await (await node.fetch(`/rpc/scan?where={}&${range}`)).json()).to.include({ code: 'parameter_invalid' });
    }
  });

  it('refuses bytes that are not text', async () => {
    await write(other, [{ key: 'photo', value: '/w==', encoding: 'base64' }]);
    const failure = await failureOf(kafka, ['dump', '--node', node.url, '--table', other]);
    expect(failure).to.match(/the value of "photo" is bytes.*bitacora export/);
    await write(other, [{ key: 'photo', delete: true }]);
  });

  describe('of several pages', () => {
    const ids = Array.from({ length: 10_500 }, (_, i) => 10_000 + i);
    const csv = `id,name\n${ids.map((id) => `${id},n${id}\n`).join('')}`;

    before(() => run(large, ['load', '-', '--key', 'id'], csv));

    it('has the columns of the file that was loaded', async () => {
      const dump = await run(large, ['dump', '--format', 'csv']);
      expect(dump).to.equal(`_key,id,name\n${ids.map((id) => `${id},${id},n${id}\n`).join('')}`);
    });

    it('has all matches of --where', async () => {
      const dump = await run(large, ['dump', '--format', 'csv', '--where', 'id>10001', '--where', 'name~=N']);
      const lines = ids.slice(2).map((id) => `${id},${id},n${id}\n`);
      expect(dump).to.equal(`_key,id,name\n${lines.join('')}`);
    });

    it('fails if the later pages come from another topic', async () => {
      const proxy = createServer(async ({ url = '', headers }, response) => {
        const position = headers['bitacora-position'];
        const path = url.includes('after=') ? url.replace(/table=[^&]*/, `table=${other}`) : url;
        const answer = await node.fetch(path, { headers: position ? { 'bitacora-position': String(position) } : {} });
        response.writeHead(answer.status).end(await answer.text());
      }).listen(0, '127.0.0.1');
      await once(proxy, 'listening');
      try {
        const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
        const outcome = await outputOf(kafka, ['dump', '--node', url, '--table', large]).catch((error) => error);
        expect(String(outcome)).to.include('the table changed to another topic');
      } finally {
        proxy.close();
      }
    });
  });
});
