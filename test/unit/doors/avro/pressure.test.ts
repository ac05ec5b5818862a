import { expect } from 'chai';
import { ownProtocol } from '../../../../src/client/wire/protocol.ts';
import { type Handshakes, LongPoll } from '../../../../src/doors/avro/protocols.ts';
import type { Access } from '../../../../src/node/access.ts';
import { stalledMs } from '../../../../src/runtime/working-memory.ts';
import { type ClientProtocol, framed, int32 } from '../../../support/avro/avro-bytes.ts';
import { AvroRig, originalProtocol } from '../../../support/avro/avro-rig.ts';
import { ConnectionRig, framesIn, type ScriptedSocket } from '../../../support/avro/connection-rig.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { wantRoom } from '../../../support/rigs/full-account.ts';
import { until } from '../../../support/until.ts';

const bytes = (text: string) => Buffer.from(text);
const mib = 1024 * 1024;
const client: ClientProtocol = originalProtocol;
const opening = framed(0, client.opening(), Buffer.from([0, 0]));
const get = (serial: number, key = 'k') => framed(serial, client.call('getValue', { key }));
const set = (serial: number, value: string) => framed(serial, client.call('setValue', { key: 'k', value }));

/** A connection after its handshake. */
async function shaken(rig: ConnectionRig): Promise<ReturnType<ConnectionRig['open']>> {
  const opened = rig.open();
  await opened.socket.send(opening);
  await settled();
  return opened;
}

const serials = (socket: ScriptedSocket) => framesIn(socket.received).map(({ serial }) => serial);

/** Calls that last until the test ends them. */
class HeldCalls {
  readonly begun: string[] = [];
  readonly #finish: ((answer: null) => void)[] = [];

