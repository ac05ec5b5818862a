import { expect } from 'chai';
import { ProtocolError, RequestReader } from '../../../../src/doors/redis/request-reader.ts';
import { ErrorReply, encodeReply, Status } from '../../../../src/doors/redis/resp.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';
import { commandOf } from '../../../support/redis/redis-rig.ts';

const limits = { argumentsMax: 5, argumentBytesMax: 1_000, requestBytesMax: 2_000 };

/** What the reader makes of the bytes, which arrive in these pieces. */
function read(pieces: readonly Buffer[]): { requests: string[][]; error?: string; held: number } {
  const reader = new RequestReader(limits);
  const requests: (readonly Buffer[])[] = [];
  const texts = () => requests.map((args) => args.map((arg) => arg.toString('latin1')));
  try {
    for (const piece of pieces) {
      reader.feed(piece);
      for (let args = reader.next(); args !== undefined; args = reader.next()) {
        requests.push(reader.excess === undefined ? [reader.name, ...args] : [Buffer.from(reader.excess)]);
      }
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return { requests: texts(), error: error.message, held: reader.heldBytes };
  }
  return { requests: texts(), held: reader.heldBytes };
}

const bytewise = (bytes: Buffer): Buffer[] => [...bytes].map((byte) => Buffer.from([byte]));

describe('the reader of Redis requests', () => {
  const requests = [['PING'], ['SET', 'key', 'a\r\n$1\r\nb'], ['GET', ''], ['MGET', 'x'.repeat(900), 'ü', 'z']];
  const bytes = Buffer.concat(requests.map((args) => commandOf(...args)));
  const expected = requests.map((args) => args.map((arg) => Buffer.from(arg).toString('latin1')));

  it('returns the same requests whole, byte by byte, and in any pieces', () => {
    expect(read([bytes])).to.deep.equal({ requests: expected, held: 0 });
    expect(read(bytewise(bytes)).requests).to.deep.equal(expected);
    fc.assert(
      fc.property(fc.array(fc.nat(bytes.length), { maxLength: 20 }), (cuts) => {
        const places = [0, ...cuts.sort((a, b) => a - b), bytes.length];
        const pieces = places.slice(1).map((end, i) => Buffer.from(bytes.subarray(places[i], end)));
        expect(read(pieces).requests).to.deep.equal(expected);
      }),
    );
  });

  it('ignores empty requests', () => {
    expect(read([Buffer.from('*0\r\n*0\r\n*1\r\n$1\r\na\r\n')]).requests).to.deep.equal([['a']]);
  });

  it('takes lines of text, with quotes', () => {
    const lines = Buffer.from(`\r\nPING\nSET  "a b\\x41\\n" 'it\\'s' ""\r\n \r\n${commandOf('GET', 'k')}`);
    const words = [['PING'], ['SET', 'a bA\n', "it's", ''], ['GET', 'k']];
    expect(read([lines])).to.deep.equal({ requests: words, held: 0 });
    expect(read(bytewise(lines)).requests).to.deep.equal(words);
  });

  const skipped: readonly [args: string[], reason: RegExp][] = [
    [[...'abcdef'], /at most 5 arguments/],
    [['SET', 'k', 'x'.repeat(50_000), 'NX'], /at most 1000 bytes in a key or value/],
    [['MGET', ...Array(3).fill('x'.repeat(999))], /at most 2000 bytes/],
  ];
  for (const [args, reason] of skipped) {
    it(`skips a request that may have ${reason.source}, and goes on`, () => {
      const both = Buffer.concat([commandOf(...args), commandOf('PING')]);
      for (const {
        requests: [first, ...rest],
      } of [read([both]), read(bytewise(both))]) {
        expect(first![0]).to.match(reason);
        expect(rest).to.deep.equal([['PING']]);
      }
      expect(read(bytewise(both.subarray(0, -30))).held).to.be.lessThan(4_000);
    });
  }

  const refused: Record<string, RegExp> = {
    '*9999999\r\n': /at most 1048576 arguments/,
    '*1\r\n$999999999\r\n': /at most 536870912 bytes/,
    'GET "k\r\n': /unbalanced quotes/,
    'GET "k"x\r\n': /unbalanced quotes/,
    'GET /\r\nSET k v\r\n': /this is HTTP/,
    'FOO bar HTTP/1.1\r\n': /this is HTTP/,
    '*00000000000000': /too long/,
    '*-1\r\n': /expected a number/,
    '*\r\n': /expected a number/,
    '*1x': /expected a number/,
    '*1\rx': /end of a line/,
    '*1\r\n:1\r\n': /expected '\$', got ":"/,
    '*1\r\n$1\r\nab\r\n': /longer than announced/,
    '\0\0': /expected '\*'/,
    '\x16\x03\x01': /speaks TLS/,
    'POST / HTTP/1.1\r\n': /this is HTTP/,
  };
  for (const [text, reason] of Object.entries(refused)) {
    it(`refuses ${JSON.stringify(text.slice(0, 30))} before it allocates more than has arrived`, () => {
      const { requests: none, error, held } = read([Buffer.from(text, 'latin1')]);
      expect(none).to.deep.equal([]);
      expect(error).to.match(reason);
      expect(held).to.equal(text.length);
      // Byte by byte, TLS cannot be told from other bytes.
      expect(read(bytewise(Buffer.from(text, 'latin1'))).error).to.match(text.startsWith('\x16') ? /expected/ : reason);
    });
  }

  it('holds no more than twice what has arrived', () => {
    const begun = Buffer.from(`*2\r\n$1000\r\n${'x'.repeat(700)}`);
    expect(read(bytewise(begun)).held).to.be.within(begun.length, 2 * begun.length);
  });

  it('survives damaged input, and says the same of it whole and byte by byte', () => {
    const place = fc.record({
      at: fc.nat(bytes.length - 1),
      byte: fc.constantFrom(...Buffer.from('*$\r\n0159-x\0\xff')),
    });
    fc.assert(
      fc.property(fc.array(place, { minLength: 1, maxLength: 4 }), (places) => {
        const damaged = Buffer.from(bytes);
        for (const { at, byte } of places) damaged[at] = byte;
        const whole = read([damaged]);
        const parts = read(bytewise(damaged));
        expect(parts.requests).to.deep.equal(whole.requests);
        expect(parts.error).to.equal(whole.error);
      }),
      { numRuns: testCount(1_000) },
    );
  });
});

describe('the writer of Redis replies', () => {
  it('writes each kind in both versions', () => {
    const both = (reply: Parameters<typeof encodeReply>[0]) => [encodeReply(reply, 2), encodeReply(reply, 3)];
    expect(both(null)).to.deep.equal(['$-1\r\n', '_\r\n']);
    expect(both(new Map([['a', 1]]))).to.deep.equal(['*2\r\n$1\r\na\r\n:1\r\n', '%1\r\n$1\r\na\r\n:1\r\n']);
    expect(encodeReply(['\xff', -5, 2n ** 60n, new Status('OK'), []], 3)).to.equal(
      '*5\r\n$1\r\n\xff\r\n:-5\r\n:1152921504606846976\r\n+OK\r\n*0\r\n',
    );
  });

  it('writes an error on one line', () => {
    expect(encodeReply(new ErrorReply('ERR a\r\n+OK\r\nü'), 2)).to.equal('-ERR a +OK \xc3\xbc\r\n');
  });
});
