import { type KeyObject, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { IssuerSettings } from '../../../src/runtime/logins/settings.ts';
import { keyPair } from '../nodes/key-pair.ts';

export interface SigningKey {
  readonly kid: string;
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject;
}

export function signingKey(kid: string): SigningKey {
  return { kid, ...keyPair('ec') };
}

/** Returns the part of a JWT that its signature covers. */
export function unsignedJwt(header: object, claims: object): string {
  return [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
}

/** An identity provider on loopback, with OIDC discovery and a JWKS. It signs any claims, with ES256 or Ed25519. */
export class TestIssuer {
  /** The JWKS has these keys, and the last one signs. */
  keys: SigningKey[] = [signingKey('key-1')];
  /** Counts the requests for the discovery document, with which each fetch of the keys begins. */
  fetches = 0;
  /** While this is set, every request gets 503. */
  isDown = false;
  /** These members replace those of the discovery document. */
  discovery: object = {};
  /** Set this to the node's clock if that is not the system's. */
  nowMs: () => number = Date.now;
  readonly audience = 'bitacora';
  url = '';
  #made = 1;
  #server = createServer();
  readonly #respond: RequestListener = (request, response) => {
    const isDiscovery = request.url === '/.well-known/openid-configuration';
    if (isDiscovery) this.fetches += 1;
    const body = isDiscovery ? { issuer: this.url, jwks_uri: `${this.url}/keys`, ...this.discovery } : this.jwks;
    response.writeHead(this.isDown ? 503 : 200, { 'Content-Type': 'application/json' });
    response.end(this.isDown ? '' : JSON.stringify(body));
  };

  static async start(tls?: { key: Buffer; cert: Buffer }): Promise<TestIssuer> {
    const issuer = new TestIssuer();
    if (tls !== undefined) issuer.#server = createTlsServer(tls);
    await once(issuer.#server.on('request', issuer.#respond).listen(0, '127.0.0.1'), 'listening');
    issuer.url = `${tls ? 'https' : 'http'}://127.0.0.1:${(issuer.#server.address() as AddressInfo).port}`;
    return issuer;
  }

  get jwks(): object {
    return { keys: this.keys.map(({ kid, publicKey }) => ({ ...publicKey.export({ format: 'jwk' }), kid })) };
  }

  /** Returns an item for the option `issuers` of `Access` and of the test rigs. */
  settings(name = 'acme'): IssuerSettings {
    return { name, url: this.url, audience: this.audience };
  }

  /** Returns a line for CONFIG_FILE. */
  yaml(name = 'acme'): string {
    return `issuers: { ${name}: { url: "${this.url}", audience: ${this.audience} } }\n`;
  }

  /**
   * Returns the claims of a valid token of the user "ana" for an hour, with these changes. An undefined value removes a
   * claim.
   */
  claims(changes: object = {}): object {
    const iat = Math.floor(this.nowMs() / 1_000);
    return { iss: this.url, aud: this.audience, sub: 'ana', iat, exp: iat + 3_600, ...changes };
  }

  token(changes: object = {}, { kid, privateKey: key } = this.keys.at(-1)!, header: object = {}): string {
    const [alg, hash] = key.asymmetricKeyType === 'ed25519' ? ['EdDSA', null] : ['ES256', 'sha256'];
    const unsigned = unsignedJwt({ alg, kid, ...header }, this.claims(changes));
    const signature = sign(hash, Buffer.from(unsigned), { key, dsaEncoding: 'ieee-p1363' });
    return `${unsigned}.${signature.toString('base64url')}`;
  }

  /** Adds a key, which signs from now on. */
  rotate(): void {
    this.#made += 1;
    this.keys.push(signingKey(`key-${this.#made}`));
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await once(this.#server.close(), 'close');
  }
}

export function bearer(token: string): { Authorization: string } {
  return { Authorization: `Bearer ${token}` };
}
