import type { IssuerSettings } from '../../runtime/logins/settings.ts';
import type { ApiContext } from './operation.ts';
import type { RequestHead } from './request-head.ts';

// This file builds OAuth's protected resource metadata (RFC 9728), which tells the console and agents where to log in.

export const resourcePath = '/.well-known/oauth-protected-resource';

/** Returns the metadata of the resource at `path`, which is empty for the node as a whole. */
export function resourceMetadata(api: ApiContext, request: RequestHead, path: string): object {
  const issuers = api.issuers();
  const forAgents = agentIssuer(api, path);
  // MCP clients log in at the first server of the list, so the scopes must be that server's.
  const ordered = forAgents === undefined ? issuers : [forAgents, ...issuers.filter((each) => each !== forAgents)];
  const urls = ordered.map(({ url }) => url).filter((url) => /^https?:/i.test(url));
  return {
    resource: baseUrlOf(api, request) + path,
    authorization_servers: urls.length === 0 ? undefined : urls,
    scopes_supported: forAgents?.agentScope?.split(' '),
    bearer_methods_supported: ['header'],
    bitacora_console_clients: issuers.flatMap(({ name, url, consoleClient, consoleParameters: parameters }) =>
      consoleClient === undefined ? [] : [{ name, issuer: url, client_id: consoleClient, parameters }],
    ),
  };
}

/** Returns the value of `WWW-Authenticate` for a request without a valid token. */
export function bearerChallenge(api: ApiContext, request: RequestHead): string {
  if (api.issuers().length === 0) return 'Bearer';
  const path = /^\/mcp(\?|$)/.test(request.url ?? '') ? '/mcp' : '';
  const challenge = `Bearer resource_metadata="${baseUrlOf(api, request)}${resourcePath}${path}"`;
  const scope = agentIssuer(api, path)?.agentScope;
  return scope === undefined ? challenge : `${challenge}, scope="${scope}"`;
}

/** Returns the issuer that has scopes for agents, if the resource at `path` is MCP. */
function agentIssuer(api: ApiContext, path: string): IssuerSettings | undefined {
  return path === '/mcp' ? api.issuers().find(({ agentScope }) => agentScope !== undefined) : undefined;
}

/** Returns the node's origin, followed by the path under which a proxy serves it. */
function baseUrlOf(api: ApiContext, request: RequestHead): string {
  const prefix = /^((?:\/[\w.~%-]+)+)\/?$/.exec(String(request.headers['x-forwarded-prefix']))?.[1] ?? '';
  return originOf(api, request) + prefix;
}

/**
 * Returns the node's origin as the client sees it, which may be a proxy's. Clients compare it with the origin that they
 * requested.
 */
export function originOf({ cluster }: ApiContext, { headers }: RequestHead): string {
  const isSecure = cluster.ownUrl.startsWith('https:') || headers['x-forwarded-proto'] === 'https';
  return /^[\w.:[\]-]+$/.test(headers.host ?? '') ? `http${isSecure ? 's' : ''}://${headers.host}` : cluster.ownUrl;
}
