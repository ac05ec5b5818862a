import { randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { keyPair } from '../nodes/key-pair.ts';

export interface TokenRequest {
  readonly path: string;
  /** `id:secret` as it was sent. */
  readonly client: string;
  readonly form: Readonly<Record<string, string>>;
}

export const client = { username: 'shop', password: 'secret-of-the-shop' } as const;

/** An OAuth server for the client credentials grant. It signs JSON Web Tokens, and has its public key at /jwks. */
export class TokenEndpoint {
  /** The `exp` of a token is so far away. */
  lifetimeS = 3_600;
  /** Answers token requests instead of the usual way, or never. */
  answer: ((response: ServerResponse, request: TokenRequest) => void) | undefined;
  readonly requests: TokenRequest[] = [];
  readonly issued: string[] = [];
  readonly #keys = keyPair('rsa');
  readonly #server: Server = createServer((request, response) => void this.#serve(request, response).catch(() => {}));
  #port = 0;

  get origin(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  get tokenUrl(): string {
    return `${this.origin}/token`;
  }

  /** After `stop`, it listens on the same port again. */
  async start(): Promise<this> {
    if (!this.#server.listening) await once(this.#server.listen(this.#port, '127.0.0.1'), 'listening');
    this.#port = (this.#server.address() as AddressInfo).port;
    return this;
  }

  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  token(lifetimeS = this.lifetimeS, claims: object = {}): string {
    const nowS = Math.floor(Date.now() / 1_000);
    const parties = { iss: this.origin, sub: client.username, aud: 'kafka' };
    const all = { ...parties, iat: nowS, exp: nowS + lifetimeS, jti: randomUUID(), ...claims };
    const signed = [{ alg: 'RS256', kid: 'only' }, all]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    this.issued.push(`${signed}.${sign('sha256', Buffer.from(signed), this.#keys.privateKey).toString('base64url')}`);
    return this.issued.at(-1)!;
  }

  /** The usual answer to the right client. */
  grant(response: ServerResponse, lifetimeS = this.lifetimeS): void {
    response.end(
      JSON.stringify({ access_token: this.token(lifetimeS), token_type: 'Bearer', expires_in: this.lifetimeS }),
    );
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    if (incoming.url === '/jwks') {
      const key = { ...this.#keys.publicKey.export({ format: 'jwk' }), kid: 'only', use: 'sig', alg: 'RS256' };
      response.end(JSON.stringify({ keys: [key] }));
      return;
    }
    const request = {
      path: incoming.url!,
      client: Buffer.from(incoming.headers.authorization?.slice('Basic '.length) ?? '', 'base64').toString(),
      form: Object.fromEntries(new URLSearchParams(await text(incoming))),
    };
    this.requests.push(request);
    if (this.answer !== undefined) this.answer(response, request);
    else if (request.client === `${client.username}:${client.password}`) this.grant(response);
    else response.writeHead(401).end(JSON.stringify({ error: 'invalid_client', error_description: request.client }));
  }
}
