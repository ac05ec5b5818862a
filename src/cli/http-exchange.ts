import type { IncomingHttpHeaders } from 'node:http';

const connectTimeoutMs = 10_000;
const redirectStatuses = [301, 302, 303, 307, 308];
const redirectsMax = 20;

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
 * command takes to run, and copies each body several times. It follows redirects by the rules of `fetch`.
 */
export async function exchange(url: string, request: WholeRequest, redirects = 0): Promise<WholeResponse> {
  const response = await send(url, request);
  const { status, headers } = response;
  if (!redirectStatuses.includes(status) || headers.location === undefined) return response;
  if (redirects === redirectsMax) throw new Error('redirect count exceeded');
  const next = new URL(headers.location, url);
  const kept = { ...request.headers };
  if (next.origin !== new URL(url).origin) delete kept.authorization;
  const becomesGet = status === 303 || (status < 303 && request.method === 'POST');
  if (becomesGet) delete kept['content-type'];
  const { method, body, ...bare } = request;
  return exchange(next.href, { ...(becomesGet ? bare : request), headers: kept }, redirects + 1);
}

async function send(url: string, { body, ...options }: WholeRequest): Promise<WholeResponse> {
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
