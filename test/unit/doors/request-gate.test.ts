import { expect } from 'chai';
import type { Holding, WorkingMemory } from '../../../src/runtime/working-memory.ts';
import { framed } from '../../support/avro/avro-bytes.ts';
import { originalProtocol } from '../../support/avro/avro-rig.ts';
import { ConnectionRig, framesIn } from '../../support/avro/connection-rig.ts';
import { settled } from '../../support/fakes/fake-clock.ts';
import { commandOf, RedisRig } from '../../support/redis/redis-rig.ts';
import { until } from '../../support/until.ts';

/** Fills the account for a user, to whom all of the rig's connections then belong. */
async function fill(memory: WorkingMemory, { hasLogin = true } = {}): Promise<Holding> {
  const user = hasLogin ? 'ana' : undefined;
  const room = memory.room.bind(memory);
  memory.room = (_, ...rest) => room(user, ...rest);
  const holding = memory.open('connections', { user: () => user, activity: () => 'working', giveWay: () => {} });
  holding.resize(memory.bytesMax + 1);
  await settled();
  return holding;
}

describe('a connection whose user is slowed', () => {
  const opening = framed(0, originalProtocol.opening(), Buffer.from([0, 0]));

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
