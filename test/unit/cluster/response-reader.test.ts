import { expect } from 'chai';
import { ResponseReader } from '../../../src/cluster/response-reader.ts';
import { fc } from '../../support/generators/fast-check.ts';

describe("the reader of a peer's response", () => {
  const chunked = (pieces: readonly string[]): string =>
    `Transfer-Encoding: chunked\r\n\r\n${pieces.map((each) => `${each.length.toString(16)}\r\n${each}\r\n`).join('')}0\r\nA: b\r\n\r\n`;
  const piece = fc.string({ unit: fc.constantFrom('\r', '\n', '0', 'é'), minLength: 1, maxLength: 30 });

  it('finds the body and its end, wherever the bytes are cut', () => {
    fc.assert(
      fc.property(
        fc.array(piece),
        fc.boolean(),
        fc.infiniteStream(fc.integer({ min: 1, max: 40 })),
        (pieces, isChunked, sizes) => {
          const body = pieces.join('');
          const rest = isChunked ? chunked(pieces) : `Content-Length: ${body.length}\r\n\r\n${body}`;
          const bytes = Buffer.from(`HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 200 OK\r\nX:  y \r\n${rest}`, 'latin1');
          const reader = new ResponseReader();
          for (let at = 0; at < bytes.length; ) {
            const end = at + sizes.next().value;
            expect(reader.take(bytes.subarray(at, end))).to.equal(end >= bytes.length);
            at = end;
          }
          const { status, headers, mayBeReused } = reader;
          expect([status, headers.x, reader.body.toString('latin1'), mayBeReused]).to.deep.equal([
            200,
            'y',
            body,
            true,
          ]);
        },
      ),
      { numRuns: 1_000 },
    );
  });
});
