import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { PlainGets, type PlainGetsOptions } from '../../../../src/doors/redis/plain-gets.ts';
import type { ValueView } from '../../../../src/table/table.ts';

const command = (...words: string[]) =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;

/** Responds to GET of all keys but "none"; the value is the key twice. */
function rig() {
  const socket = new PassThrough();
  let replies = '';
  socket.on('data', (bytes: Buffer) => {
    replies += bytes.toString('latin1');
  });
  const recall: PlainGetsOptions['recall'] = (all, start, end, take) => {
    const key = all.subarray(start, end);
    if (key.equals(Buffer.from('none'))) return undefined;
    const bytes = Buffer.concat([key, key]);
    const copyValue: ValueView['copyValue'] = (to, at) => void bytes.copy(to.bytes, at);
    return take({ valueBytes: bytes.length, copyValue } as ValueView);
  };
  const gets = new PlainGets({ socket: socket as unknown as Socket, recall, count: () => {} });
  const settled = () => new Promise((resolve) => setImmediate(resolve));
  return { gets, replies: async () => settled().then(() => replies) };
}

describe('GET in a reader thread', () => {
  it('is found wherever the bytes are cut', async () => {
    const bytes = Buffer.from(command('GET', 'a') + command('get', 'bcd') + command('GET', 'e\r\nf'));
    for (let cut = 0; cut <= bytes.length; cut += 1) {
      const { gets, replies } = rig();
      expect(gets.respond(bytes.subarray(0, cut), true)).to.equal(undefined);
      expect(gets.respond(bytes.subarray(cut), true)).to.equal(undefined);
      expect(await replies()).to.equal('$2\r\naa\r\n$6\r\nbcdbcd\r\n$8\r\ne\r\nfe\r\nf\r\n');
    }
  });

  const others: Readonly<Record<string, string>> = {
    'a key that is not in memory': command('GET', 'none'),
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
    const socket = new PassThrough();
    const value = Buffer.alloc(1024 * 1024);
    const copyValue: ValueView['copyValue'] = (to, at) => void value.copy(to.bytes, at);
    const view = { valueBytes: value.length, copyValue } as ValueView;
    const gets = new PlainGets({
      socket: socket as unknown as Socket,
      recall: (...call) => call[3](view),
      count: () => {},
    });
    const rest = gets.respond(Buffer.from(command('GET', 'a').repeat(1_000)), true);
    expect(rest!.length).to.be.above(900 * command('GET', 'a').length);
  });
});
