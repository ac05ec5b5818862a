import { createServer, type IncomingHttpHeaders, type RequestListener, type ServerResponse } from 'node:http';
import { createServer as createTlsServer, type ServerOptions } from 'node:https';
import type { AddressInfo } from 'node:net';

type Script = object | ((response: ServerResponse) => void);

export interface ScriptedRegistry {
  readonly url: string;
  /**
   * What it returns at each path: JSON, or whatever a test makes of the response. A path without a query also stands
   * for those with one. 404 for the rest.
   */
  readonly answers: Record<string, Script>;
  /** The paths that were asked for. */
  readonly asked: string[];
  /** The headers `Authorization` that came with them. */
  readonly logins: (string | undefined)[];
  /** All their headers. */
  readonly headers: IncomingHttpHeaders[];
  /** While it is down, connections break off. */
  isDown: boolean;
  stop(): Promise<void>;
}

/** A schema registry that returns what a test says, over TLS if there is a certificate in PEM. */
export async function scriptedRegistry(
  answers: Record<string, Script> = {},
  tls?: ServerOptions,
): Promise<ScriptedRegistry> {
  const respond: RequestListener = (request, response) => {
    const path = request.url!.slice(1);
    registry.asked.push(path);
    registry.logins.push(request.headers.authorization);
    registry.headers.push(request.headers);
    const answer = registry.answers[path] ?? registry.answers[path.split('?')[0]!];
    if (registry.isDown) request.socket.destroy();
    else if (typeof answer === 'function') answer(response);
    else response.writeHead(answer === undefined ? 404 : 200).end(JSON.stringify(answer ?? { error_code: 40403 }));
  };
  const server = tls === undefined ? createServer(respond) : createTlsServer(tls, respond);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const registry: ScriptedRegistry = {
    url: `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    answers,
    asked: [],
    logins: [],
    headers: [],
    isDown: false,
    stop: () => {
      server.closeAllConnections();
      return new Promise((resolve) => server.close(() => resolve()));
    },
  };
  return registry;
}

/** A schema as a registry returns it. */
export function registered(schema: unknown, more: object = {}): object {
  return { schema: typeof schema === 'string' ? schema : JSON.stringify(schema), ...more };
}
