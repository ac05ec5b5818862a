// The least that a node with the embedded broker does: a worker thread listens, and then the main thread does.
import { createServer } from 'node:net';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';

if (isMainThread) {
  const answer = 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n';
  const server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(answer)));
  new Worker(new URL(import.meta.url)).once('message', () => server.listen(Number(process.env.API_PORT), '127.0.0.1'));
} else {
  createServer().listen(Number(process.env.BROKER_PORT), '127.0.0.1', () => parentPort.postMessage('listening'));
}
