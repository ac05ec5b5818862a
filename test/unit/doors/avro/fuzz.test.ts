import { databaseMessages, originalMessages } from '../../../../src/doors/avro/messages.ts';
import { Tables } from '../../../../src/node/tables.ts';
import {
  type ClientProtocol,
  callNamed,
  framed,
  int32,
  lengthPrefixed,
  long,
} from '../../../support/avro/avro-bytes.ts';
import { databaseProtocol, originalProtocol } from '../../../support/avro/avro-rig.ts';
import { ConnectionRig, framesIn, type ScriptedSocket } from '../../../support/avro/connection-rig.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { SlowestSeed } from '../../../support/generators/fuzz.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { mutated, Random } from '../../../support/protocol/mutations.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';

/**
 * `TEST_RUNS=400000` sends so many changed streams of two or three frames, a million in all, each stream on a
 * connection of its own; `TEST_SEED=n` begins with another seed: each stream has a seed of its own, counted up from the
 * first, so that `TEST_SEED=n TEST_RUNS=1` does one again.
 */
const count = runCount(testCount(5_000));
/** The most processor time that one stream may take: a hundred times as much as usual. */
const streamCpuMsMax = 50;
/** Then a new database is made, because its log keeps everything. */
const streamsOfRoundMax = 4_000;
const messageBytesMax = 64 * 1024;
const heldBytesMax = 256 * 1024;

const bytes = (text: string) => Buffer.from(text);
const ping = Buffer.from([0, 0]);
const positions = [{ partition: 0, position: 1 }];
const write = { key: bytes('k'), value: bytes('v'), ttlMs: 5_000, contentType: 'text/plain' };

/** Every message of both protocols. */
const calls: readonly (readonly [ClientProtocol, Buffer])[] = [
  [originalProtocol, originalProtocol.call('getValue', { key: 'k' })],
  [originalProtocol, originalProtocol.call('setValue', { key: 'k', value: 'vü' })],
  [originalProtocol, originalProtocol.call('delete', { key: 'k' })],
  [databaseProtocol, databaseProtocol.call('get', { key: bytes('k'), consistency: 'SESSION', positions })],
  [databaseProtocol, databaseProtocol.call('get', { key: bytes('k'), consistency: 'LINEARIZABLE' })],
  [databaseProtocol, databaseProtocol.call('put', { ...write, wait: 'LOGGED' })],
  [databaseProtocol, databaseProtocol.call('remove', { key: bytes('k') })],
  [databaseProtocol, databaseProtocol.call('multiGet', { keys: [bytes('k'), bytes(''), bytes('x')], positions })],
  [databaseProtocol, databaseProtocol.call('multiPut', { writes: [write, { ...write, value: null }] })],
];

const bombs = [
  long(2n ** 31n),
  long(2n ** 53n),
  long(2n ** 62n),
  long(-1),
  long(-(2n ** 63n)),
  Buffer.alloc(12, 0xff),
  int32(0x7fff_ffff),
  Buffer.from('fffffffc', 'hex'),
];

/** What a client would send: a handshake with its first call, and a few more. */
function stream(random: Random): Buffer[] {
  const [protocol, first] = random.pick(calls);
  const opening = protocol.opening({ withText: random.below(8) === 0, knowing: random.pick(knownHashes) });
  const bodies: Buffer[] = [Buffer.concat([opening, first])];
  for (let left = random.below(4); left > 0; left -= 1) {
    const ofSame = calls.filter(([other]) => other === protocol);
    bodies.push(random.below(6) === 0 ? ping : random.pick(random.below(4) === 0 ? calls : ofSame)[1]);
  }
  return bodies;
}
const knownHashes = [originalProtocol.hash, databaseProtocol.hash, Buffer.alloc(16)];

type Change = (bodies: Buffer[], random: Random) => Buffer;
const frames = (bodies: readonly Buffer[]) => Buffer.concat(bodies.map((body, serial) => framed(serial, body)));
const at = (buffer: Buffer, random: Random) => random.below(buffer.length + 1);

