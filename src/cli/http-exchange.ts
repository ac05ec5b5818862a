import type { IncomingHttpHeaders } from 'node:http';

const connectTimeoutMs = 10_000;

export interface WholeRequest {
  readonly method?: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal?: AbortSignal;
}

export interface WholeResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

/**
 * Sends a request and reads the whole response. It uses node:http, because `fetch` takes longer to load than a short
 * command takes to run, and copies each body several times.
 */
export async function exchange(url: string, { body, ...options }: WholeRequest): Promise<WholeResponse> {
  const { request } = await (/^https:/i.test(url) ? import('node:https') : import('node:http'));
  return new Promise((resolve, reject) => {
    const sent = request(url, options, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', reject);
      response.on('end', () => {
        resolve({ status: response.statusCode!, headers: response.headers, text: Buffer.concat(chunks).toString() });
      });
    });
    sent.on('error', reject).once('socket', (socket) => {
      if (!socket.connecting) return;
      const giveUp = (): void => {
        sent.destroy(Object.assign(new Error('the connection has timed out'), { code: 'CONNECT_TIMEOUT' }));
      };
      const timer = setTimeout(giveUp, connectTimeoutMs);
      for (const event of ['connect', 'close']) socket.once(event, () => clearTimeout(timer));
    });
    sent.end(body);
  });
}
