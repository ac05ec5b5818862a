import type { Socket } from 'node:net';
import { createSecureContext, type SecureContextOptions, type Server, type TLSSocket, type TlsOptions } from 'node:tls';
import type { Credentials } from '../node/access.ts';
import { certificateKey } from '../runtime/access.ts';
import type { Clock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import { WatchedFiles } from '../runtime/file-watch.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import { type Trouble, trouble } from '../runtime/troubles.ts';
import { destroyOnHiddenReset } from './socket-reset.ts';

export interface ServerTlsOptions {
  /** The path from API_TLS_CERT_FILE. The next two paths are from API_TLS_KEY_FILE and API_TLS_CLIENT_CA_FILE. */
  readonly certFile: string;
  readonly keyFile: string;
  /** The authorities for client certificates. If it is undefined, clients are not asked for a certificate. */
  readonly clientCaFile: string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

const handshakeTimeoutMs = 10_000;

/** The certificate for all ports of the node. When its files change, new connections get the new certificate. */
export class ServerTls implements Service {
  readonly name = 'TLS';
  troubles: readonly Trouble[] = [];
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
    const keep = ({ message }: Error): void => {
      const problem = 'the TLS files have changed but cannot be used, so the previous certificate stays';
      this.troubles = [trouble('certificate_ignored', problem)];
      logger.error(`${problem}: ${message}`);
    };
    this.#files.watch(clock, {
      changed: () => {
        try {
          for (const server of this.#servers) server.setSecureContext(this.#context());
          this.troubles = [];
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

  /**
   * Calls `create` with the TLS options and returns its server. The server's certificate is replaced whenever the files
   * change.
   */
  serve<S extends Server>(create: (options: TlsOptions) => S): S {
    const requestCert = this.#options.clientCaFile !== undefined;
    // A client without a valid certificate is not rejected, because it can still log in with a token.
    const options = { requestCert, rejectUnauthorized: false, handshakeTimeout: handshakeTimeoutMs };
    const server = create({ ...this.#context(), ...options });
    server.on('tlsClientError', ({ message }, socket) => {
      this.#options.logger.debug({ client: socket.remoteAddress }, `TLS handshake failed: ${message}`);
      // Close the socket here, because Node.js keeps it open when the handshake times out.
      socket.destroy();
    });
    server.on('secureConnection', destroyOnHiddenReset);
    this.#servers.push(server);
    return server;
  }

  #context(): SecureContextOptions {
    const [cert, key, ca] = this.#files.texts;
    return { cert, key, ca, minVersion: 'TLSv1.2' };
  }
}

const known = new WeakMap<Socket, Credentials>();

/**
 * Records a client's certificate for a socket that is not the TLS socket itself, but relays the client's bytes from
 * another thread.
 */
export function rememberCertificate(socket: Socket, credentials: Credentials): void {
  known.set(socket, credentials);
}

/**
 * Returns the credentials of the client's certificate. Returns undefined if there is no certificate, it is not trusted,
 * or it has no common name.
 */
export function certificateOf(socket: Socket): Credentials | undefined {
  let credentials = known.get(socket);
  if (credentials === undefined) {
    if ((socket as Partial<TLSSocket>).authorized !== true) return undefined;
    // The certificate may be missing: Node.js also sets `authorized` when a client resumes a session in which it showed
    // no certificate.
    const name: unknown = (socket as TLSSocket).getPeerCertificate().subject?.CN;
    if (typeof name !== 'string') return undefined;
    credentials = { key: certificateKey(name) };
    known.set(socket, credentials);
  }
  return credentials;
}
