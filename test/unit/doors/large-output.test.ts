import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { expect } from 'chai';
import { frameOverheadBytes } from '../../../src/client/wire/frames.ts';
import { type Encoder, Outbox, Slab } from '../../../src/client/wire/outbox.ts';
import { keepAliveTimeoutMs, ResponseWriter } from '../../../src/doors/http/transport/response-writer.ts';
import { ReplyWriter } from '../../../src/doors/redis/reply-writer.ts';
import { systemClock } from '../../../src/runtime/clock.ts';

/** Some of the surrogate pairs lie across the end of a piece. */
const text = Array.from({ length: 100_000 }, (_, i) => `${i}é😀😀😀`).join('');
const bytes = Buffer.from(text);

/** Returns what `send` writes to a client that does not read, and expects it to lie in small buffers. */
function unreadOutput(send: (target: Socket & ServerResponse) => void): Buffer {
  const writes: Buffer[] = [];
  const write = (piece = Buffer.alloc(0)): void => {
    writes.push(piece);
    target.writableLength += piece.length;
  };
  const ignored = { cork: () => {}, uncork: () => {}, writeHead: () => {}, hasHeader: () => false };
  const target = { writableLength: 0, write, end: write, ...ignored };
  send(target as unknown as Socket & ServerResponse);
  for (const { buffer } of writes) expect(buffer.byteLength).to.be.below(200_000);
  return Buffer.concat(writes);
}

describe('a large response waits in small buffers', () => {
  it('on the HTTP port', () => {
    const writer = new ResponseWriter({ clock: systemClock, keepAliveTimeoutMs });
    for (const body of [text, bytes]) {
      const output = unreadOutput((response) => writer.send({} as IncomingMessage, response, 200, '', body));
      expect(output.equals(bytes)).to.equal(true);
    }
  });

  it('on the Redis port', () => {
    const output = unreadOutput((socket) => {
      const writer = new ReplyWriter(socket);
      for (const reply of [1, bytes.toString('latin1'), 2]) writer.put(reply, 2);
      writer.send();
    });
    expect(output.equals(Buffer.from(`:1\r\n$${bytes.length}\r\n${text}\r\n:2\r\n`))).to.equal(true);
  });

  it('on the Avro port', () => {
    const type: Encoder<Buffer> = {
      encode(value, buffer, at) {
        const spareBytes = buffer.length - at - value.length;
        return spareBytes < 0 ? spareBytes : at + value.copy(buffer, at);
      },
    };
    const output = unreadOutput((socket) => {
      const outbox = new Outbox(socket, new Slab());
      outbox.put(1, Buffer.alloc(0), type, bytes);
      outbox.send();
    });
    expect(output.subarray(frameOverheadBytes).equals(bytes)).to.equal(true);
  });
});
