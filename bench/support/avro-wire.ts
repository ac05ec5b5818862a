import { readFileSync } from 'node:fs';
import avsc from 'avsc';
import { handshakeRequests, ownProtocol } from '../../src/client/wire/protocol.ts';
import type { Server } from './byte-loop.ts';

/** A frame begins with its serial, the number of its parts, and the length of its one part. */
const headBytes = 12;
const protocol = JSON.parse(readFileSync(new URL('../../schemas/database.avpr', import.meta.url), 'utf8'));
const get = avsc.Service.forProtocol(protocol).message('get');
/** A call begins with empty metadata and the name of its message. */
const getStart = Buffer.concat([Buffer.of(0), avsc.Type.forSchema('string').toBuffer('get')]);

export function avroServer(port: number, token?: string): Server {
  const login = token === undefined ? {} : { token: Buffer.from(token) };
  const metadata = avsc.Type.forSchema({ type: 'map', values: 'bytes' }).toBuffer(login);
  const { hash } = ownProtocol('database.avpr');
  const handshake = handshakeRequests().bytesOf({ clientHash: hash, clientProtocol: null, serverHash: hash });
  return {
    port,
    // A call without a name only shakes hands, and logs in.
    greeting: {
      bytes: frame(0, [handshake, metadata, Buffer.of(0)]),
      isAnswered: (received) => frameEnd(Buffer.from(received, 'latin1'), 0, received.length) >= 0,
    },
    answerEnd(bytes, start, end) {
      const after = frameEnd(bytes, start, end);
      if (after >= 0 && bytes[start + headBytes + 1] !== 0) throw new Error('a call over Avro has failed');
      return after;
    },
  };
}

export function avroGet(key: string, serial: number): Buffer {
  return frame(serial, [
    getStart,
    get.requestType.toBuffer({ key: Buffer.from(key), consistency: 'LOCAL', positions: [] }),
  ]);
}

function frameEnd(bytes: Buffer, start: number, end: number): number {
  if (end - start < headBytes) return -1;
  const after = start + headBytes + bytes.readInt32BE(start + 8);
  return after > end ? -1 : after;
}

function frame(serial: number, parts: readonly Uint8Array[]): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(headBytes), ...parts]);
  bytes.writeInt32BE(serial, 0);
  bytes.writeInt32BE(1, 4);
  bytes.writeInt32BE(bytes.length - headBytes, 8);
  return bytes;
}
