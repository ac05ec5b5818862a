import type { Socket } from 'node:net';
import { createSecureContext, type SecureContextOptions, type Server, type TLSSocket, type TlsOptions } from 'node:tls';
import { certificateKey } from '../runtime/access.ts';
import type { Clock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import { WatchedFiles } from '../runtime/file-watch.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Credentials } from './access/access.ts';

export interface ServerTlsOptions {
  /** API_TLS_CERT_FILE, API_TLS_KEY_FILE and API_TLS_CLIENT_CA_FILE. */
  readonly certFile: string;
  readonly keyFile: string;
  /** undefined: clients are not asked for a certificate. */
  readonly clientCaFile: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

const handshakeTimeoutMs = 10_000;

/** The certificate of all the node's ports. New connections get a new one as soon as its files have changed. */
export class ServerTls implements Service {
  readonly name = 'TLS';
  readonly #options: ServerTlsOptions;
  readonly #files: WatchedFiles;
  readonly #servers: Server[] = [];

  /** Throws a `FatalError` if the files cannot be used. */
  constructor(options: ServerTlsOptions) {
    this.#options = options;
    const { certFile, keyFile, clientCaFile } = options;
    this.#files = new WatchedFiles({
      API_TLS_CERT_FILE: certFile,
      API_TLS_KEY_FILE: keyFile,
      ...(clientCaFile !== undefined && { API_TLS_CLIENT_CA_FILE: clientCaFile }),
    });
    try {
      createSecureContext(this.#context());
    } catch (error) {
      const { message } = error as Error;
      throw new FatalError(`API_TLS_CERT_FILE and API_TLS_KEY_FILE cannot be used: ${message}`, { cause: error });
    }
  }

  async run(): Promise<void> {
    const { clock, logger } = this.#options;
    const keep = ({ message }: Error) =>
      logger.error(`the TLS files have changed but cannot be used, so the previous certificate stays: ${message}`);
    this.#files.watch(clock, {
      changed: () => {
        try {
          for (const server of this.#servers) server.setSecureContext(this.#context());
          logger.info('new connections get the new TLS certificate');
        } catch (error) {
          keep(error as Error);
        }
      },
      failed: keep,
    });
  }

  async stop(): Promise<void> {
    this.#files.stop();
  }

  /** Creates a server with what it needs for TLS, and keeps its certificate up to date. */
  serve<S extends Server>(create: (options: TlsOptions) => S): S {
    const requestCert = this.#options.clientCaFile !== undefined;
    // Whoever has no certificate can log in with a token.
    const options = { requestCert, rejectUnauthorized: false, handshakeTimeout: handshakeTimeoutMs };
    const server = create({ ...this.#context(), ...options });
    server.on('tlsClientError', ({ message }, socket) => {
      this.#options.logger.debug({ client: socket.remoteAddress }, `TLS handshake failed: ${message}`);
      // Node.js keeps the connection open when the handshake times out.
      socket.destroy();
    });
    this.#servers.push(server);
    return server;
  }

  #context(): SecureContextOptions {
    const [cert, key, ca] = this.#files.texts;
    return { cert, key, ca, minVersion: 'TLSv1.2' };
  }
}

const known = new WeakMap<Socket, Credentials>();

/** For a socket through which another thread passes on what a client sends. */
export function rememberCertificate(socket: Socket, credentials: Credentials): void {
  known.set(socket, credentials);
}

/** The name in the certificate of a client, if one of the trusted authorities has signed it. */
export function certificateOf(socket: Socket): Credentials | undefined {
  let credentials = known.get(socket);
  if (credentials === undefined) {
    if ((socket as Partial<TLSSocket>).authorized !== true) return undefined;
    // Node.js also calls a client authorized that resumes a session in which it has shown no certificate.
    const name: unknown = (socket as TLSSocket).getPeerCertificate().subject?.CN;
    if (typeof name !== 'string') return undefined;
    credentials = { key: certificateKey(name) };
    known.set(socket, credentials);
  }
  return credentials;
}
