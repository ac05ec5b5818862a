import { expect } from 'chai';
import { BitacoraError } from '../../../src/runtime/errors.ts';
import type { Holding, WorkingMemory } from '../../../src/runtime/working-memory.ts';
import { framed } from '../../support/avro/avro-bytes.ts';
import { originalProtocol } from '../../support/avro/avro-rig.ts';
import { ConnectionRig, framesIn } from '../../support/avro/connection-rig.ts';
import { settled } from '../../support/fakes/fake-clock.ts';
import { commandOf, RedisRig } from '../../support/redis/redis-rig.ts';
import { slowReader } from '../../support/rigs/full-account.ts';
import { until } from '../../support/until.ts';

const holdings: Holding[] = [];

/** Fills the account for a user, to whom all of the rig's connections then belong. */
async function fill(memory: WorkingMemory, { hasLogin = true } = {}): Promise<Holding> {
  const user = hasLogin ? 'ana' : undefined;
  const room = memory.room.bind(memory);
  memory.room = (_, ...rest) => room(user, ...rest);
  const holding = memory.open('connections', { user: () => user, activity: () => 'working', giveWay: () => {} });
  holdings.push(holding);
  holding.resize(memory.bytesMax + 1);
  await settled();
  return holding;
}

describe('a connection whose user is slowed', () => {
  const opening = framed(0, originalProtocol.opening(), Buffer.from([0, 0]));

  // A full account would keep its timer running during later tests.
  afterEach(() => {
    for (const holding of holdings.splice(0)) holding.release();
  });

  it('is not blamed for the time that its Avro handshake waits', async () => {
    const rig = new ConnectionRig();
    const holding = await fill(rig.memory);
    const { socket } = rig.open();
    void socket.send(opening);
    await rig.pass(rig.limits.handshakeTimeoutMs + 2_000);
    holding.release();
    await settled();
    expect([await rig.closings(), framesIn(socket.received).length]).to.deep.equal([{}, 1]);
  });

  it('learns at a shutdown that its waiting Avro write was not made', async () => {
    const rig = new ConnectionRig({ handlers: { setValue: () => null } });
    const { socket, connection } = rig.open();
    await socket.send(opening);
    await settled();
    await fill(rig.memory);
    void socket.send(framed(1, originalProtocol.call('setValue', { key: 'k', value: 'v' })));
    await settled();
    connection.drain();
    await rig.pass(5_000);
    expect(String(socket.received)).to.include('shutting_down');
  });

  it('begins no large Avro message, even if it has no login', async () => {
    const rig = new ConnectionRig({ handlers: { setValue: () => null }, limits: { messageBytesMax: 200_000 } });
    const { socket } = rig.open();
    await socket.send(opening);
    await settled();
    const holding = await fill(rig.memory, { hasLogin: false });
    const call = framed(1, originalProtocol.call('setValue', { key: 'k', value: 'v'.repeat(100_000) }));
    for (const chunk of [call.subarray(0, 65_536), call.subarray(65_536)]) void socket.send(chunk);
    await rig.pass(1_000);
    expect(framesIn(socket.received)).to.have.length(1);
    holding.release();
    await until(() => framesIn(socket.received).length === 2);
  });

  it('gets all Avro answers if it is alone, and reads only after it has sent everything', async () => {
    const handlers = { getValue: () => 'x'.repeat(9_000) };
    const rig = new ConnectionRig({ handlers, heldBytesMax: 25_000, limits: { responseBytesMax: 200_000 } });
    const { socket } = rig.open();
    await socket.send(opening);
    socket.isRead = false;
    for (let serial = 1; serial <= 10; serial += 1) {
      void socket.send(framed(serial, originalProtocol.call('getValue', { key: 'k' })));
      await rig.pass(1_000);
    }
    expect([await rig.closings(), socket.isPaused()]).to.deep.equal([{}, false]);
    socket.readOn();
    await until(() => framesIn(socket.received).length === 11);
  });

  it('is told that an Avro write which found no room was not made', async () => {
    let writes = 0;
    const handlers = { setValue: () => void writes++ };
    const rig = new ConnectionRig({ handlers, limits: { messageBytesMax: 200_000 }, heldBytesMax: 1_000_000 });
    const { socket } = rig.open();
    await socket.send(opening);
    slowReader(rig.memory, 2);
    await settled();
    void socket.send(framed(1, originalProtocol.call('setValue', { key: 'k', value: 'v'.repeat(100_000) })));
    await rig.pass(32_000);
    expect(String(socket.received)).to.include('overloaded');
    expect(writes).to.equal(0);
  });

  it('writes nothing of refused Redis commands, or of their transaction', async () => {
    const rig = await RedisRig.start();
    try {
      const holding = await fill(rig.memory);
      let refusals = 3;
      rig.memory.room = () => (refusals-- > 0 ? Promise.reject(new BitacoraError('overloaded', 'Full.')) : undefined);
      const client = await rig.client();
      client.socket.write('SET a 1\r\nMULTI\r\nSET b 1\r\nSET c 1\r\nEXEC\r\nEXISTS a b c\r\n');
      await until(() => /:\d\r\n$/.test(client.received));
      holding.release();
      expect(client.received.match(/^\S+/gm)).to.deep.equal(['-ERR', '+OK', '-ERR', '+QUEUED', '-EXECABORT', ':0']);
    } finally {
      await rig.stop();
    }
  });

  it('can end a WATCH, which would otherwise abort its next transaction', async () => {
    const rig = await RedisRig.start();
    try {
      await fill(rig.memory);
      rig.memory.room = () => Promise.reject(new BitacoraError('overloaded', 'Full.'));
      const client = await rig.client();
      client.socket.write('WATCH a\r\nUNWATCH\r\nPING\r\n');
      await until(() => client.received.includes('PONG'));
      expect(client.received).to.equal('+OK\r\n+OK\r\n+PONG\r\n');
    } finally {
      await rig.stop();
    }
  });

  it('gets the answer to a small Redis command if it has no login', async () => {
    const rig = await RedisRig.start();
    try {
      await fill(rig.memory, { hasLogin: false });
      const client = await rig.client();
      client.socket.write(commandOf('ECHO', 'a'));
      await until(() => client.received === '$1\r\na\r\n');
    } finally {
      await rig.stop();
    }
  });

  it('gets the answer to a Redis health check, and keeps the order of its commands', async () => {
    const rig = await RedisRig.start();
    try {
      const holding = await fill(rig.memory);
      const client = await rig.client();
      client.socket.write(Buffer.concat([commandOf('PING'), commandOf('ECHO', 'a'), commandOf('PING')]));
      await until(() => client.received !== '');
      expect(client.received).to.equal('+PONG\r\n');
      holding.release();
      await until(() => client.received === '+PONG\r\n$1\r\na\r\n+PONG\r\n');
    } finally {
      await rig.stop();
    }
  });
});
