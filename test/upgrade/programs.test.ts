import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import avsc from 'avsc';
import { expect } from 'chai';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { type Build, current, released, releases } from '../support/nodes/release.ts';
import type { RunningNode } from '../support/nodes/running-node.ts';
import { until } from '../support/until.ts';

describe(`with a new node, release ${releases.at(-1)} has a working`, function () {
  this.timeout(120_000);
  let old: Build;
  let kafka: Kafka;
  let topic: string;
  let node: RunningNode;

  before(async function () {
    kafka = await sharedKafka(this);
    old = await released(this);
  });

  beforeEach(async () => {
    topic = freshTopicName('upgrade');
    node = await current.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, KAFKA_PARTITIONS: '3' });
    await node.ready();
  });

  afterEach(() => node?.end());

  it('TypeScript client', async () => {
    const db = await (await old.client()).connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
    try {
      const version = await db.put('city', 'Sevilla', { contentType: 'text/plain', ttlMs: 60_000, onlyIf: 'absent' });
      const refusal = await db.put('city', 'Lugo', { onlyIf: 'absent' }).catch((error) => error);
      expect(refusal).to.include({ code: 'condition_failed', status: 412 });
      await db.expire('city', 120_000, { onlyIf: version });
      const entry = await db.get('city', { consistency: 'linearizable' });
      expect(entry).to.include({ contentType: 'text/plain' });
      await db.putMany([{ key: 'river', value: '{"km":1007}' }], { atomic: true });
      const outcomes = await db.getMany(['city', 'river']);
      const values = outcomes.map((outcome) => outcome.status === 'fulfilled' && String(outcome.value?.value));
      expect(values).to.deep.equal(['Sevilla', '{"km":1007}']);
      await db.delete('city', { onlyIf: entry! });
      const seen = [];
      for await (const { key } of db.scan()) seen.push(String(key));
      for await (const { type } of db.watch()) if (seen.push(type) === 3) break;
      for await (const { key } of db.query({ where: { km: { $gt: 1_000 } } })) seen.push(String(key));
      for await (const { km } of db.groups({ by: ['km'] })) seen.push(km);
      expect(seen).to.deep.equal(['river', 'put', 'synced', 'river', 1007]);
    } finally {
      await db.close();
    }
  });

  it('web client', async () => {
    const movies = (await old.webClient()).connect({ url: node.url }).table<{ year: number; likes: number }>(topic);
    for (const key of ['a', 'b']) await movies.put(key, { year: 1989, likes: 1 }, { onlyIf: 'absent' });
    const entry = (await movies.get('a'))!;
    await movies.patch('a', { likes: 2 }, { onlyIf: entry });
    const refusal = await movies.patch('a', { likes: 3 }, { onlyIf: entry }).catch((error) => error);
    expect(refusal).to.include({ code: 'condition_failed' });
    const { groups } = await movies.query({ group: { by: ['year'], values: { likes: { $sum: 'likes' } } } });
    expect(groups).to.deep.equal([{ year: 1989, likes: 3 }]);
    const first = await movies.query({ sort: ['likes'], limit: 1 });
    const second = await movies.query({ sort: ['likes'], limit: 1, after: first.after! });
    expect([...first.entries, ...second.entries].map(({ key }) => key)).to.deep.equal(['b', 'a']);

    let shown = '';
    const stop = movies.live(
      { sort: ['likes'] },
      ({ entries }) => {
        shown = entries.map(({ key }) => key).join();
      },
      (error) => {
        shown = String(error);
      },
    );
    try {
      await until(() => shown === 'b,a', { what: () => `both rows, and not ${shown}` });
      await movies.delete('b');
      await until(() => shown === 'a', { what: () => `one row, and not ${shown}` });
    } finally {
      stop();
    }
  });

  it("Avro protocol, for avsc's client", async () => {
    const protocol = JSON.parse(await readFile(join(old.folder, 'schemas/database.avpr'), 'utf8'));
    const client = avsc.Service.forProtocol(protocol).createClient({ buffering: true });
    const socket = connect(node.avroPort, '127.0.0.1');
    try {
      await once(socket, 'connect');
      client.createChannel(socket);
      const call = promisify<string, object, object, unknown>(client.emitMessage.bind(client));
      const [key, value] = [Buffer.from('city'), Buffer.from('Sevilla')];
      await call('put', { key, value }, {});
      expect(await call('get', { key, consistency: 'LINEARIZABLE' }, {})).to.deep.nested.include({
        'found.value': value,
      });
      await call('remove', { key }, {});
      expect(await call('get', { key }, {})).to.include({ found: null });
    } finally {
      socket.destroy();
    }
  });

  it('command line', async () => {
    const environment = { BITACORA_URL: node.url, BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic };
    const run = (...argv: string[]) => old.command(argv, environment);
    await run('set', 'city', 'Sevilla', '--if-absent', '--ttl', '60s');
    await run('set', 'river', '{"km":1007}');
    expect(await run('get', 'city')).to.equal('Sevilla');
    await run('delete', 'city');
    expect(await run('scan')).to.equal('river\n');
    expect(await run('query', '--where', 'km>1000', '--count')).to.equal('1\n');
    const report = (command: string) => run(command, `127.0.0.1:${node.port}`).catch(({ stdout }) => stdout);
    expect(await report('status')).to.match(new RegExp(`${node.port} +(ready|serving)`));
    // It may complain about the one broker, and about nodes of other tests.
    const findings = await report('doctor');
    expect(findings).to.contain(topic).and.not.to.contain(String(node.port));
  });

  it('library', async () => {
    const { openTable, string } = await old.library();
    const table = await openTable({ brokers: [kafka.brokerList], topic, value: string });
    try {
      await table.put('a', 'library');
      const response = await node.fetch('/rpc?key=a&consistency=linearizable');
      const headers = { 'if-match': response.headers.get('etag')! };
      expect((await node.fetch('/rpc?key=a&value=node', { method: 'PUT', headers })).status).to.equal(200);
      await node.until(async () => table.get('a')?.value === 'node');
    } finally {
      await table.close();
    }
  });
});
