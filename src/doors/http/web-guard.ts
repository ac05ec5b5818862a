import type { ServerResponse } from 'node:http';
import { isIP } from 'node:net';
import { BitacoraError } from '../../runtime/errors.ts';
import type { RequestHead } from './request-head.ts';
import type { Reply } from './transport/plain-response.ts';

export interface WebGuardOptions {
  /** `host:port` under which other nodes reach this one. */
  readonly nodeId: string;
  /**
   * Whether the `Host` header may have any name. That is the case if tokens protect the node, or if everybody may read
   * and write anyway.
   */
  readonly anyHost: boolean;
  readonly allowedOrigins: readonly string[];
}

/**
 * Refuses requests from web pages whose origin is not allowed. A page can make a visitor's browser send requests to the
 * visitor's machine and network, so without this check any page could write to a node on a developer's laptop.
 *
 * Browsers say where a request comes from: in `Sec-Fetch-Site`, which they send to localhost and over TLS, and in
 * `Origin`, which they send with everything but simple reads. Neither helps if a page's host name begins to resolve to
 * the node's address (DNS rebinding), since the browser then takes the node for the page's own server. `Host` still has
 * the page's name, so the guard checks it too.
 */
export class WebGuard {
  readonly #nodeName: string;
  readonly #anyHost: boolean;
  readonly #allowedOrigins: readonly string[];
  /** Caches the last accepted `Host`, because nearly all requests have the same one. */
  #checkedHost: string | undefined;

  constructor({ nodeId, anyHost, allowedOrigins }: WebGuardOptions) {
    this.#nodeName = nameOf(nodeId);
    this.#anyHost = anyHost;
    this.#allowedOrigins = allowedOrigins;
  }

  /**
   * Checks a request's host and origin, and throws `host_not_allowed` or `origin_not_allowed`. For programs other than
   * browsers, only `Host` is checked. An allowed origin gets the CORS headers. Returns `preflight` if the request is
   * the CORS preflight of such an origin. With `mayBeLink`, any site may lead the user to the node by a link.
   * `response` is needed only if the request has `Origin`, and such a request never bypasses node:http.
   */
  admit({ method, headers }: RequestHead, response?: Reply, mayBeLink = method === 'GET'): 'preflight' | undefined {
    const { host, origin, 'sec-fetch-site': site } = headers;
    if (host !== undefined) this.#checkHost(host);
    if (origin !== undefined && this.#allowedOrigins.includes(origin)) {
      for (const [name, value] of Object.entries(corsFields)) (response as ServerResponse).setHeader(name, value);
      (response as ServerResponse).setHeader('Access-Control-Allow-Origin', origin);
      return method === 'OPTIONS' && headers['access-control-request-method'] !== undefined ? 'preflight' : undefined;
    }
    if (site === undefined) {
      if (origin === undefined || origin === `http://${host}` || origin === `https://${host}`) return;
    } else if (site === 'same-origin' || site === 'none') {
      // "none": the user typed the address or opened a bookmark.
      return;
    } else if (mayBeLink && headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document') {
      // The user followed a link to the node. That is safe, because the browser hides the response from the page with
      // the link.
      return;
    }
    const page = origin === undefined || origin === 'null' ? 'another site' : JSON.stringify(origin.slice(0, 200));
    throw new BitacoraError(
      'origin_not_allowed',
      `A web page of ${page} sent this request. Call the API from a server instead, or name the origin of the page in ALLOWED_ORIGINS.`,
    );
  }

  /** Throws `host_not_allowed` unless the node accepts requests for this host name. */
  #checkHost(host: string): void {
    if (host === this.#checkedHost) return;
    if (!this.#anyHost) this.#checkName(host);
    this.#checkedHost = host;
  }

  #checkName(host: string): void {
    const name = nameOf(host);
    if (name === 'localhost' || name === this.#nodeName || isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0) return;
    throw new BitacoraError(
      'host_not_allowed',
      `The request is for ${JSON.stringify(name.slice(0, 200))}, which this node does not know as its own name. ` +
        'Use localhost or an IP address, set NODENAME to that name, or use ACCESS_FILE or ALLOW_ANONYMOUS=true, which accept every name.',
    );
  }
}

/** The CORS headers for allowed origins. Browsers cache the result of a preflight for `Max-Age` seconds. */
const corsFields = {
  'Access-Control-Allow-Methods': 'GET, HEAD, PUT, POST, PATCH, DELETE',
  'Access-Control-Allow-Headers':
    'Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, Bitacora-Position, Bitacora-Topic-Id, MCP-Protocol-Version, Mcp-Method, Mcp-Name',
  'Access-Control-Expose-Headers': '*',
  'Access-Control-Max-Age': '600',
  Vary: 'Origin',
};

/** Returns the host of `host:port`, in lower case. */
function nameOf(host: string): string {
  return host.replace(/:\d*$/, '').toLowerCase();
}
