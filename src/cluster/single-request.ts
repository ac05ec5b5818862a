import { get, type IncomingMessage } from 'node:http';
import { get as getWithTls } from 'node:https';
import type { Clock } from '../runtime/clock.ts';
import type { PeerHttp } from './peer-http.ts';

/** Sends a GET on a connection of its own. A node without peers asks only itself, and need not load undici for that. */
export function singleRequests(url: string, clock: Clock): Pick<PeerHttp, 'send'> {
  return {
    send: ({ path, accept, timeoutMs, bodyBytesMax }) =>
      new Promise((resolve, reject) => {
        const request = (url.startsWith('https:') ? getWithTls : get)(url + path, {
          agent: false,
          headers: { accept },
        });
        const fail = (error: Error): void => {
          cancel();
          reject(error);
          request.destroy();
        };
        const cancel = clock.after(timeoutMs, () => fail(new Error(`no response within ${timeoutMs} ms`)));
        request.on('error', fail).on('response', (response: IncomingMessage) => {
          const chunks: Buffer[] = [];
          let bytes = 0;
          response.on('error', fail).on('data', (chunk: Buffer) => {
            chunks.push(chunk);
            bytes += chunk.length;
            if (bytes > bodyBytesMax) fail(new Error(`the response has more than ${bodyBytesMax} bytes`));
          });
          response.on('end', () => {
            cancel();
            resolve({ status: response.statusCode!, headers: response.headers, body: Buffer.concat(chunks) });
          });
        });
      }),
  };
}
