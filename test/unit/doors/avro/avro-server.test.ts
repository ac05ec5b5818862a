import { expect } from 'chai';
import { AvroServer } from '../../../../src/doors/avro/avro-server.ts';
import { Tables } from '../../../../src/node/tables.ts';
import { FatalError } from '../../../../src/runtime/errors.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { AvroRig } from '../../../support/avro/avro-rig.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { until } from '../../../support/until.ts';

const key = Buffer.from('k');
const value = Buffer.from('v');

describe('the Avro server', () => {
  let rig: AvroRig;
  beforeEach(async () => {
    rig = await AvroRig.start();
  });
  afterEach(() => rig.stop());

  it('does not start on a port in use, and says which option to set', async () => {
    const { replica, table, port } = rig;
    const tables = new Tables([table]);
    const options = { tables, access: undefined, host: '127.0.0.1', port, http: { port }, clock: replica.clock };
    const second = new AvroServer({ ...options, logger: silentLogger, metrics: new Metrics({ process: false }) });
    let refusal: unknown;
    await second.run().catch((error: unknown) => {
      refusal = error;
    });
    expect(refusal).to.be.instanceOf(FatalError);
    expect((refusal as FatalError).message)
      .to.include(`port ${port} is in use`)
      .and.include('AVRO_PORT');
    await second.stop();
  });

  it('answers calls in progress, refuses new ones, and closes when it drains', async () => {
    const client = await rig.client();
    await rig.replica.log.holdReader();
    const before = client.send('put', { key, value });
    await until(async () => (await rig.logged()) === 1);
    const drained = rig.server.drain();
    expect(await client.failure('get', { key })).to.include({ code: 'shutting_down', status: 503 });
    expect(await client.failure('put', { key, value })).to.include({ code: 'shutting_down' });
    rig.replica.log.releaseReader();
    const { serial, value: written } = await client.next();
    expect(serial).to.equal(before);
    expect(written).to.include({ offset: 0, applied: true });
    // A write that was on its way is refused.
    expect(await client.failure('put', { key, value })).to.include({ code: 'shutting_down' });
    await rig.replica.clock.pass(1_000);
    await client.socket.closed();
    client.socket.end();
    await passUntil(drained);
    expect(await rig.logged()).to.equal(1);
    expect(await rig.closings('draining')).to.equal(1);
    await until(async () => (await rig.metric('bitacora_avro_connections')) === 0);
  });

  it('closes idle connections when it drains, before and after their handshake', async () => {
    const sockets = [(await rig.client()).socket, await rig.open()];
    await until(async () => (await rig.metric('bitacora_avro_connections')) === 2);
    const drained = rig.server.drain();
    await rig.replica.clock.pass(1_000);
    for (const socket of sockets) {
      await socket.closed();
      socket.end();
    }
    await passUntil(drained);
    expect(await rig.closings('draining')).to.equal(2);
  });

  it('accepts no connections when it drains', async () => {
    await rig.server.drain();
    let refused: unknown;
    await rig.open().catch((error: unknown) => {
      refused = error;
    });
    expect(refused).to.have.property('code', 'ECONNREFUSED');
  });

  it('does not wait for a client that does not close when it drains', async () => {
    await rig.client();
    await passUntil(rig.server.drain());
    await until(async () => (await rig.metric('bitacora_avro_connections')) === 0);
  });

  it('closes a connection whose client keeps sending calls when it drains', async () => {
    const client = await rig.client();
    const drained = rig.server.drain();
    for (let passedMs = 0; passedMs < 3_000; passedMs += 400) {
      expect(await client.failure('get', { key })).to.include({ code: 'shutting_down' });
      await rig.replica.clock.pass(400);
    }
    await client.socket.closed();
    client.socket.end();
    await passUntil(drained);
  });

  it('does not wait forever for a call when it drains', async () => {
    const client = await rig.client();
    await rig.replica.log.holdReader();
    client.send('put', { key, value });
    await until(async () => (await rig.logged()) === 1);
    await passUntil(rig.server.drain());
    await rig.server.stop();
    await client.socket.closed();
  });

  async function passUntil(done: Promise<void>): Promise<void> {
    let isDone = false;
    void done.then(() => {
      isDone = true;
    });
    await until(() => isDone, { pause: () => rig.replica.clock.pass(1_000) });
  }

  it('closes every connection when it stops', async () => {
    const client = await rig.client();
    await rig.server.stop();
    await client.socket.closed();
    await until(async () => (await rig.metric('bitacora_avro_connections')) === 0);
  });
});
