import { byteLoop, httpAnswerEnd } from './byte-loop.ts';
import { type Product, productAt } from './query-documents.ts';

export const writeRoundMs = 2_000;

const writers = 256;
const writtenKeys = 50_000;
const numbers = Array.from({ length: Math.floor(writtenKeys / writers) }, (_, i) => i * writers);
let version = 0;

/**
 * Prepares a round of writes, and returns what runs it and gives the writes per second. Each write changes all fields
 * of a product.
 */
export function writeRound(port: number): () => Promise<number> {
  // Each round goes back and forth between two versions that the rounds before it do not have.
  const versions = [1 + (version % 14), 2 + (version % 14)];
  version += 2;
  const requests = Array.from({ length: writers }, (_, writer) =>
    versions.flatMap((each) => numbers.map((number) => writeRequest(productAt(number + writer, each)))),
  );
  const load = { port, connections: writers, inFlight: 1, durationMs: writeRoundMs, staysAwake: false };
  const requestsOf = (writer: number): Buffer[] => requests[writer]!;
  return async () => (await byteLoop({ ...load, requestsOf, answerEnd: httpAnswerEnd })).perSecond;
}

function writeRequest(product: Product): Buffer {
  const body = JSON.stringify(product);
  const fields = `Host: 127.0.0.1\r\nContent-Type: application/octet-stream\r\nContent-Length: ${body.length}\r\n`;
  return Buffer.from(`POST /rpc?key=${product.sku} HTTP/1.1\r\n${fields}\r\n${body}`);
}
