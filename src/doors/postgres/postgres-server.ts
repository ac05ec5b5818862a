import type { Socket } from 'node:net';
import { createServer } from 'node:tls';
import { SocketServer, type SocketServerOptions } from '../socket-server.ts';
import { type ConnectionOptions, PostgresConnection } from './connection.ts';
import type { Sql } from './session.ts';

/** The protocols that TLS offers. HTTP is among them so that an HTTPS client on the wrong port gets a helpful error. */
const ALPNProtocols = ['postgresql', 'http/1.1'];

/** Serves clients of PostgreSQL. */
export class PostgresServer extends SocketServer<PostgresConnection> {
  readonly #shared: Omit<ConnectionOptions, 'socket'>;

  constructor(options: SocketServerOptions & { readonly sql: Sql }) {
    // The port listens without TLS, because most clients first ask for TLS in plain text. Each connection is upgraded
    // later.
    super('SQL server', 'BITACORA_SQL_PORT', { ...options, tls: undefined });
    const { connections } = this;
    const tls = options.tls?.serve((more) => createServer({ ...more, ALPNProtocols }, (socket) => this.admit(socket)));
    const secure = (socket: Socket, connection: PostgresConnection): void => {
      connections.delete(connection);
      tls!.emit('connection', socket);
    };
    this.#shared = { ...options, connections, memory: options.tables.memory, secure: tls && secure };
    options.metrics.gauge('bitacora_sql_connections', 'Open connections of the SQL port.', () => connections.size);
  }

  protected override open(socket: Socket): PostgresConnection {
    return new PostgresConnection({ ...this.#shared, socket });
  }
}
