import { expect } from 'chai';
import { type Client, connect, type Written } from '../../../src/client/client.ts';
import { SessionPositions } from '../../../src/client/session.ts';
import { AvroServer } from '../../../src/doors/avro/avro-server.ts';
import { Tables } from '../../../src/node/tables.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { AvroRig } from '../../support/avro/avro-rig.ts';
import { ask } from '../../support/clients/http-client.ts';
import { startReadyNode } from '../../support/nodes/http-node.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { faultOf } from './fault.ts';

/** Serves a table of this name, whose topic is `test`. */
async function startServer(name: string) {
  const node = await startReadyNode({ name });
  const server = new AvroServer({
    tables: new Tables([node.table]),
    tls: undefined,
    access: undefined,
    host: '127.0.0.1',
    port: 0,
    http: node,
    clock: node.clock,
    logger: keepingLogger([]),
    metrics: new Metrics({ process: false }),
  });
  await server.run();
  return { node, server, address: `127.0.0.1:${server.port}` };
}

describe('the client, when its table gets another topic', () => {
  let servers: Awaited<ReturnType<typeof startServer>>[];
  let client: Client;
  let stale: Written;

  // The second node has the same offsets, and versions that name a topic.
  beforeEach(async () => {
    servers = [await startServer('test'), await startServer('products')];
    client = await connect({ nodes: servers.map(({ address }) => address), timeoutMs: 20_000 });
    stale = await client.put('k', 'old');
    await ask(servers[1]!.node, 'PUT', '/rpc?key=k&value=new');
    await servers[0]!.server.stop();
    await client.ping();
  });

  afterEach(async () => {
    await client.close();
    await servers[1]!.server.stop();
    for (const { node } of servers) await node.stop();
  });

  it('fails conditions with a version of the old topic, and gives the version that works', async () => {
    expect(stale).not.to.have.property('topic');
    const onlyIf = stale;
    const [each] = await client.putMany([{ key: 'k', value: 'lost', onlyIf }]);
    const faults = [
      (each as PromiseRejectedResult).reason,
      await faultOf(client.put('k', 'lost', { onlyIf })),
      await faultOf(client.delete('k', { onlyIf })),
      await faultOf(client.expire('k', 1_000, { onlyIf })),
      await faultOf(client.putMany([{ key: 'k', value: 'lost', onlyIf }], { atomic: true })),
    ];
    for (const fault of faults) {
      expect(fault).to.deep.include({ code: 'condition_failed', current: { partition: 0, offset: 0, topic: 'test' } });
      expect(fault.detail).to.include('of another topic');
    }
    expect(await client.put('k', 'newer', { onlyIf: faults[0].current })).to.include({ topic: 'test' });
  });

  it('continues its session, and returns versions with their topic', async () => {
    const version = { partition: 0, offset: 0, topic: 'test' };
    const entry = await client.get('k');
    expect(entry).to.deep.include({ ...version, value: Buffer.from('new') });
    expect(await client.getMany(['k'])).to.have.nested.property('[0].value.topic', 'test');
    expect((await client.scan().next()).value).to.include(version);
    expect((await client.watch().next()).value).to.include(version);
    expect(await client.delete('k', { onlyIf: entry! })).to.include({ topic: 'test' });
  });
});

describe('a session, when its table gets another topic', () => {
  it('keeps a write to the new topic when a read fails late for the old one', () => {
    const session = new SessionPositions();
    session.saw(0, 1_000, 'before');
    const { topicChanges } = session;
    session.saw(0, 6, 'after');
    session.restart([{ partition: 0, position: 5, topic: 'after' }], topicChanges);
    expect(session.data()[0]).to.include({ position: 6, topic: 'after' });
  });
});

describe('a client of the Avro port that names no topic', () => {
  it('is not checked, unlike one that names the table', async () => {
    const rig = await AvroRig.start({ name: 'products' });
    try {
      const client = await rig.client();
      const write = { key: Buffer.from('k'), value: Buffer.from('v') };
      await client.value('put', write);
      const positions = [{ partition: 0, position: 1 }];
      expect(await client.value('get', { ...write, consistency: 'SESSION', positions })).to.include({ topic: 'test' });
      const onlyIf = { exists: true, partition: 0, offset: 0 };
      const { error } = await client.call('put', { ...write, onlyIf: { ...onlyIf, topic: '' } });
      expect(error).to.include({ code: 'condition_failed' });
      expect(await client.value('put', { ...write, onlyIf })).to.include({ topic: 'test' });
    } finally {
      await rig.stop();
    }
  });
});
