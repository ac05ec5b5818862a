import type { IncomingMessage } from 'node:http';
import type { ApiContext } from './operation.ts';

// This file builds OAuth's protected resource metadata (RFC 9728), which tells the console and agents where to log in.

export const resourcePath = '/.well-known/oauth-protected-resource';

/** Returns the metadata of the resource at `path`, which is empty for the node as a whole. */
export function resourceMetadata(api: ApiContext, request: IncomingMessage, path: string): object {
  const issuers = api.issuers();
  const urls = issuers.map(({ url }) => url).filter((url) => /^https?:/i.test(url));
  return {
    resource: originOf(api, request) + path,
    authorization_servers: urls.length === 0 ? undefined : urls,
    bearer_methods_supported: ['header'],
    bitacora_console_clients: issuers.flatMap(({ name, url, consoleClient, consoleParameters: parameters }) =>
      consoleClient === undefined ? [] : [{ name, issuer: url, client_id: consoleClient, parameters }],
    ),
  };
}

/** Returns the value of `WWW-Authenticate` for a request without a valid token. */
export function bearerChallenge(api: ApiContext, request: IncomingMessage): string {
  if (api.issuers().length === 0) return 'Bearer';
  const path = /^\/mcp(\?|$)/.test(request.url ?? '') ? '/mcp' : '';
  return `Bearer resource_metadata="${originOf(api, request)}${resourcePath}${path}"`;
}

/**
 * Returns the node's origin as the client sees it, which may be a proxy's. Clients compare it with the origin that they
 * requested.
 */
export function originOf({ cluster }: ApiContext, { headers }: IncomingMessage): string {
  const isSecure = cluster.ownUrl.startsWith('https:') || headers['x-forwarded-proto'] === 'https';
  return /^[\w.:[\]-]+$/.test(headers.host ?? '') ? `http${isSecure ? 's' : ''}://${headers.host}` : cluster.ownUrl;
}
