import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { Slab } from '../../../src/client/wire/outbox.ts';
import { ownProtocol } from '../../../src/client/wire/protocol.ts';
import { CallMemory } from '../../../src/doors/avro/call-memory.ts';
import { AvroConnection, type ConnectionLimits } from '../../../src/doors/avro/connection.ts';
import { CallMetrics } from '../../../src/doors/avro/metrics.ts';
import type { Handler, ServedProtocol } from '../../../src/doors/avro/protocols.ts';
import { Handshakes } from '../../../src/doors/avro/protocols.ts';
import type { Access } from '../../../src/node/access.ts';
import type { ClientTables } from '../../../src/node/tables.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { WorkingMemory } from '../../../src/runtime/working-memory.ts';
import type { TableApi } from '../../../src/table/api/table-api.ts';
import { FakeClock, settled } from '../fakes/fake-clock.ts';
import { keepingLogger } from '../rigs/replica-rig.ts';
import { framed } from './avro-bytes.ts';

/** The server's end of a connection without a network. The test is the other end. */
export class ScriptedSocket extends Duplex {
  /** Whether the client reads. */
  isRead = true;
  #received: Buffer[] = [];
  #untaken: { chunk: Buffer; done: () => void } | undefined;
  #room: () => void = () => {};
  /** Whether the server has closed its side, and the client has read everything. */
  hasEnded = false;

  constructor() {
    super({ allowHalfOpen: true, readableHighWaterMark: 1, writableHighWaterMark: 100 });
  }

  override _read(): void {
    this.#room();
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#untaken = { chunk, done };
    if (this.isRead) this.takeOne();
  }

  override _final(done: () => void): void {
    this.hasEnded = true;
    done();
  }

  /** The client reads one write of the server. */
  takeOne(): void {
    const untaken = this.#untaken;
    this.#untaken = undefined;
    if (untaken === undefined) return;
    this.#received.push(Buffer.from(untaken.chunk));
    untaken.done();
  }

  /** The client reads everything from now on. */
  readOn(): void {
    this.isRead = true;
    this.takeOne();
  }

  /** Everything that the client has read. */
  get received(): Buffer {
    this.#received = [Buffer.concat(this.#received)];
    return this.#received[0]!;
  }

  /** Sends bytes as one chunk, and resolves when the server has read them. */
  async send(bytes: Uint8Array): Promise<void> {
    if (this.destroyed) return;
    // A copy, because a socket's chunks have memory of their own.
    if (this.push(Buffer.from(bytes))) return;
    await new Promise<void>((resolve) => {
      this.#room = resolve;
      this.once('close', resolve);
    });
  }

  /** The client closes its side. */
  finish(): void {
    this.push(null);
  }
}

const smallLimits: Omit<ConnectionLimits, 'allCallBytesMax'> = {
  messageBytesMax: 10_000,
  callsMax: 4,
  waitsMax: 6,
  callBytesMax: 20_000,
  responseBytesMax: 2_000,
  handshakeTimeoutMs: 10_000,
  messageTimeoutMs: 20_000,
  idleTimeoutMs: 100_000,
};

export interface ConnectionRigOptions {
  readonly limits?: Partial<ConnectionLimits>;
  readonly heldBytesMax?: number;
  readonly heldCallBytesMax?: number;
  /** Of the original protocol: those that the test calls. */
  readonly handlers?: Readonly<Record<string, Handler['run']>>;
  /** For handlers that use them. */
  readonly tables?: ClientTables;
  readonly served?: readonly [ServedProtocol, ...ServedProtocol[]];
}

const noTables: ClientTables = { named: () => ({ checkHasBytes: () => {} }) as TableApi };

/** Connections of one server without a network, with small limits. */
export class ConnectionRig {
  readonly clock = new FakeClock();
  readonly lines: string[] = [];
  readonly limits: ConnectionLimits;
  readonly memory: WorkingMemory;
  readonly calls: CallMemory;
  readonly handshakes: Handshakes;
  readonly #slab = new Slab();
  readonly #metrics = new Metrics({ process: false });
  readonly #callMetrics: CallMetrics;
  readonly #open = new Set<AvroConnection>();
  readonly #tables: ClientTables;

  constructor({
    limits = {},
    heldBytesMax,
    heldCallBytesMax,
    handlers = {},
    served,
    tables = noTables,
  }: ConnectionRigOptions = {}) {
    this.limits = { ...smallLimits, ...limits, allCallBytesMax: heldCallBytesMax ?? 1_000_000 };
    this.memory = new WorkingMemory(heldBytesMax, this.clock);
    this.calls = new CallMemory(this.memory);
    const protocol = ownProtocol('rpc.avpr');
    const named = Object.entries(handlers).map(([name, run]) => [name, { needs: 'read', run }] as const);
    this.handshakes = new Handshakes(
      served ?? [{ protocol, handlers: Object.fromEntries(named), failureOf: ({ message }) => message }],
    );
    this.#tables = tables;
    this.#callMetrics = new CallMetrics(this.#metrics, () => this.#open.size);
  }

  /** The bytes of incomplete messages and unsent responses. */
  get heldBytes(): number {
    return this.memory.bytesOf('connections') - this.calls.bytes;
  }

  open(handshakes = this.handshakes, access?: Access): { socket: ScriptedSocket; connection: AvroConnection } {
    const socket = new ScriptedSocket();
    const connection = new AvroConnection({
      socket: socket as unknown as Socket,
      tables: this.#tables,
      access,
      handshakes,
      limits: this.limits,
      memory: this.memory,
      calls: this.calls,
      slab: this.#slab,
      http: { port: 8082 },
      clock: this.clock,
      logger: keepingLogger(this.lines),
      metrics: this.#callMetrics,
    });
    this.#open.add(connection);
    socket.once('close', () => this.#open.delete(connection));
    return { socket, connection };
  }

  get connections(): number {
    return this.#open.size;
  }

  /** Lets time pass. Connections are checked once a second, as by the server. */
  async pass(durationMs: number): Promise<void> {
    for (let leftMs = durationMs; leftMs > 0; leftMs -= 1_000) {
      await this.clock.pass(Math.min(1_000, leftMs));
      for (const connection of this.#open) connection.check(this.clock.monotonicMs());
      await settled();
    }
  }

  /** The number of closed connections by reason. */
  async closings(): Promise<Record<string, number>> {
    const found = (await this.#metrics.text()).matchAll(
      /^bitacora_avro_connections_closed_total\{reason="(\w+)"\} (\d+)$/gm,
    );
    return Object.fromEntries([...found].map(([, reason, count]) => [reason, Number(count)]));
  }
}

/** Splits bytes that consist of whole frames. */
export function framesIn(bytes: Buffer): { serial: number; body: Buffer }[] {
  const frames: { serial: number; body: Buffer }[] = [];
  for (let at = 0; at < bytes.length; ) {
    const serial = bytes.readInt32BE(at);
    const length = bytes.readInt32BE(at + 8);
    const body = bytes.subarray(at + 12, at + 12 + length);
    if (!bytes.subarray(at, at + 12 + length).equals(framed(serial, body))) {
      throw new Error('not a frame of one buffer');
    }
    frames.push({ serial, body });
    at += 12 + length;
  }
  return frames;
}
