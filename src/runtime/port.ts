import type { Server } from 'node:net';
import { FatalError } from './errors.ts';
import type { Logger } from './logger.ts';
import { noteConnection } from './turns.ts';

export interface ListenOptions {
  readonly host: string;
  /** The port to open, or 0 for any free port. */
  readonly port: number;
  /**
   * Whether other threads listen on the port too. The system then gives each some of the connections. This needs
   * Node.js 22.12.
   */
  readonly reusePort?: boolean;
  /** The option that sets the port, named in the error when it is in use. */
  readonly portOption: string;
  /** The server's name in log lines, such as `HTTP server`. */
  readonly name: string;
  readonly logger: Logger;
}

/** Opens a port. Rejects with a `FatalError` if that fails; later errors of the server are logged. */
export function listen(
  server: Server,
  { host, port, reusePort, portOption, name, logger }: ListenOptions,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: NodeJS.ErrnoException) => reject(listenError(error, host, port, portOption));
    server.once('error', fail);
    server.on('connection', noteConnection);
    const address = { host, port, ...(reusePort && { reusePort }) };
    server.listen(address, () => {
      server.off('error', fail);
      server.on('error', (error) => logger.error({ err: error }, `${name} failed`));
      resolve();
    });
  });
}

function listenError(error: NodeJS.ErrnoException, host: string, port: number, portOption: string): FatalError {
  switch (error.code) {
    case 'EADDRINUSE':
      return new FatalError(`port ${port} is in use: set ${portOption} to another one`, { cause: error });
    case 'EACCES':
      return new FatalError(`this user may not open port ${port}: set ${portOption} to another one`, {
        cause: error,
      });
    default:
      return new FatalError(`cannot listen on ${host}:${port} (${error.message}): set API_HOST or ${portOption}`, {
        cause: error,
      });
  }
}
