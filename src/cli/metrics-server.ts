import { createServer, type Server } from 'node:http';
import type { Metrics } from '../runtime/metrics.ts';

export interface Health {
  readonly isReady: boolean;
  readonly details: unknown;
}

/**
 * Returns an HTTP server for `/metrics`, and for `/health` if `health` is given. It needs no login. A request for
 * `/metrics` calls `health` first, so that callback can refresh the data behind the metrics.
 */
export function metricsServer(metrics: Metrics, health?: () => Promise<Health>): Server {
  return createServer((request, response) => {
    response.setHeader('Cache-Control', 'no-cache');
    // node:http drops the bytes that arrive behind a request with `Upgrade`, so no later request can be trusted.
    if (request.headers.upgrade !== undefined) response.setHeader('Connection', 'close');
    const answer = async (): Promise<void> => {
      const isKnown = request.url === '/metrics' || (request.url === '/health' && health !== undefined);
      if (!isKnown) return void response.writeHead(404).end();
      const found = await health?.();
      if (request.url === '/metrics') {
        const text = await metrics.text();
        response.writeHead(200, { 'content-type': metrics.contentType }).end(text);
      } else {
        const body = JSON.stringify(found!.details, undefined, 2);
        response.writeHead(found!.isReady ? 200 : 503, { 'content-type': 'application/json' }).end(`${body}\n`);
      }
    };
    answer().catch(() => response.writeHead(503).end());
  });
}
