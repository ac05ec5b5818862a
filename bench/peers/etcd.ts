import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { findPeer, PeerServer } from '../../test/support/judges/peer-program.ts';

const patienceMs = 10_000;
const host = '127.0.0.1';
/** Puts that are under way at once while the store is filled. */
const putsAtOnce = 64;

export function findEtcd(): Promise<string | undefined> {
  const howToGet = 'apt-get install etcd-server';
  return findPeer({ name: 'etcd', file: 'etcd', variable: 'ETCD', howToGet });
}

export function startEtcd(path: string): Promise<PeerServer> {
  return PeerServer.start(
    path,
    async ({ port, folder }) => {
      const client = `http://${host}:${port}`;
      // One member talks to nobody: the system chooses the port.
      const peer = `http://${host}:0`;
      return [
        '--name',
        'bench',
        '--data-dir',
        `${folder}/data`,
        '--log-level',
        'error',
        '--listen-client-urls',
        client,
        '--advertise-client-urls',
        client,
        '--listen-peer-urls',
        peer,
        '--initial-advertise-peer-urls',
        peer,
        '--initial-cluster',
        `bench=${peer}`,
        // It is filled and read; how it lasts is not measured.
        '--unsafe-no-fsync',
      ];
    },
    async (port) => {
      const session = await connectEtcd(port);
      try {
        await call(session, paths.range, rangeRequest('nothing'));
      } finally {
        session.destroy();
      }
    },
  );
}

/** etcd's API v3, by gRPC: messages of protobuf in frames of a flag byte and a length, over HTTP/2. */
const paths = {
  range: '/etcdserverpb.KV/Range',
  put: '/etcdserverpb.KV/Put',
  txn: '/etcdserverpb.KV/Txn',
  watch: '/etcdserverpb.Watch/Watch',
} as const;

/** RangeRequest: key = 1, serializable = 7: from the member's own memory, as a node of ours answers. */
export function rangeRequest(key: string): Buffer {
  return framed(Buffer.concat([field(1, key), Buffer.from([7 << 3, 1])]));
}

/** PutRequest: key = 1, value = 2. */
function putOf(key: string, value: Buffer): Buffer {
  return Buffer.concat([field(1, key), field(2, value)]);
}

/** TxnRequest: compare = 1, success = 2. RequestOp: request_put = 2. */
function txnRequest(compare: Buffer, puts: readonly Buffer[]): Buffer {
  return framed(Buffer.concat([compare, ...puts.map((put) => field(2, field(2, put)))]));
}

/** A field of bytes. */
function field(number: number, bytes: string | Buffer): Buffer {
  const content = Buffer.from(bytes as string);
  return Buffer.concat([varint((number << 3) | 2), varint(content.length), content]);
}

function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest > 127; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
  return Buffer.from([...bytes, rest]);
}

/** The fields of a message: numbers, and where bytes begin and end. */
function* fieldsOf(bytes: Buffer, start: number, end: number): Generator<{ id: number; value: number; at: number }> {
  let at = start;
  const number = (): number => {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = bytes[at++]!;
      value += (byte % 128) * factor;
      if (byte < 128) return value;
    }
  };
  while (at < end) {
    const tag = number();
    const value = number();
    yield { id: tag >> 3, value, at };
    if (tag % 8 === 2) at += value;
  }
}

function framed(message: Buffer): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

/** A connection, once there is one. What goes wrong with it later, the calls on it tell. */
export function connectEtcd(port: number): Promise<ClientHttp2Session> {
  return new Promise((resolve, reject) => {
    const session = connect(`http://${host}:${port}`, () => resolve(session));
    session.on('error', reject);
  });
}

/** The bytes of the answer's frame. Rejects unless the call went well. */
export function callRange(session: ClientHttp2Session, request: Buffer): Promise<Buffer> {
  return call(session, paths.range, request);
}

function open(session: ClientHttp2Session, path: string): ClientHttp2Stream {
  return session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' });
}

