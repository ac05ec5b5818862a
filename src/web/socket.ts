import type { Fetch, FetchOptions } from './connection.ts';

const normalClosure = 1000;
const messageTooBig = 1009;

/** The response of a WebSocket whose queries the node has accepted. */
export interface SocketResponse extends Response {
  /**
   * Sends a later message. Calls `reopen` if the node closes the socket because the message is too long. An HTTP
   * stream lacks this member.
   */
  send?: ((message: string, reopen: () => void) => void) | undefined;
}

/**
 * Returns a `fetch` for live results. In a browser it prefers a WebSocket. A browser allows only six HTTP connections
 * to a host for all tabs together, and an HTTP stream would occupy one of them.
 */
export function socketOrStream(silenceMs: number): Fetch {
  // The time limit for opening a WebSocket. It is short for the first attempt, so that the client quickly falls back to
  // HTTP if a proxy never answers the handshake. It is raised below for later attempts, because browsers delay a
  // handshake by up to 5 s after many failures.
  let openWithinMs = silenceMs / 10;
  let hasSocketWorked = false;
  let prefersStream = false;
  return async (url, options) => {
    if ('location' in globalThis && !prefersStream) {
      const response = await fetchBySocket(url, options, openWithinMs, silenceMs / 2).catch(() => undefined);
      options.signal.throwIfAborted();
      openWithinMs = silenceMs / 4;
      hasSocketWorked ||= response?.ok === true;
      // If the WebSocket gets a 401 and has never worked, fall back to an HTTP stream. A proxy may be adding or
      // exchanging tokens, which it cannot do inside a WebSocket.
      if (response && (response.status !== 401 || hasSocketWorked)) return response;
    }
    prefersStream = false;
    const response = await fetch(url, options);
    prefersStream = response.ok && !hasSocketWorked;
    return response;
  };
}

/**
 * Sends the request over a WebSocket, and returns the node's messages as a streamed `Response`. The first message is an
 * empty line if the node accepts the request, and an error otherwise. Rejects if the socket does not open in time, or
 * the first message is late.
 */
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
        const response: SocketResponse = new Response(new ReadableStream({ start, cancel: () => end() }));
        response.send = (message, reopen) => {
          socket.onclose = ({ code }) => (code === messageTooBig ? reopen() : end(code === normalClosure));
          socket.send(message);
        };
        resolve(response);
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
