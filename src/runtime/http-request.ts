import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import { type RequestOptions, request as tlsRequest } from 'node:https';
import type { Clock } from './clock.ts';

export interface HttpRequest extends RequestOptions {
  readonly body?: string;
  readonly responseBytesMax: number;
  /** Whether to send the request again if a connection that was kept alive turns out to have ended. */
  readonly mayRepeat?: () => boolean;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** The body is undefined if it has more than `responseBytesMax` bytes. Its rest is then not read. */
  readonly body: Buffer | undefined;
}

/**
 * Sends one request with node:http, and reads the whole response. It follows no redirects, because they could send a
 * secret to another server.
 */
export async function sendRequest(url: string, what: HttpRequest): Promise<HttpResponse> {
  const { body, responseBytesMax, mayRepeat, ...options } = what;
  const target = new URL(url);
  const sent = (target.protocol === 'https:' ? tlsRequest : request)(target, options);
  let response: IncomingMessage;
  try {
    response = await new Promise((resolve, reject) => sent.on('response', resolve).on('error', reject).end(body));
  } catch (error) {
    // Load balancers silently drop idle connections. So a reset of a reused connection does not mean that the server is
    // down.
    const isStale = sent.reusedSocket && ['ECONNRESET', 'EPIPE'].includes((error as NodeJS.ErrnoException).code!);
    if (isStale && mayRepeat?.()) return sendRequest(url, what);
    throw error;
  }
  const head = { status: response.statusCode!, headers: response.headers };
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > responseBytesMax) return { ...head, body: undefined };
    chunks.push(chunk);
  }
  return { ...head, body: Buffer.concat(chunks) };
}

/** Like `sendRequest`, but rejects unless the whole response has arrived within `timeoutMs`. */
export async function sendWithin(
  url: string,
  what: HttpRequest,
  timeoutMs: number,
  clock: Clock,
): Promise<HttpResponse> {
  const timeout = new AbortController();
  const cancel = clock.after(timeoutMs, () => timeout.abort());
  try {
    return await sendRequest(url, { ...what, signal: timeout.signal });
  } catch (error) {
    throw timeout.signal.aborted ? new Error(`no response within ${timeoutMs} ms`) : error;
  } finally {
    cancel();
  }
}