function call(session: ClientHttp2Session, path: string, request: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const stream = open(session, path);
    const chunks: Buffer[] = [];
    let status: unknown;
    stream.setTimeout(patienceMs, () => stream.destroy(new Error('etcd did not answer')));
    stream.on('response', (headers) => {
      status = headers['grpc-status'];
    });
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('trailers', (trailers) => {
      status = trailers['grpc-status'];
    });
    stream.once('error', reject);
    stream.once('close', () => {
      if (status === '0') resolve(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks));
      else reject(new Error(`etcd answered with status ${status}`));
    });
    stream.end(request);
  });
}

/** Puts `keys` to `value`. */
export async function fillEtcd(port: number, keys: readonly string[], value: Buffer): Promise<void> {
  const session = await connectEtcd(port);
  try {
    let next = 0;
    const putAll = async (): Promise<void> => {
      while (next < keys.length) {
        const key = keys[next]!;
        next += 1;
        await call(session, paths.put, framed(putOf(key, value)));
      }
    };
    await Promise.all(Array.from({ length: putsAtOnce }, putAll));
  } finally {
    session.destroy();
  }
}

/** Puts several keys by one transaction. */
export async function putAllToEtcd(session: ClientHttp2Session, keys: readonly string[], value: Buffer): Promise<void> {
  const puts = keys.map((key) => putOf(key, value));
  await call(session, paths.txn, txnRequest(Buffer.alloc(0), puts));
}

/** Puts the key if it was last written by `revision` (0: never), and answers with the revision of the new value. */
export async function updateEtcd(
  session: ClientHttp2Session,
  key: string,
  value: Buffer,
  revision: number,
): Promise<number> {
  // Compare: result = 1 (0: equal), target = 2 (2: MOD), key = 3, mod_revision = 6.
  const compare = Buffer.concat([Buffer.from([2 << 3, 2]), field(3, key), Buffer.from([6 << 3]), varint(revision)]);
  const answer = await call(session, paths.txn, txnRequest(field(1, compare), [putOf(key, value)]));
  let written = 0;
  let succeeded = false;
  // TxnResponse: header = 1, succeeded = 2. ResponseHeader: revision = 3.
  for (const { id, value: number, at } of fieldsOf(answer, 5, answer.length)) {
    if (id === 2) succeeded = number === 1;
    if (id !== 1) continue;
    for (const each of fieldsOf(answer, at, at + number)) if (each.id === 3) written = each.value;
  }
  if (!succeeded) throw new Error(`etcd did not write ${key}: its revision is not ${revision}`);
  return written;
}

/**
 * Watches all keys that begin with `prefix`, `count` times over one stream, as etcd's own client does. Resolves when
 * all have begun.
 */
export function watchEtcd(
  session: ClientHttp2Session,
  prefix: string,
  count: number,
  onEvents: (events: number) => void,
): Promise<void> {
  const stream = open(session, paths.watch);
  const end = Buffer.from(prefix);
  end[end.length - 1]! += 1;
  // WatchRequest: create_request = 1. WatchCreateRequest: key = 1, range_end = 2.
  const request = framed(field(1, Buffer.concat([field(1, prefix), field(2, end)])));
  for (let i = 0; i < count; i += 1) stream.write(request);
  let created = 0;
  let rest: Buffer = Buffer.alloc(0);
  return new Promise((resolve, reject) => {
    stream.once('error', reject);
    stream.on('data', (chunk: Buffer) => {
      const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      let at = 0;
      let events = 0;
      while (bytes.length - at >= 5) {
        const frameEnd = at + 5 + bytes.readUInt32BE(at + 1);
        if (frameEnd > bytes.length) break;
        // WatchResponse: created = 3, events = 11.
        for (const { id } of fieldsOf(bytes, at + 5, frameEnd)) {
          if (id === 11) events += 1;
          if (id === 3) created += 1;
        }
        at = frameEnd;
      }
      rest = bytes.subarray(at);
      if (created === count) resolve();
      if (events > 0) onEvents(events);
    });
  });
}