  readonly handler = ({ key, value }: { key: string; value?: string }): Promise<null> => {
    this.begun.push(value ?? key);
    return new Promise((resolve) => this.#finish.push(resolve));
  };

  finish(count: number): void {
    for (const finish of this.#finish.splice(0, count)) finish(null);
  }
}

describe('a busy connection of the Avro socket', () => {
  it('limits its calls in progress, and takes more as they end', async () => {
    const held = new HeldCalls();
    const rig = new ConnectionRig({ handlers: { getValue: held.handler } });
    const { socket } = await shaken(rig);
    void socket.send(Buffer.concat(Array.from({ length: 10 }, (_, i) => get(i + 1, `${i}`))));
    void socket.send(get(11, '10'));
    await settled();
    expect(held.begun).to.have.length(rig.limits.callsMax);
    expect(socket.isPaused()).to.equal(true);
    held.finish(3);
    await settled();
    expect(held.begun).to.have.length(rig.limits.callsMax + 3);
    for (let round = 0; round < 4; round += 1) {
      held.finish(10);
      await settled();
    }
    expect(held.begun).to.deep.equal(Array.from({ length: 11 }, (_, i) => `${i}`));
    expect(serials(socket)).to.deep.equal(Array.from({ length: 12 }, (_, i) => i));
    expect(socket.isPaused()).to.equal(false);
  });

  it('limits the bytes of its calls in progress', async () => {
    const held = new HeldCalls();
    const rig = new ConnectionRig({ handlers: { setValue: held.handler }, limits: { callBytesMax: 25_000 } });
    const { socket } = await shaken(rig);
    void socket.send(Buffer.concat([1, 2, 3].map((serial) => set(serial, 'x'.repeat(9_900)))));
    await settled();
    // The limit was not reached before the third.
    expect(held.begun).to.have.length(3);
    void socket.send(set(4, 'last'));
    await settled();
    expect(held.begun).to.have.length(3);
    held.finish(2);
    await settled();
    expect(held.begun).to.have.length(4);
  });

  it('goes on with other calls while some wait for something to happen, and limits these too', async () => {
    const waiting: (() => void)[] = [];
    const held = new HeldCalls();
    const poll = async () =>
      new LongPoll((signal) => {
        return new Promise((resolve) => {
          waiting.push(() => resolve(null));
          signal.addEventListener('abort', () => resolve(null));
        });
      });
    const rig = new ConnectionRig({
      served: [
        {
          protocol: ownProtocol('rpc.avpr'),
          handlers: {
            getValue: { needs: 'read', mayWait: true, run: poll },
            setValue: { needs: 'write', run: held.handler },
          },
          failureOf: ({ message }) => message,
        },
      ],
      limits: { callBytesMax: 1_000_000 },
    });
    const { callsMax, waitsMax } = rig.limits;
    expect(waitsMax).to.be.greaterThan(callsMax);
    const { socket } = await shaken(rig);
    void socket.send(Buffer.concat(Array.from({ length: waitsMax - 1 }, (_, i) => get(i + 1))));
    await settled();
    expect([waiting.length, rig.calls.bytes]).to.deep.equal([waitsMax - 1, 0]);
    void socket.send(set(100, 'v'));
    await settled();
    expect(held.begun).to.deep.equal(['v']);
    held.finish(1);
    void socket.send(get(101));
    await settled();
    void socket.send(get(102));
    await settled();
    expect([waiting.length, socket.isPaused()]).to.deep.equal([waitsMax, true]);
    waiting[0]!();
    await settled();
    expect([waiting.length, serials(socket)]).to.deep.equal([waitsMax + 1, [0, 100, 1]]);
    socket.finish();
    waiting[1]!();
    await settled();
    expect(serials(socket).length, 'all are answered').to.equal(waitsMax + 3);
    expect(socket.hasEnded).to.equal(true);
    expect(rig.calls.bytes).to.equal(0);
  });

  it('limits the values of its calls in progress, which take more memory than their bytes', async () => {
    const held = new HeldCalls();
    const rig = new ConnectionRig({
      handlers: { setValue: held.handler },
      limits: { callsMax: 100, callBytesMax: 5_000 },
    });
    const { socket } = await shaken(rig);
    await socket.send(Buffer.concat(Array.from({ length: 20 }, (_, i) => set(i + 1, 'v'))));
    await settled();
    expect(held.begun).to.have.length(5);
    for (let round = 0; round < 4; round += 1) {
      held.finish(5);
      await settled();
    }
    expect(serials(socket)).to.have.length(21);
  });

  it('lets other connections have their turn when its calls fail', async () => {
    const rig = new ConnectionRig({ limits: { responseBytesMax: 1_000_000 } });
    const { socket } = await shaken(rig);
    const unknown = framed(1, Buffer.from([0, 2, 0x78]));
    const turns: number[] = [];
    socket.on('data', () => turns.push(serials(socket).length));
    socket.push(Buffer.concat(Array.from({ length: 1_000 }, () => unknown)));
    await until(() => serials(socket).length === 1_001);
    expect(turns[0]).to.be.lessThan(500);
    await until(() => !socket.isPaused());
  });

  it('stops taking calls while too many responses wait', async () => {
    let calls = 0;
    const getValue = () => {
      calls += 1;
      return 'x'.repeat(500);
    };
    const rig = new ConnectionRig({ handlers: { getValue } });
    const { socket } = await shaken(rig);
    socket.isRead = false;
    void socket.send(Buffer.concat(Array.from({ length: 100 }, (_, i) => get(i + 1))));
    void socket.send(get(101));
    await settled();
    expect(calls).to.be.within(4, 6);
    expect(socket.writableLength).to.be.at.most(rig.limits.responseBytesMax + 600);
    expect(socket.isPaused()).to.equal(true);
    socket.takeOne();
    await settled();
    expect(calls).to.be.lessThan(20);
    socket.readOn();
    await until(() => calls === 101);
    await settled();
    expect(serials(socket)).to.deep.equal(Array.from({ length: 102 }, (_, i) => i));
  });

  it('holds finished responses back while too many wait', async () => {
    const answers: ((value: string) => void)[] = [];
    const getValue = () => new Promise<string>((resolve) => answers.push(resolve));
    const rig = new ConnectionRig({ handlers: { getValue }, limits: { callsMax: 50, callBytesMax: 1_000_000 } });
    const { socket } = await shaken(rig);
    socket.isRead = false;
    await socket.send(Buffer.concat(Array.from({ length: 40 }, (_, i) => get(i + 1))));
    for (const answer of answers) answer('x'.repeat(500));
    await settled();
    expect(socket.writableLength).to.be.at.most(rig.limits.responseBytesMax + 600);
    socket.readOn();
    await until(() => serials(socket).length === 41);
  });

  it('is closed when incomplete messages take too much memory and it holds most of it', async () => {
    const rig = new ConnectionRig({ heldBytesMax: 25_000 });
    const opened = [await shaken(rig), await shaken(rig), await shaken(rig), await shaken(rig)];
    const part = (bytes: number) => Buffer.concat([int32(1), int32(1), int32(9_900), Buffer.alloc(bytes)]);
    for (const [i, bytes] of [6_000, 9_500, 6_000].entries()) await opened[i]!.socket.send(part(bytes));
    await settled();
    expect(rig.heldBytes).to.be.within(21_000, 25_000);
    await opened[3]!.socket.send(part(5_000));
    await settled();
    expect(await rig.closings()).to.deep.equal({});
    wantRoom(rig.memory);
    await rig.pass(stalledMs);
    expect(await rig.closings()).to.deep.equal({ overloaded: 1 });
    expect(opened.map(({ socket }) => socket.destroyed)).to.deep.equal([false, true, false, false]);
    expect(rig.heldBytes).to.be.within(16_000, 25_000);
    for (const { socket } of opened) socket.destroy();
    await settled();
    expect(rig.heldBytes).to.equal(0);
  });

  it('counts a message among that memory while its token is verified', async () => {
    const rig = new ConnectionRig({ heldBytesMax: 25_000 });
    const access = { verify: () => new Promise(() => {}), userOf: () => undefined } as unknown as Access;
    for (let i = 0; i < 3; i += 1) {
      await rig.open(undefined, access).socket.send(framed(0, client.opening(), Buffer.alloc(9_000)));
      await settled();
    }
    expect(await rig.closings()).to.deep.equal({ overloaded: 1 });
    expect(rig.heldBytes).to.be.within(18_000, 25_000);
  });

  it('counts results that wait for the socket, and meanwhile takes a small call of a stranger', async () => {
    const rig = new ConnectionRig({ handlers: { getValue: async () => 'x'.repeat(9_000) }, heldBytesMax: 25_000 });
    const [{ socket: slow }, { socket: other }] = [await shaken(rig), await shaken(rig)];
    slow.isRead = false;
    await slow.send(Buffer.concat([1, 2, 3, 4].map((serial) => get(serial))));
    await settled();
    void other.send(get(1));
    await rig.pass(1_000);
    expect(rig.heldBytes).to.be.above(36_000);
    expect(serials(other)).to.deep.equal([0, 1]);
    slow.readOn();
    await until(() => serials(slow).length === 5 && serials(other).length === 2);
    expect(rig.heldBytes).to.equal(0);
  });

  it('takes no call while those of all connections take too much memory', async () => {
    const held = new HeldCalls();
    const rig = new ConnectionRig({
      handlers: { setValue: held.handler, getValue: () => 'v' },
      heldCallBytesMax: 25_000,
    });
    const opened = [await shaken(rig), await shaken(rig), await shaken(rig), await shaken(rig)];
    for (const { socket } of opened.slice(0, 3)) await socket.send(set(1, 'x'.repeat(9_900)));
    void opened[3]!.socket.send(get(1));
    await settled();
    expect(held.begun).to.have.length(3);
    expect([serials(opened[3]!.socket), opened[3]!.socket.isPaused()]).to.deep.equal([[0], true]);
    // It cannot show that it is active while the node does not read.
    await rig.pass(rig.limits.idleTimeoutMs + 5_000);
    // The end of a call counts even if its connection is gone.
    opened[0]!.socket.destroy();
    await settled();
    held.finish(1);
    await rig.pass(1_000);
    expect([serials(opened[3]!.socket), opened[3]!.socket.isPaused()]).to.deep.equal([[0, 1], false]);
    held.finish(2);
    await settled();
    expect(rig.calls.bytes).to.equal(0);
  });

  it('leaves other users a part of the memory for calls, also from new connections', async () => {
    const held = new HeldCalls();
    const rig = new ConnectionRig({
      handlers: { setValue: held.handler, getValue: () => 'v' },
      heldCallBytesMax: 25_000,
    });
    const send = async (name: string, call: Buffer): Promise<ScriptedSocket> => {
      const tables = { client: { entry: { name } }, named: () => ({ checkHasBytes: () => {} }) };
      const { socket } = rig.open(rig.handshakes, {
        verify: () => {},
        enter: () => tables,
        userOf: () => name,
      } as unknown as Access);
      void socket.send(framed(1, client.opening(), call));
      await settled();
      return socket;
    };
    for (let i = 0; i < 3; i += 1) await send('ana', client.call('setValue', { key: 'k', value: 'x'.repeat(9_900) }));
    expect(serials(await send('bob', client.call('getValue', { key: 'k' })))).to.deep.equal([1]);
    expect(held.begun).to.have.length(2);
    held.finish(2);
    await rig.pass(1_000);
    expect(held.begun).to.have.length(3);
    held.finish(1);
    await settled();
    expect(rig.calls.bytes).to.equal(0);
  });

  it('does not block others while its responses wait', async () => {
    const answers: ((answer: string | null) => void)[] = [];
    const later = () => new Promise<string | null>((resolve) => answers.push(resolve));
    const rig = new ConnectionRig({
      handlers: { getValue: later, setValue: later, delete: () => null },
      heldCallBytesMax: 10_000,
    });
    const slow = await shaken(rig);
    const other = await shaken(rig);
    slow.socket.isRead = false;
    await slow.socket.send(Buffer.concat([get(1), set(2, 'x'.repeat(9_900))]));
    // The first response fills the connection, so that the second one is held back.
    answers[0]!('x'.repeat(2_500));
    await settled();
    answers[1]!(null);
    await settled();
    expect(rig.calls.bytes).to.equal(0);
    await other.socket.send(framed(1, client.call('delete', { key: 'k' })));
    await settled();
    expect(serials(other.socket)).to.deep.equal([0, 1]);
    slow.socket.readOn();
    await until(() => serials(slow.socket).length === 3);
  });

  it('waits with its handshake while another one takes long', async () => {
    const rig = new ConnectionRig({ handlers: { getValue: () => 'v' } });
    const inTurn = { ...rig.handshakes, isBusy: true, agree: rig.handshakes.agree.bind(rig.handshakes) };
    const known = await shaken(rig);
    const waiting = rig.open(inTurn as unknown as Handshakes);
    void waiting.socket.send(Buffer.concat([opening, get(1)]));
    void waiting.socket.send(get(2));
    for (let round = 0; round < 10; round += 1) await settled();
    expect([serials(waiting.socket), waiting.socket.isPaused()]).to.deep.equal([[], true]);
    await known.socket.send(get(1));
    await settled();
    expect(serials(known.socket)).to.deep.equal([0, 1]);
    inTurn.isBusy = false;
    await until(() => serials(waiting.socket).length === 3);
    expect(serials(waiting.socket)).to.deep.equal([0, 1, 2]);
  });

  it('returns `internal` for an internal error, and continues', async () => {
    const handlers = {
      getValue: () => 5,
      setValue: () => Promise.reject(new TypeError('planted')),
      delete: () => {
        throw new TypeError('planted');
      },
    };
    const rig = new ConnectionRig({ handlers });
    const { socket } = await shaken(rig);
    await socket.send(Buffer.concat([get(1), set(2, 'v'), framed(3, client.call('delete', { key: 'k' })), get(4)]));
    await settled();
    const answers = framesIn(socket.received).slice(1);
    expect(answers.map(({ serial }) => serial)).to.have.members([1, 2, 3, 4]);
    for (const { body } of answers) expect(client.answerTo('getValue', body).error).to.match(/^internal: /);
    expect(rig.lines.filter((line) => line.startsWith('error'))).to.have.length(4);
  });

  it('takes limited memory when its client never reads, while others are answered', async () => {
    const rig = await AvroRig.start({ valueBytesMax: mib });
    try {
      const healthy = await rig.client();
      await healthy.value('put', { key: bytes('k'), value: Buffer.alloc(mib, 1) });
      const silent = await rig.client();
      silent.socket.stopReading();
      const asked = 100;
      for (let i = 0; i < asked; i += 1) silent.send('get', { key: bytes('k') });
      await until(async () => ((await rig.calls('get', 'ok')) ?? 0) >= 4);
      const pause = async (): Promise<void> => {
        await rig.replica.clock.pass(5_000);
        expect(await healthy.value('multiGet', { keys: [bytes('none')] })).to.have.length(1);
      };
      await until(() => rig.closings('not_reading'), { pause });
      // The kernel's buffers are not the node's memory.
      expect(await rig.calls('get', 'ok')).to.be.lessThan(asked / 2);
    } finally {
      await rig.stop();
    }
  });

  it('has at most 1,024 calls in progress', async () => {
    const rig = await AvroRig.start();
    try {
      const many = await rig.client();
      const other = await rig.client();
      await rig.replica.log.holdReader();
      for (let i = 0; i < 1_500; i += 1) many.send('put', { key: bytes('k'), value: bytes(`${i}`) });
      await until(async () => (await rig.logged()) >= 1_024);
      for (let round = 0; round < 20; round += 1) await other.value('multiGet', { keys: [bytes('none')] });
      expect(await rig.logged()).to.equal(1_024);
      rig.replica.log.releaseReader();
      for (let i = 0; i < 1_500; i += 1) expect((await many.next()).value).to.include({ applied: true });
      expect(rig.replica.value('k')).to.equal('1499');
    } finally {
      await rig.stop();
    }
  });
});
