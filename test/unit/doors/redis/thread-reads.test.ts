import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { ThreadReads } from '../../../../src/doors/redis/thread-reads.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';

const command = (...words: string[]) =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;

function readsOf(socket: PassThrough, values: Record<string, string>): ThreadReads {
  const store = new ArenaStore({ tombstoneRetentionMs: 0, hash: keyHash([1, 2]), ordered: false });
  for (const [offset, [key, value]] of Object.entries(values).entries()) {
    const buffer = Buffer.from(key + value);
    const places = { keyStart: 0, keyEnd: key.length, valueStart: key.length, valueEnd: buffer.length };
    store.put({
      buffer,
      ...places,
      partition: 0,
      offset,
      timestampMs: 0,
      expiresAtMs: undefined,
      contentType: undefined,
    });
  }
  return new ThreadReads({ socket: socket as unknown as Socket, find: (run) => store.find(run, () => 0), count() {} });
}

/** Responds to reads of some keys, whose value is the key twice. */
function rig() {
  const socket = new PassThrough();
  let replies = '';
  socket.on('data', (bytes: Buffer) => {
    replies += bytes.toString('latin1');
  });
  const gets = readsOf(socket, Object.fromEntries(['a', 'b', 'bcd', 'e\r\nf'].map((key) => [key, key + key])));
  const settled = () => new Promise((resolve) => setImmediate(resolve));
  return { gets, replies: async () => settled().then(() => replies) };
}

describe('GET in a reader thread', () => {
  it('is found wherever the bytes are cut', async () => {
    const bytes = Buffer.from(
      command('GET', 'a') + command('get', 'bcd') + command('mGet', 'a', 'b') + command('GET', 'e\r\nf'),
    );
    for (let cut = 0; cut <= bytes.length; cut += 1) {
      const { gets, replies } = rig();
      expect(gets.respond(bytes.subarray(0, cut), true)).to.equal(undefined);
      expect(gets.respond(bytes.subarray(cut), true)).to.equal(undefined);
      expect(await replies()).to.equal(
        '$2\r\naa\r\n$6\r\nbcdbcd\r\n*2\r\n$2\r\naa\r\n$2\r\nbb\r\n$8\r\ne\r\nfe\r\nf\r\n',
      );
    }
  });

  const others: Readonly<Record<string, string>> = {
    'a key that is not in memory': command('GET', 'none'),
    'an MGET with such a key': command('MGET', 'a', 'none'),
    'a GET of two keys': command('GET', 'a', 'b'),
    'another command': command('SET', 'a', '1'),
    'another command of two words': command('TTL', 'a'),
    'an empty key': command('GET', ''),
    'a key that is too long': '*2\r\n$3\r\nGET\r\n$65537\r\n',
    'a length with too many zeros': '*2\r\n$3\r\nGET\r\n$000000',
    'a length that is none': '*2\r\n$3\r\nGET\r\n$-1\r\n',
    'a wrong line end': '*2\r\n$3\r\nGET\r\n$1\r\naxx',
    'a line of text': 'GET a\r\n',
    HTTP: 'GET / HTTP/1.1\r\n\r\n',
  };
  for (const [what, other] of Object.entries(others)) {
    it(`leaves ${what} to the main thread, with all that follows`, async () => {
      const rest = other + command('GET', 'b');
      for (const first of ['', command('GET', 'a')]) {
        const { gets, replies } = rig();
        expect(gets.respond(Buffer.from(first + rest), true)?.toString()).to.equal(rest);
        expect(await replies()).to.equal(first && '$2\r\naa\r\n');
      }
    });
  }

  it('loses no beginning of a command that the main thread has to take', () => {
    const { gets } = rig();
    const bytes = Buffer.from(command('GET', 'a'));
    expect(gets.respond(bytes.subarray(0, 9), true)).to.equal(undefined);
    expect(gets.respond(bytes.subarray(9), false)).to.deep.equal(bytes);
  });

  it('ends with a client that does not take its replies', () => {
    const gets = readsOf(new PassThrough(), { a: 'x'.repeat(1024 * 1024) });
    const rest = gets.respond(Buffer.from(command('GET', 'a').repeat(1_000)), true);
    expect(rest!.length).to.be.above(900 * command('GET', 'a').length);
  });
});
