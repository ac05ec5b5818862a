import { expect } from 'chai';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import type { Asked, Reading } from '../../../../src/table/table.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { commandOf, RedisRig } from '../../../support/redis/redis-rig.ts';
import { until } from '../../../support/until.ts';

type Words = readonly (string | number)[];

describe('runs of commands on the Redis port', () => {
  const keys = ['a', 'b', 'long'.repeat(40), 'hash', 'none', '', '\0bitacora/x'];

  function drawn(random: Random): Words {
    const key = () => random.pick(keys);
    return random.pick<() => Words>([
      () => ['GET', key()],
      () => ['get', key()],
      () => ['MGET', key(), key(), key()],
      () => ['SET', random.pick(keys.filter((each) => each !== 'none')), 'v'.repeat(random.pick([0, 1, 9, 200, 301]))],
      () => random.pick([['GET'], ['GET', 'a', 'b'], ['SET', 'a'], ['GETX', 'a'], ['SETEX', 'b', 90, 'x'], ['PING']]),
    ])();
  }

  /** Sends the pieces one after the other, and returns all replies. */
  async function repliesTo(pieces: readonly Buffer[], partitions: number, version: number): Promise<string> {
    const rig = await RedisRig.start({ partitions, valueBytesMax: 300 });
    try {
      const client = await rig.client();
      await client.ask('HELLO', version);
      for (const piece of pieces) await new Promise((resolve) => client.socket.write(piece, resolve));
      client.send('ECHO', 'the end');
      await until(() => client.received.endsWith('the end\r\n'));
      return client.received;
    } finally {
      await rig.stop();
    }
  }

  for (const [partitions, version] of [
    [1, 2],
    [3, 3],
  ] as const) {
    it(`get the replies of the general parser, with ${partitions} partitions and RESP${version}`, async () => {
      const random = new Random(partitions);
      const draws = () => Array.from({ length: 300 }, () => drawn(random));
      // The hash gives the table owners, so writes take both of their ways.
      const commands = [...draws(), ['DEL', 'hash'], ['HSET', 'hash', 'f', 1], ['GET', 'hash'], ...draws()];
      const whole = Buffer.concat(commands.map((words) => commandOf(...words)));
      // A count with leading zeros keeps a command out of runs.
      const general = commands.map((words) =>
        Buffer.from(
          `*0000000${commandOf(...words)
            .toString()
            .slice(1)}`,
        ),
      );
      const expected = await repliesTo([Buffer.concat(general)], partitions, version);
      expect(expected).to.include('WRONGTYPE').and.include('key_reserved').and.include('VALUE_BYTES_MAX');
      expect(await repliesTo([whole], partitions, version)).to.equal(expected);
      const pieces = Array.from({ length: Math.ceil(whole.length / 97) }, (_, i) =>
        whole.subarray(97 * i, 97 * i + 97),
      );
      expect(await repliesTo(pieces, partitions, version)).to.equal(expected);
    });
  }

  it('look up the keys of one read together, ask for the unknown ones in one call, and prefer memory', () =>
    askPeer(false));

  it('keep what a peer has said, although it has left since', () => askPeer(true));

  async function askPeer(peerLeaves: boolean): Promise<void> {
    const rig = await RedisRig.start();
    try {
      const client = await rig.client();
      await client.ask('SET', 'a', 1);
      const { table } = rig;
      const calls: string[] = [];
      // The store alone calls a missing key unknown, as a table does while it has peers to ask.
      table.find = (run) => table.store.find(run, () => 0);
      const atPeer = (latin1?: string) => ({ source: 'peer', found: latin1 && { latin1 } }) as Reading;
      const late = new BitacoraError('not_caught_up', 'No peer has answered.');
      const atPeers: Record<string, Asked[0]> = { x: atPeer(), y: atPeer('2'), z: late, w: atPeer('old') };
      table.askPeers = async (run, from, asked) => {
        const keys = asked.map((_, i) => `${run.keyAt(from + i)}`);
        calls.push(keys.join(''));
        for (const [i, key] of keys.entries()) asked[i] = atPeers[key];
        await (await rig.client()).ask('SET', 'w', 'new');
        if (peerLeaves) Reflect.deleteProperty(table, 'find');
      };
      const commands = ['GET a', 'GET x', 'MGET a y x', 'MGET a z', 'GET w', 'PING'];
      client.socket.write(Buffer.concat(commands.map((command) => commandOf(...command.split(' ')))));
      await until(() => client.received.endsWith('PONG\r\n'));
      const replies = client.received.replaceAll('\r\n', ' ').replace(/ -[A-Z]+ .*answered\./, ' -late');
      expect(replies).to.equal('$1 1 $-1 *3 $1 1 $1 2 $-1 -late $3 new +PONG ');
      expect(calls).to.deep.equal(['xayxazw']);
    } finally {
      await rig.stop();
    }
  }
});
