// Prints what becomes of a client while connections to other nodes fill their share, while they exceed it, and after some have closed.
// It needs `ulimit -n 320`.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { PeerHttp, urlOf } from '../../../src/cluster/peer-http.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { countPeerConnection, limitConnections } from '../../../src/runtime/descriptors.ts';
import { ScriptedPeer } from '../../support/scripted-peer.ts';
import { until } from '../../support/until.ts';

const server = createServer((socket) => socket.destroyed || socket.end('served'));
// The node's share is 200 connections, so this leaves two.
limitConnections(server, 1 / 100);
await once(server.listen(0, '127.0.0.1'), 'listening');

async function visit(): Promise<string> {
  const chunks = await connect((server.address() as AddressInfo).port, '127.0.0.1').toArray();
  return chunks.join('') || 'refused';
}

// The share of connections to other nodes is 40.
for (let i = 0; i < 40; i += 1) countPeerConnection(1);
console.log(await visit());

const peer = await ScriptedPeer.start();
const http = new PeerHttp(urlOf(peer.id), 60_000, systemClock);
const request = { path: '/', accept: '*/*', timeoutMs: 60_000, bodyBytesMax: 0 };
const sent = Promise.allSettled([http.send(request), http.send(request)]);
await until(() => peer.requests.length === 2);
console.log(await visit());
await Promise.all([http.close(), sent]);
await until(() => peer.open === 0);
console.log(await visit());
server.close();
await peer.stop();
