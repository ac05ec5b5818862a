import type { Socket } from 'node:net';
import { Slab } from '../../client/wire/outbox.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { SocketServer, type SocketServerOptions } from '../socket-server.ts';
import { CallMemory } from './call-memory.ts';
import { AvroConnection, type ConnectionOptions } from './connection.ts';
import { databaseMessages, originalMessages } from './messages.ts';
import { CallMetrics } from './metrics.ts';
import { Handshakes } from './protocols.ts';

/**
 * The size limit of an Avro message. If the largest allowed value plus `aroundValueBytes` is more than this, that sum
 * is the limit instead.
 */
const batchBytes = 16 * 1024 * 1024;
const aroundValueBytes = 256 * 1024;
const callsMax = 1_024;
const waitsMax = 10_000;
const responseBytesMax = 4 * 1024 * 1024;
/** Requests in progress cannot give way, so they get only this share of working memory. */
const callsShare = 1 / 2;
const handshakeTimeoutMs = 60_000;
const messageTimeoutMs = 60_000;
/**
 * An idle connection is closed after this time, the default of Kafka's connections.max.idle.ms. It is long, because
 * clients keep their connections open, and reconnect by themselves.
 */
const idleTimeoutMs = 600_000;

/**
 * Serves binary clients: Avro RPC in its Netty framing, with the database's protocol and that of the original bitacora.
 */
export class AvroServer extends SocketServer<AvroConnection> {
  readonly #shared: Omit<ConnectionOptions, 'socket' | 'handshakes'>;
  readonly #handshakes: () => Handshakes;

  constructor(options: SocketServerOptions) {
    super('Avro server', 'AVRO_PORT', options);
    const { tables, access, http, clock, logger, metrics } = options;
    const messageBytesMax = Math.max(batchBytes, tables.first.valueBytesMax + aroundValueBytes);
    this.#handshakes = onDemand(() => new Handshakes([databaseMessages(clock, messageBytesMax), originalMessages()]));
    this.#shared = {
      tables,
      access,
      limits: {
        messageBytesMax,
        callsMax,
        waitsMax,
        callBytesMax: 2 * messageBytesMax,
        allCallBytesMax: callsShare * tables.memory.bytesMax,
        responseBytesMax,
        handshakeTimeoutMs,
        messageTimeoutMs,
        idleTimeoutMs,
      },
      memory: tables.memory,
      calls: new CallMemory(tables.memory),
      slab: new Slab(),
      http,
      clock,
      logger,
      metrics: new CallMetrics(metrics, () => this.connections.size),
    };
  }

  protected override open(socket: Socket): AvroConnection {
    return new AvroConnection({ ...this.#shared, handshakes: this.#handshakes(), socket });
  }
}
