import type { Fetch, FetchOptions } from './connection.ts';

const normalClosure = 1000;

/**
 * Returns a `fetch` for live results. In a browser it prefers a WebSocket, because a stream would take one of the six connections that all
 * tabs together have to a host.
 */
export function socketOrStream(silenceMs: number): Fetch {
  // Some proxies never answer a handshake, so the first wait is short. After many failures, browsers delay a handshake by up to 5 s.
  let openWithinMs = silenceMs / 10;
  let hasSocketWorked = false;
  let prefersStream = false;
  return async (url, options) => {
    if ('location' in globalThis && !prefersStream) {
      const response = await fetchBySocket(url, options, openWithinMs, silenceMs / 2).catch(() => undefined);
      options.signal.throwIfAborted();
      openWithinMs = silenceMs / 4;
      hasSocketWorked ||= response?.ok === true;
      // After a 401, try a stream: a proxy that adds or exchanges tokens cannot do that inside a WebSocket.
      if (response && (response.status !== 401 || hasSocketWorked)) return response;
    }
    prefersStream = false;
    const response = await fetch(url, options);
    prefersStream = response.ok && !hasSocketWorked;
    return response;
  };
}

/** Rejects unless the socket opens and the node's first message comes in time. That message is an empty line, or else the refusal. */
function fetchBySocket(
  url: string,
  { headers, body, signal }: FetchOptions,
  openWithinMs: number,
  answerWithinMs: number,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const socket = new WebSocket(url.replace('http', 'ws'));
    let lines: ReadableStreamDefaultController<Uint8Array> | undefined;
    const end = (isComplete?: boolean) => {
      clearTimeout(timer);
      socket.onmessage = socket.onclose = socket.onerror = null;
      socket.close();
      const error = new Error('The WebSocket has closed.');
      if (isComplete) lines?.close();
      else lines?.error(error);
      reject(error);
    };
    let timer = setTimeout(end, openWithinMs);
    signal.addEventListener('abort', () => end());
    socket.onerror = () => end();
    socket.onclose = ({ code }) => end(code === normalClosure);
    socket.onopen = () => {
      clearTimeout(timer);
      // Some proxies accept a handshake and pass on no messages.
      timer = setTimeout(end, answerWithinMs);
      socket.send(`${headers.get('Authorization') ?? ''}\n${new TextDecoder().decode(body!)}`);
    };
    socket.onmessage = ({ data }) => {
      if (lines) {
        lines.enqueue(new TextEncoder().encode(data));
      } else if (data === '\n') {
        clearTimeout(timer);
        const start = (controller: typeof lines) => {
          lines = controller;
        };
        resolve(new Response(new ReadableStream({ start, cancel: () => end() })));
      } else {
        resolve(refusalOf(data));
        end();
      }
    };
  });
}

/** Turns the node's refusal into a `Response`. Rejects if the message did not come from a node. */
async function refusalOf(message: string): Promise<Response> {
  const { status = 0, retryAfter = 0 } = JSON.parse(message);
  return new Response(message, {
    status,
    headers: { 'Content-Type': 'application/problem+json', 'Retry-After': retryAfter },
  });
}
