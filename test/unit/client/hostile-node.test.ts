import type { Socket } from 'node:net';
import { expect } from 'chai';
import { type Client, connect } from '../../../src/client/client.ts';
import type { HandshakeResponse } from '../../../src/client/wire/protocol.ts';
import { useQuietTime } from '../../support/fakes/quiet-time.ts';
import { seededBytes } from '../../support/generators/seeds.ts';
import { faultOf } from './fault.ts';
import { database, framed, otherProtocol, type ScriptedCall, ScriptedNode } from './scripted-node.ts';

/** An attempt takes no time here, so only the client's pauses limit their number. */
const timeoutMs = 400;
const attemptsMax = 12;

describe('a client of a hostile node', () => {
  let node: ScriptedNode;
  let restoreTime: () => void;
  const clients: Client[] = [];

  beforeEach(async () => {
    node = await ScriptedNode.start();
    restoreTime = useQuietTime();
  });

  afterEach(async () => {
    const closing = clients.splice(0).map((client) => client.close());
    restoreTime();
    await Promise.all([...closing, node.stop()]);
  });

  async function connected(options: { timeoutMs: number; table?: string } = { timeoutMs }): Promise<Client> {
    const client = await connect({ nodes: [node.address], ...options });
    clients.push(client);
    return client;
  }

  const greetings: Record<string, [greet: (socket: Socket) => void, why: string]> = {
    'closes at once': [(socket) => void socket.end(), 'the node closed the connection'],
    'resets at once': [(socket) => void socket.resetAndDestroy(), 'ECONNRESET'],
    'sends noise': [
      (socket) => void socket.write(Buffer.concat([Buffer.from('ffffffff', 'hex'), seededBytes(100)])),
      'invalid response: a connection begins with serial -1',
    ],
    'announces a huge number of buffers': [
      (socket) => void socket.write(Buffer.from('000000017fffffff', 'hex')),
      'a message has 1 to',
    ],
    'announces a negative length': [
      (socket) => void socket.write(Buffer.from('0000000100000001fffffffc', 'hex')),
      'a buffer has -4',
    ],
    'announces a huge response': [
      (socket) => void socket.write(Buffer.from('00000001000000017fffffff', 'hex')),
      'at most 134217728 bytes',
    ],
    'answers with an empty message': [(socket) => void socket.write(framed(1, Buffer.alloc(0))), 'beyond the end'],
    'says nothing': [() => {}, 'it took too long to connect'],
  };
  for (const [what, [greet, why]] of Object.entries(greetings)) {
    it(`gives up after a few attempts when a node ${what}`, async () => {
      node.onConnection = (socket) => {
        greet(socket);
        return false;
      };
      const error = await faultOf(connected());
      expect(error.code).to.equal('unavailable');
      expect(error.detail).to.include(why);
      expect(node.connections).to.be.at.most(attemptsMax);
    });
  }

  const speakHttp = (socket: Socket) => {
    socket.write('HTTP/1.1 400 Bad Request\r\n\r\n');
    return false;
  };

  it('says at once that it was given the HTTP port, and which one is the Avro port', async () => {
    node.onConnection = speakHttp;
    const error = await faultOf(connected({ timeoutMs: 2 ** 30 }));
    expect(error).to.include({ code: 'unavailable', status: 0 });
    expect(error.detail).to.equal(`${node.address} speaks HTTP; the Avro port is ${node.port + 100} by default.`);
  });

  it('uses another node when one address is an HTTP port', async () => {
    const other = await ScriptedNode.start();
    node.onConnection = speakHttp;
    other.onCall = (call) => call.reading('v');
    const client = await connect({ nodes: [node.address, other.address], timeoutMs: 60_000 });
    expect((await client.get('k'))?.value.toString()).to.equal('v');
    await client.close();
    await other.stop();
  });

  const none: HandshakeResponse = { match: 'NONE', serverProtocol: null, serverHash: null };
  const offers: Record<string, [offer: HandshakeResponse, why: string]> = {
    'never accepts the client’s protocol': [none, 'the handshake rejects the protocol it was sent'],
    'does not send its own protocol': [{ ...none, match: 'CLIENT' }, 'no protocol in the handshake'],
    'sends a protocol that is not JSON': [{ ...none, match: 'CLIENT', serverProtocol: '{' }, 'a protocol is JSON'],
    'sends a protocol with an unknown type': [
      {
        ...none,
        match: 'CLIENT',
        serverProtocol: '{"protocol":"P","messages":{"get":{"request":[],"response":"Nix"}}}',
      },
      'not an Avro protocol',
    ],
    'sends a huge protocol': [
      { ...none, match: 'CLIENT', serverProtocol: `{"doc":"${'x'.repeat(70_000)}"}` },
      'at most 65536 bytes',
    ],
  };
  for (const [what, [offer, why]] of Object.entries(offers)) {
    it(`gives up after a few attempts when a node ${what}`, async () => {
      node.onHandshake = () => offer;
      const error = await faultOf(connected());
      expect(error.code).to.equal('unavailable');
      expect(error.detail).to.include(why);
      expect(node.connections).to.be.at.most(attemptsMax);
    });
  }

  it('sends its protocol once to a node that asks for it', async () => {
    const asked: (string | null)[] = [];
    node.onHandshake = ({ clientProtocol }) => {
      asked.push(clientProtocol);
      if (clientProtocol === null) return { match: 'NONE', serverProtocol: database.text, serverHash: database.hash };
      return { match: 'BOTH', serverProtocol: null, serverHash: null };
    };
    node.onCall = (call) => call.reading('v');
    const client = await connected({ timeoutMs: 60_000 });
    expect((await client.get('k'))?.value.toString()).to.equal('v');
    expect(asked).to.deep.equal([null, database.text]);
  });

  const answers: Record<string, (call: ScriptedCall) => void> = {
    'has the wrong type': ({ socket, serial }) => void socket.write(framed(serial, Buffer.from([0, 0, 9, 9, 9]))),
    'is cut short': ({ socket, serial }) => void socket.write(framed(serial, Buffer.from([0, 0]))),
    'is followed by more bytes': ({ socket, serial }) =>
      void socket.write(framed(serial, Buffer.from([0, 0, 0, 0, 0, 0, 0, 0]))),
    'has a huge count': ({ socket, serial }) => void socket.write(framed(serial, Buffer.from('fcffffff0f', 'hex'))),
    'is an error of an unknown type': ({ socket, serial }) => void socket.write(framed(serial, Buffer.from([0, 1, 6]))),
    'never comes, because the node closes': ({ socket }) => void socket.end(),
  };
  for (const [what, answer] of Object.entries(answers)) {
    it(`rejects with typed errors after a few attempts when a response ${what}`, async () => {
      node.onCall = answer;
      const client = await connected();
      expect(await faultOf(client.put('k', 'v'))).to.include({ code: 'write_outcome_unknown', status: 504 });
      expect(await faultOf(client.get('k'))).to.include({ code: 'unavailable' });
      expect(node.calls.filter(({ message }) => message === 'put')).to.have.length(1);
      expect(node.connections).to.be.at.most(attemptsMax);
    });
  }

  it('ignores responses that belong to no call', async () => {
    node.onCall = (call) => {
      for (let serial = call.serial + 1; serial < call.serial + 1_000; serial += 1) {
        call.socket.write(framed(serial, Buffer.from([0, 0, 7])));
      }
      call.reading('mine');
      call.reading('mine again');
    };
    const client = await connected({ timeoutMs: 60_000 });
    expect((await client.get('k'))?.value.toString()).to.equal('mine');
    expect((await client.get('k'))?.value.toString()).to.equal('mine');
    expect(node.connections).to.equal(1);
  });

  it('limits its attempts at a node that always says it is shutting down', async () => {
    node.onCall = (call) => call.fail('shutting_down', 503);
    const client = await connected();
    expect(await faultOf(client.get('k'))).to.include({ code: 'unavailable' });
    expect(node.connections).to.be.at.most(attemptsMax);
  });

  it('allocates memory for bytes that have arrived, not for announced ones', async () => {
    node.onCall = ({ socket, serial }) => {
      const head = framed(serial, Buffer.alloc(0));
      head.writeInt32BE(120 * 1024 * 1024, 8);
      socket.write(Buffer.concat([head, Buffer.alloc(100)]));
    };
    const before = process.memoryUsage().arrayBuffers;
    const all = await Promise.all(Array.from({ length: 8 }, () => connected()));
    await Promise.all(all.map((client) => faultOf(client.get('k'))));
    expect(process.memoryUsage().arrayBuffers - before).to.be.below(32 * 1024 * 1024);
  });

  describe('of another version', () => {
    it('ignores additional fields, and leaves out parameters that the node does not have', async () => {
      node.protocol = otherProtocol((json) => {
        json.types
          .find(({ name }: { name: string }) => name === 'Value')
          .fields.unshift({ name: 'epoch', type: 'int' });
        json.messages.put.request.push({ name: 'note', type: 'string', default: 'none' });
        json.messages.remove.request = json.messages.remove.request.filter(
          ({ name }: { name: string }) => name === 'key',
        );
      });
      node.onCall = (call) => {
        if (call.message !== 'get') return call.written(4);
        const found = {
          epoch: 9,
          value: Buffer.from('v'),
          partition: 0,
          offset: 3,
          timestampMs: 1,
          expiresAtMs: null,
          contentType: 'a/b',
        };
        return call.answer({ found, source: 'LOG', partition: 0, position: 4 });
      };
      const client = await connected({ timeoutMs: 60_000 });
      expect(await client.get('k')).to.include({ offset: 3, contentType: 'a/b' });
      expect(await client.put('k', 'v')).to.include({ offset: 4 });
      expect(await client.delete('k')).to.include({ offset: 4 });
      expect(node.calls.map(({ parameters: { note, wait } }) => [note, wait])).to.deep.equal([
        [undefined, undefined],
        ['none', 'APPLIED'],
        [undefined, undefined],
      ]);
    });

    it('rejects a call that the node does not know or answers differently, without sending it', async () => {
      node.protocol = otherProtocol((json) => {
        delete json.messages.multiPut;
        json.messages.remove.response = 'string';
      });
      node.onCall = (call) => call.written();
      const client = await connected({ timeoutMs: 60_000 });
      expect(await faultOf(client.putMany([]))).to.include({ code: 'message_unknown', status: 404 });
      expect(await faultOf(client.delete('k'))).to.include({ code: 'message_unknown', status: 404 });
      await client.put('k', 'v');
      expect(node.calls.map(({ message }) => message)).to.deep.equal(['put']);
    });

    it('reads errors of unknown types', async () => {
      node.protocol = otherProtocol((json) => {
        const fields = [
          { name: 'code', type: 'string' },
          { name: 'status', type: 'int' },
          { name: 'detail', type: 'string' },
          { name: 'more', type: 'int' },
        ];
        json.types.push(
          { type: 'error', name: 'Refusal', fields },
          { type: 'error', name: 'Riddle', fields: [{ name: 'riddle', type: 'string' }] },
        );
        json.messages.get.errors.push('Refusal', 'Riddle');
      });
      const client = await connected({ timeoutMs: 60_000 });
      node.onCall = (call) =>
        call.failWith({ 'bitacora.rpc.Refusal': { code: 'forbidden', status: 403, detail: 'no', more: 1 } });
      expect(await faultOf(client.get('k'))).to.include({ code: 'forbidden', status: 403, detail: 'no' });
      node.onCall = (call) => call.failWith({ string: 'key_empty: it is' });
      expect(await faultOf(client.get('k'))).to.include({ code: 'key_empty', status: 400, detail: 'it is' });
      node.onCall = (call) => call.failWith({ 'bitacora.rpc.Riddle': { riddle: 'what' } });
      expect(await faultOf(client.get('k'))).to.include({ code: 'internal', status: 500 });
    });
  });
});