const changes: readonly Change[] = [
  // Anything, the framing included.
  (bodies, random) => mutated(frames(bodies), random),
  // One message, in valid framing.
  (bodies, random) => {
    const changed = random.below(bodies.length);
    return frames(bodies.map((body, i) => (i === changed ? mutated(body, random) : body)));
  },
  // Only after the handshake, so that calls are reached.
  (bodies, random) => {
    const opening = bodies[0]!;
    const rest = [...bodies.slice(1), opening.subarray(-20)];
    return frames([opening, ...rest.map((body) => mutated(body, random))]);
  },
  // A huge number.
  (bodies, random) => {
    const changed = random.below(bodies.length);
    return frames(
      bodies.map((body, i) => {
        if (i !== changed) return body;
        const place = at(body, random);
        return Buffer.concat([body.subarray(0, place), random.pick(bombs), body.subarray(place + random.below(3))]);
      }),
    );
  },
  // The beginning of one stream and the end of another.
  (bodies, random) => {
    const one = frames(bodies);
    const other = frames(stream(random));
    return Buffer.concat([one.subarray(0, at(one, random)), other.subarray(at(other, random))]);
  },
  // In several buffers, some of them empty or cut off.
  (bodies, random) => {
    const parts = bodies.map((body, serial) => {
      const place = at(body, random);
      return framed(serial, body.subarray(0, place), Buffer.alloc(0), body.subarray(place));
    });
    return mutated(Buffer.concat(parts), random);
  },
  // An almost valid protocol.
  (bodies, random) => {
    const text = mutated(bytes(random.pick([originalProtocol, databaseProtocol]).text), random);
    const hash = random.pick(knownHashes);
    const opening = Buffer.concat([Buffer.alloc(16, random.below(256)), long(1), lengthPrefixed(text), hash, long(0)]);
    return frames([Buffer.concat([opening, random.pick(calls)[1]]), ...bodies.slice(1)]);
  },
  // A name that no message has.
  (bodies, random) =>
    frames([bodies[0]!, callNamed(random.pick(['', 'x', '__proto__', 'constructor', 'get\u0000']), bodies[0])]),
];

/** A server, and one well-behaved client. */
class FuzzedNode {
  readonly #replica = new ReplicaRig();
  readonly #rig: ConnectionRig;
  readonly #healthy: ScriptedSocket;
  #asked = 0;

  constructor() {
    const table = this.#replica.table({ valueBytesMax: 1_024, readTimeoutMs: 3_000, writeTimeoutMs: 5_000 });
    this.#rig = new ConnectionRig({
      tables: new Tables([table]),
      served: [databaseMessages(this.#replica.clock, messageBytesMax), originalMessages()],
      limits: { messageBytesMax, callsMax: 16 },
      heldBytesMax,
    });
    this.#healthy = this.#rig.open().socket;
  }

  async run(): Promise<void> {
    await this.#replica.createTopic();
    await this.#replica.run();
    await this.#healthy.send(framed(0, databaseProtocol.opening(), ping));
    await settled();
    this.#expectAnswers(this.#healthy, 1);
  }

  /** One stream on a connection of its own, in pieces. */
  async take(sent: Buffer, random: Random): Promise<void> {
    const { socket } = this.#rig.open();
    const pieceMax = random.pick([1, 7, 100, 100_000]);
    for (let from = 0; from < sent.length && from < 3_000 * pieceMax; ) {
      const piece = sent.subarray(from, from + 1 + random.below(pieceMax));
      if (!socket.destroyed) socket.push(Buffer.from(piece));
      from += piece.length;
    }
    if (random.below(2) === 0 && !socket.destroyed) socket.finish();
    await settled();
    const faults = this.#rig.lines.filter((line) => line.startsWith('error'));
    if (faults.length > 0) throw new Error(faults.join());
    if (this.#rig.heldBytes > heldBytesMax) throw new Error(`${this.#rig.heldBytes} bytes are held`);
    // A changed frame may begin like an HTTP request, which gets a response in HTTP.
    const http = socket.received.indexOf('HTTP/1.1 400 ');
    framesIn(http < 0 ? socket.received : socket.received.subarray(0, http));
    socket.destroy();
    await settled();
  }

  /** The well-behaved client gets a response. */
  async ask(): Promise<void> {
    this.#asked += 1;
    await this.#healthy.send(framed(this.#asked, databaseProtocol.call('get', { key: bytes('beside') })));
    await settled();
    this.#expectAnswers(this.#healthy, this.#asked + 1);
    if (this.#rig.connections !== 1) throw new Error(`${this.#rig.connections} connections are open`);
    if (this.#rig.heldBytes !== 0) throw new Error(`${this.#rig.heldBytes} bytes are held by nobody`);
  }

  async stop(): Promise<void> {
    this.#healthy.destroy();
    await this.#replica.replica.stop();
  }

  #expectAnswers(socket: ScriptedSocket, answers: number): void {
    const found = framesIn(socket.received).length;
    if (found !== answers) throw new Error(`the client beside has ${found} answers of ${answers}`);
  }
}

describe('mutated streams of Avro frames', function () {
  this.timeout(60_000 + 10 * count);

  it('are answered, refused or closed, while another client is always answered [limits]', async () => {
    let node = new FuzzedNode();
    await node.run();
    const act = async (seed: number): Promise<void> => {
      const random = new Random(seed);
      const sent = random.pick(changes)(stream(random), random);
      try {
        await node.take(sent, random);
        if (seed % 10 === 0) await node.ask();
      } catch (error) {
        throw new Error(`with TEST_SEED=${seed} TEST_RUNS=1: ${error}`, { cause: error });
      }
    };
    const slowest = new SlowestSeed(act);
    for (let done = 0; done < count; done += 1) {
      const seed = testSeed + done;
      if (done % streamsOfRoundMax === 0 && done > 0) {
        await node.stop();
        node = new FuzzedNode();
        await node.run();
      }
      await slowest.run(seed);
    }
    await node.ask();
    await slowest.expectWithin(streamCpuMsMax).finally(() => node.stop());
  });
});
