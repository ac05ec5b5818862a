import { expect } from 'chai';
import { ownProtocol } from '../../../../src/client/wire/protocol.ts';
import { Handshakes, type ServedProtocol } from '../../../../src/doors/avro/protocols.ts';
import { SchemaRefusedError } from '../../../../src/formats/avro/bounds.ts';
import { md5 } from '../../../support/avro/avro-bytes.ts';

const table = ownProtocol('database.avpr');
const original = ownProtocol('rpc.avpr');
const unknown = Buffer.alloc(16, 0xab);
const rememberedMax = 256;

const served = (protocol: ServedProtocol['protocol']): ServedProtocol => ({
  protocol,
  handlers: {},
  failureOf: ({ message }) => message,
});

/** A protocol with empty messages of these names. */
function foreign(protocol: string, ...names: string[]): string {
  const messages = Object.fromEntries(names.map((name) => [name, { request: [], response: 'null' }]));
  return JSON.stringify({ protocol, messages });
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

describe('handshakes', () => {
  let handshakes: Handshakes;
  beforeEach(() => {
    handshakes = new Handshakes([served(table), served(original)]);
  });

  const agree = (clientHash: Buffer, clientProtocol: string | null = null, serverHash: Buffer = unknown) =>
    handshakes.agree({ clientHash, clientProtocol, serverHash });
  const learn = (text: string, serverHash?: Buffer) => agree(md5(text), text, serverHash);
  const servedName = ({ methods }: ReturnType<typeof agree>): string | undefined => methods?.served.protocol.name;

  it('are complete when each side knows the other’s hash', () => {
    for (const { hash, name } of [table, original]) {
      const agreed = agree(hash, null, hash);
      expect(agreed.response).to.deep.equal({ match: 'BOTH', serverProtocol: null, serverHash: null });
      expect(servedName(agreed)).to.equal(name);
    }
  });

  it('send the protocol to a client that does not know it', () => {
    for (const [client, taken] of [
      [table, unknown],
      [original, unknown],
      [original, table.hash],
      [table, original.hash],
    ] as const) {
      const agreed = agree(client.hash, null, taken);
      expect(agreed.response).to.deep.equal({ match: 'CLIENT', serverProtocol: client.text, serverHash: client.hash });
      expect(servedName(agreed)).to.equal(client.name);
    }
  });

  it('ask an unknown client for its protocol, and send it the one that it named or the database’s', () => {
    for (const [taken, told] of [
      [unknown, table],
      [table.hash, table],
      [original.hash, original],
    ] as const) {
      const { response, methods } = agree(unknown, null, taken);
      expect(response).to.deep.equal({ match: 'NONE', serverProtocol: told.text, serverHash: told.hash });
      expect(methods).to.equal(undefined);
    }
  });

  it('remember a protocol by its hash', () => {
    const text = foreign('bitacora.rpc.Database', 'get');
    expect(agree(md5(text)).response.match).to.equal('NONE');
    expect(learn(text).response.match).to.equal('CLIENT');
    expect(learn(text, table.hash).response.match).to.equal('BOTH');
    const again = agree(md5(text), null, table.hash);
    expect([again.response.match, servedName(again)]).to.deep.equal(['BOTH', table.name]);
    expect(handshakes.size).to.equal(1);
  });

  it('compile a protocol once, however many clients send it', () => {
    const text = foreign('bitacora.rpc.Database', 'get');
    expect(learn(text).methods).to.equal(learn(text).methods);
    expect(learn(table.text).methods).to.equal(agree(table.hash).methods);
    expect(handshakes.size).to.equal(1);
  });

  it('remember a protocol under its true hash, not the one that a client claims', () => {
    const text = foreign('bitacora.rpc.Database', 'get');
    const victim = foreign('bitacora.rpc.Database', 'get', 'put');
    expect(agree(md5(victim), text).methods).not.to.equal(undefined);
    expect(agree(md5(victim)).response.match).to.equal('NONE');
    expect(agree(md5(text)).response.match).to.equal('CLIENT');
    expect(learn(victim).methods).not.to.equal(agree(md5(text)).methods);
  });

  it('ignore the protocol that comes with a known hash', () => {
    const text = foreign('Other', 'getValue');
    expect(agree(table.hash, text).methods).to.equal(agree(table.hash).methods);
    expect(agree(original.hash, 'no protocol').methods).to.equal(agree(original.hash).methods);
    expect(handshakes.size).to.equal(0);
  });

  it('refuse invalid protocols, and do not remember them', () => {
    for (const text of ['', '{}', '[]', foreign('P', 'toString')]) {
      expect(() => learn(text), text).to.throw(SchemaRefusedError);
    }
    expect(handshakes.size).to.equal(0);
  });

  it('remember a limited number of protocols, and forget the least recently used', () => {
    const textOf = (i: number) => foreign(`Client${i}`, 'get');
    for (let i = 0; i < rememberedMax; i += 1) learn(textOf(i));
    // The first two are used again: one by its hash, one by its text.
    agree(md5(textOf(0)));
    learn(textOf(1));
    learn(textOf(rememberedMax));
    expect(handshakes.size).to.equal(rememberedMax);
    const isKnown = (i: number) => agree(md5(textOf(i))).methods !== undefined;
    expect([0, 1, 2, 3, rememberedMax].map(isKnown)).to.deep.equal([true, true, false, true, true]);
    expect(agree(table.hash).methods).not.to.equal(undefined);
  });

  it('remember a limited number of bytes, and forget the least recently used protocols', () => {
    // 80 of them take slightly less than 4 MiB.
    const textOf = (i: number, bytes = 52_000) => {
      const text = foreign(`Client${i}`, 'get');
      return text + ' '.repeat(bytes - text.length);
    };
    for (let i = 0; i < 80; i += 1) learn(textOf(i));
    expect(handshakes.size).to.equal(80);
    agree(md5(textOf(0)));
    // There is room for the first, and for the second once two are forgotten.
    learn(textOf(80, 30_000));
    expect(handshakes.size).to.equal(81);
    learn(textOf(81, 60_000));
    const known = [0, 1, 2, 3, 80, 81].map((i) => {
      const bytes = { 80: 30_000, 81: 60_000 }[i];
      return agree(md5(textOf(i, bytes))).methods !== undefined;
    });
    expect(known).to.deep.equal([true, false, false, true, true, true]);
    // Forgotten protocols take no room.
    for (let i = 100; i < 180; i += 1) learn(textOf(i));
    expect(handshakes.size).to.equal(80);
  });

  it('are busy from the time they compile a protocol until the next turn of the event loop', async () => {
    const text = foreign('bitacora.rpc.Database', 'get');
    agree(md5(text));
    learn(table.text);
    expect(handshakes.isBusy).to.equal(false);
    learn(text);
    expect(handshakes.isBusy).to.equal(true);
    await Promise.resolve();
    expect(handshakes.isBusy).to.equal(true);
    await turn();
    expect(handshakes.isBusy).to.equal(false);
    // Refusing one takes as long.
    expect(() => learn(foreign('P', 'toString'))).to.throw(SchemaRefusedError);
    expect(handshakes.isBusy).to.equal(true);
    await turn();
    expect(handshakes.isBusy).to.equal(false);
  });

  it('do not compile a known protocol again, nor one that is too long', async () => {
    const text = foreign('bitacora.rpc.Database', 'get');
    const { methods } = learn(text);
    await turn();
    for (const hash of [unknown, md5(text)]) expect(agree(hash, text).methods).to.equal(methods);
    expect(agree(unknown, table.text).methods).to.equal(agree(table.hash).methods);
    expect(() => agree(unknown, ' '.repeat(70_000))).to.throw(SchemaRefusedError);
    expect(handshakes.isBusy).to.equal(false);
  });

  describe('serve a client with another protocol', () => {
    for (const [what, text, name] of [
      ['the one of its name, whatever its messages', foreign(original.name, 'get', 'put'), original.name],
      ['the one of its name, though it has none of the messages', foreign(table.name, 'getValue'), table.name],
      ['the original, when it has all of its messages', foreign('Mine', 'getValue', 'delete'), original.name],
      ['ours, when it has all of its messages', foreign('Mine', 'remove'), table.name],
      ['ours, when neither has', foreign('Mine', 'getValue', 'get'), table.name],
      ['ours, when it has no messages', foreign('Mine'), table.name],
    ] as const) {
      it(what, () => expect(servedName(learn(text))).to.equal(name));
    }
  });
});
