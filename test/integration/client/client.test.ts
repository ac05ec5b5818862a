import { expect } from 'chai';
import { Client, connect, DatabaseError } from '../../../src/client/client.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, deleteTopic, freshTopicName, openTransaction, rawRecords } from '../../support/kafka/topics.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';
import type { NodeKind, RunningNode } from '../../support/nodes/running-node.ts';
import { idle, until } from '../../support/until.ts';

const compacted = { config: { 'cleanup.policy': 'compact' } };
/** Longer than any test. */
const timeoutMs = 120_000;

describe(`the client of nodes on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let topic: string;
  const nodes: RunningNode[] = [];
  const clients: Client[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });

  beforeEach(async () => {
    topic = freshTopicName('client');
    await createTopic(kafka, topic, { partitions: 3, ...compacted });
  });

  afterEach(async () => {
    const closing = clients.splice(0).map((client) => client.close());
    await Promise.all(nodes.splice(0).map((node) => node.end()));
    await Promise.all(closing);
  });

  async function startAs<N extends RunningNode>(kind: NodeKind<N>, environment: Record<string, string>): Promise<N> {
    const node = await kind.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ...environment });
    nodes.push(node);
    return node.ready();
  }
  const start = (environment = {}) => startAs(InProcessNode, environment);
  const startProcess = (environment = {}) => startAs(NodeProcess, environment);

  async function clientOf(...to: readonly RunningNode[]): Promise<Client> {
    const client = await connect({ nodes: to.map(({ avroPort }) => `127.0.0.1:${avroPort}`), timeoutMs });
    clients.push(client);
    return client;
  }

  const text = (entry: { value: Buffer } | undefined) => entry?.value.toString();
  const names = (count: number) => Array.from({ length: count }, (_, i) => `k${i}`);

  it('puts, gets and deletes, with versions, expiry and content types', async () => {
    const client = await clientOf(await start());
    const bytes = Buffer.from([0xff, 0x00, 0xfe]);
    const written = await client.put(bytes, bytes, { ttlMs: 3_600_000, contentType: 'image/x' });
    expect(written).to.include({ offset: 0, applied: true });
    const entry = (await client.get(bytes))!;
    expect(entry).to.include({ partition: written.partition, offset: 0, timestampMs: written.timestampMs });
    expect(entry).to.include({ contentType: 'image/x', source: 'log' });
    expect(entry.value.equals(bytes)).to.equal(true);
    expect(entry.expiresAtMs! - written.timestampMs).to.be.within(3_599_000, 3_601_000);

    await client.put('empty', '');
    expect(text(await client.get('empty', { consistency: 'linearizable' }))).to.equal('');
    await client.delete(bytes);
    expect(await client.get(bytes)).to.equal(undefined);

    const writes = await client.putMany([
      { key: 'a', value: '1' },
      { key: '', value: '2' },
      { key: 'empty', value: null },
    ]);
    expect(writes.map(({ status }) => status)).to.deep.equal(['fulfilled', 'rejected', 'fulfilled']);
    const [a, nothing, gone] = await client.getMany(['a', '', 'empty']);
    expect(a!.status === 'fulfilled' && text(a!.value)).to.equal('1');
    expect((nothing as PromiseRejectedResult).reason)
      .to.be.instanceOf(DatabaseError)
      .and.include({ code: 'key_empty' });
    expect(gone).to.deep.equal({ status: 'fulfilled', value: undefined });
  });

  it('writes on a condition, all or nothing, and changes when a value expires', async () => {
    const client = await clientOf(await start({ PARTITIONER: 'murmur2-tag' }));
    const first = await client.put('{cart}items', '1', { onlyIf: 'absent' });
    const refusal = await client.put('{cart}items', '2', { onlyIf: 'absent' }).catch((error: DatabaseError) => error);
    const { partition, offset } = first;
    expect(refusal).to.deep.include({ code: 'condition_failed', status: 412, current: { partition, offset } });

    const entry = (await client.get('{cart}items'))!;
    const cart = (items: string) => [
      { key: '{cart}items', value: items, onlyIf: entry },
      { key: '{cart}total', value: '10', onlyIf: 'absent' as const },
    ];
    const written = await client.putMany(cart('2'), { atomic: true });
    expect(written.map(({ status }) => status)).to.deep.equal(['fulfilled', 'fulfilled']);
    const failure = await client.putMany(cart('3'), { atomic: true }).catch((error: DatabaseError) => error);
    expect(failure).to.include({ code: 'condition_failed' });
    expect(text(await client.get('{cart}items'))).to.equal('2');

    await client.expire('{cart}total', 3_600_000);
    expect((await client.get('{cart}total'))!.expiresAtMs).to.be.greaterThan(Date.now());
    await client.expire('{cart}total', undefined);
    expect(await client.get('{cart}total')).to.include({ expiresAtMs: undefined });
    await client.delete('{cart}total', { onlyIf: 'present' });
    expect(await client.get('{cart}total')).to.equal(undefined);
  });

  it('rejects with the node’s errors, and continues', async () => {
    const client = await clientOf(await start({ VALUE_BYTES_MAX: '1000' }));
    const refused: [Promise<unknown>, string, number][] = [
      [client.get(''), 'key_empty', 400],
      [client.get(Buffer.alloc(65_537, 'k')), 'key_too_long', 400],
      [client.put('k', Buffer.alloc(1_001)), 'value_too_large', 413],
      [client.put('k', 'v', { ttlMs: 0 }), 'parameter_invalid', 400],
      [client.put('k', 'v', { contentType: 'naïve' }), 'parameter_invalid', 400],
      [client.getMany(names(5_001)), 'parameter_invalid', 400],
    ];
    await Promise.allSettled(refused.map(([call]) => call));
    for (const [call, code, status] of refused) expect(await fault(call)).to.include({ code, status });
    // Larger than any message may be: the node closes the connection, and the client reconnects.
    expect(await fault(client.put('k', Buffer.alloc(32 * 1024 * 1024)))).to.include({
      code: 'value_too_large',
      status: 413,
    });
    await client.put('k', Buffer.alloc(1_000));
    expect((await client.get('k'))!.value.length).to.equal(1_000);
  });

  it('has 10,000 calls in progress at once', async () => {
    const client = await clientOf(await start());
    const writes = await Promise.all(names(10_000).map((key) => client.put(key, `of ${key}`)));
    expect(new Set(writes.map(({ partition, offset }) => `${partition}:${offset}`)).size).to.equal(10_000);
    const entries = await Promise.all(names(10_000).map((key) => client.get(key)));
    expect(entries.map(text)).to.deep.equal(names(10_000).map((key) => `of ${key}`));
    const many = await client.getMany(names(5_000));
    expect(many.map((each) => each.status === 'fulfilled' && text(each.value))).to.deep.equal(
      names(5_000).map((key) => `of ${key}`),
    );
  });

  it('writes a key in the order of the calls, without awaiting them', async () => {
    const client = await clientOf(await start());
    const writes = await Promise.all(Array.from({ length: 500 }, (_, i) => client.put('k', String(i))));
    const offsets = writes.map(({ offset }) => offset);
    expect(offsets).to.deep.equal([...offsets].sort((a, b) => a - b));
    expect(text(await client.get('k'))).to.equal('499');
  });

  it('reads its own writes at a node that was behind', async () => {
    const [first, second] = await Promise.all([startProcess(), startProcess()]);
    const client = await clientOf(first, second);
    second.pause();
    for (const wait of ['logged', 'applied'] as const) {
      await Promise.all(names(100).map((key) => client.put(`${wait} ${key}`, `of ${key}`, { wait })));
    }
    await client.delete('logged k7', { wait: 'logged' });
    await first.kill();
    // Sent while the node hangs: when it wakes up, it must not return what it had before.
    const reads = Promise.all(
      ['logged', 'applied'].flatMap((wait) => names(100).map((key) => client.get(`${wait} ${key}`))),
    );
    second.resume();
    const values = (await reads).map(text);
    expect(values[7]).to.equal(undefined);
    expect(values.filter((_, index) => index !== 7)).to.deep.equal(
      [...names(100), ...names(100)].map((key) => `of ${key}`).filter((_, index) => index !== 7),
    );
  });

  /** Each writer writes new values to its key and reads them back, until `fault` is over. */
  async function load(client: Client, fault: () => Promise<unknown>) {
    const writers = names(16).map((key) => ({ key, acknowledged: [] as string[] }));
    const errors: unknown[] = [];
    /** Writes that a node refused. Refused reads count as refusals too. */
    const refused: string[] = [];
    let refusals = 0;
    let isOver = false;
    const running = writers.map(async ({ key, acknowledged }) => {
      for (let i = 0; !isOver || acknowledged.length === 0; i += 1) {
        const value = `${key} ${i}`;
        try {
          await client.put(key, value);
          acknowledged.push(value);
          const seen = text(await client.get(key));
          if (seen !== value) errors.push(new Error(`wrote ${value} and read ${seen}`));
        } catch (error) {
          if (error instanceof DatabaseError && error.code === 'write_outcome_unknown') continue;
          if (error instanceof DatabaseError && error.status === 503) {
            refusals += 1;
            if (!acknowledged.includes(value)) refused.push(value);
          } else errors.push(error);
        }
      }
    });
    await until(() => writers.every(({ acknowledged }) => acknowledged.length >= 3));
    await fault();
    const after = writers.map(({ acknowledged }) => acknowledged.length);
    await until(() => writers.every(({ acknowledged }, i) => acknowledged.length >= after[i]! + 3));
    isOver = true;
    await Promise.all(running);
    const inLog = (await rawRecords(kafka, topic)).map(({ value }) => value!.toString());
    return { writers, errors, refused, refusals, inLog };
  }

  function expectSound({ writers, errors, refused, inLog }: Awaited<ReturnType<typeof load>>): void {
    expect(errors).to.deep.equal([]);
    expect(inLog.length, 'each write is in the log at most once').to.equal(new Set(inLog).size);
    const logged = new Set(inLog);
    expect(
      refused.filter((value) => logged.has(value)),
      'refused and in the log',
    ).to.deep.equal([]);
    for (const { acknowledged } of writers) {
      expect(
        acknowledged.filter((value) => !logged.has(value)),
        'acknowledged and not in the log',
      ).to.deep.equal([]);
    }
  }

  it('goes on to another node when one is killed: no read fails, no write is lost or duplicated', async () => {
    const [first, second] = await Promise.all([startProcess(), start()]);
    const client = await clientOf(first, second);
    const outcome = await load(client, () => first.kill());
    expectSound(outcome);
    expect(outcome.refusals).to.equal(0);
  });

  it('reports the outcome of a write as unknown when its node was killed, and goes on to another node', async () => {
    const [first, second] = await Promise.all([startProcess(), start()]);
    const client = await clientOf(first, second);
    await client.put('k', '1');
    first.pause();
    const caught = fault(client.put('k', '2'));
    await new Promise(setImmediate);
    await first.kill();
    expect(await caught).to.include({ code: 'write_outcome_unknown', status: 504 });
    await client.put('k', '3');
    expect(text(await client.get('k'))).to.equal('3');
  });

  it('goes on to another node when one shuts down', async () => {
    const [first, second] = await Promise.all([startProcess(), start()]);
    const client = await clientOf(first, second);
    const outcome = await load(client, async () => expect(await first.stop()).to.equal(0));
    expectSound(outcome);
    expect(outcome.refusals).to.equal(0);
  });

  it('continues when the only node has restarted', async () => {
    const first = await startProcess();
    const client = await clientOf(first);
    const again = { API_PORT: String(first.port), AVRO_PORT: String(first.avroPort) };
    const outcome = await load(client, async () => {
      await first.stop();
      await start(again);
    });
    // The node answers 503 until it has read the topic, and there is no other node.
    expectSound(outcome);
  });

  it('goes on with a watch when its node is killed: no change of a key is lost, repeated or out of order', async () => {
    const [first, second] = await Promise.all([startProcess(), start()]);
    for (const node of [first, second]) await node.until(async () => (await node.fetch('/rpc/scan')).ok);
    const watcher = await clientOf(first, second);
    const writer = await clientOf(second);
    const keys = names(8);
    const seen = new Map(keys.map((key) => [key, [] as string[]]));
    // A watcher that was away gets the latest value only, so each key is written when its last value has been seen.
    const write = (key: string, i: number) => (i <= 50 ? writer.put(key, `${i}`) : writer.delete(key));
    await Promise.all(keys.map((key) => write(key, 0)));
    let isKilled = false;
    let open = keys.length;
    for await (const change of watcher.watch({ prefix: 'k' })) {
      if (change.type === 'synced') continue;
      if (change.type === 'reset') throw new Error('the watch has started over');
      const values = seen.get(change.key.toString())!;
      values.push(change.type === 'put' ? change.value.toString() : change.reason);
      if (change.type === 'put') void write(change.key.toString(), Number(change.value) + 1);
      else open -= 1;
      if (open === 0) break;
      if (values.length < 25 || isKilled) continue;
      isKilled = true;
      await first.kill();
    }
    const all = [...Array.from({ length: 51 }, (_, i) => `${i}`), 'deleted'];
    for (const [key, values] of seen) expect(values, key).to.deep.equal(all);
  });

  it('starts a new session when its topic is deleted and created again', async () => {
    const both = await Promise.all([startProcess(), start()]);
    const client = await clientOf(...both);
    await Promise.all(names(300).map((key) => client.put(key, 'old')));
    await deleteTopic(kafka, topic);
    await createTopic(kafka, topic, { partitions: 3, ...compacted });
    // Until then they serve the old topic from memory.
    for (const node of both) await node.until(async () => (await node.fetch('/rpc?key=k0')).status === 404);
    expect(await client.get('k0')).to.equal(undefined);
    await Promise.all(names(10).map((key) => client.put(key, 'new')));
    await both[0]!.kill();
    const found = await client.getMany(names(20));
    expect(found.map((each) => each.status === 'fulfilled' && text(each.value))).to.deep.equal(
      names(20).map((_, i) => (i < 10 ? 'new' : undefined)),
    );
  });

  it('waits for its own write behind an open transaction of another producer', async () => {
    const node = await start();
    const client = await clientOf(node);
    const others = [0, 1, 2].map((partition) => ({ key: `of ${partition}`, value: 'v', partition }));
    const transaction = await openTransaction(kafka, topic, others);
    await client.put('k', 'mine', { wait: 'logged' });
    const reading = client.get('k');
    // The node asks Kafka whether a position exists. It has done so for the client once it refuses a later read.
    await idle();
    const later = await node.fetch('/rpc?key=k&consistency=session', { headers: { 'Bitacora-Position': '0:1000000' } });
    expect(await later.json()).to.include({ code: 'position_unknown' });
    await transaction.commit();
    expect(text(await reading)).to.equal('mine');
  });

  it('says at once that it was given the HTTP port', async () => {
    const { port, avroPort } = await start();
    const error = await fault(connect({ nodes: [`127.0.0.1:${port}`], timeoutMs }));
    expect(error.detail).to.include(`127.0.0.1:${port} speaks HTTP; the Avro port is `);
    const response = await fetch(`http://127.0.0.1:${avroPort}/rpc?key=k`);
    expect([response.status, await response.text()]).to.deep.equal([
      400,
      `This is the Avro port. The HTTP port is ${port}.\n`,
    ]);
  });

  it('waits for a node that starts later', async () => {
    const ports = await startProcess();
    await ports.kill();
    const client = new Client({ nodes: [`127.0.0.1:${ports.avroPort}`], timeoutMs });
    clients.push(client);
    const found = client.ping();
    const later = await start({ API_PORT: String(ports.port), AVRO_PORT: String(ports.avroPort) });
    await found;
    // It answers before it has read the topic.
    await later.ready();
    expect(await client.put('early', '1')).to.include({ offset: 0 });
  });
});

async function fault(call: Promise<unknown>): Promise<DatabaseError> {
  const error = await call.then(
    () => new Error('it succeeded'),
    (error: unknown) => error,
  );
  expect(error).to.be.instanceOf(DatabaseError);
  return error as DatabaseError;
}
