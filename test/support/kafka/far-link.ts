import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const apiKeys = { fetch: 1, metadata: 3, findCoordinator: 10 };
/** Only the reader that follows a topic uses a later version of Fetch. It waits for records all the time. */
const fetchVersionMax = 12;

/**
 * A proxy before one broker, which counts round trips in a row. It delays each response by some milliseconds. With
 * `in step`, it holds all responses until this process has nothing left to do, so the count does not depend on speed.
 */
export class FarLink {
  brokerList = '';
  trips = 0;
  bytes = 0;
  /** Is called before a Fetch is passed on. */
  onFetch: ((client: Socket) => void) | undefined;
  /** Is called before any request is passed on. */
  onRequest: ((client: Socket, apiKey: number) => void) | undefined;
  readonly #delay: number | 'in step';
  readonly #port: number;
  readonly #server = createServer({ noDelay: true }, (client) => this.#serve(client));
  /** Each client's requests that the broker has not answered. */
  readonly #asked = new Map<Socket, { key: number; trip: number; isFollowing: boolean }[]>();
  #step: Promise<void> | undefined;

  private constructor(brokerList: string, delay: number | 'in step') {
    this.#port = Number(brokerList.split(':')[1]);
    this.#delay = delay;
  }

  static async start({ brokerList }: { brokerList: string }, delay: number | 'in step'): Promise<FarLink> {
    const link = new FarLink(brokerList, delay);
    await once(link.#server.listen(0, '127.0.0.1'), 'listening');
    link.brokerList = `127.0.0.1:${link.#ownPort}`;
    return link;
  }

  async tripsOf(work: () => Promise<unknown>): Promise<number> {
    const before = this.trips;
    await work();
    return this.trips - before;
  }

  stop(): void {
    this.#server.close();
    for (const client of this.#asked.keys()) client.destroy();
  }

  get #ownPort(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  #serve(client: Socket): void {
    const broker = connect({ host: '127.0.0.1', port: this.#port, noDelay: true });
    const asked = this.#asked.set(client, []).get(client)!;
    const ownPort = this.#ownPort;
    const end = (): void => {
      this.#asked.delete(client);
      client.destroy();
      broker.destroy();
    };
    for (const socket of [client, broker]) socket.on('error', end).on('close', end);
    eachFrame(client, (parts) => {
      const frame = Buffer.concat(parts);
      const key = frame.readInt16BE(4);
      const isFollowing = this.#delay === 'in step' && key === apiKeys.fetch && frame.readInt16BE(6) > fetchVersionMax;
      asked.push({ key, trip: isFollowing ? 0 : this.trips + 1, isFollowing });
      if (key === apiKeys.fetch && !isFollowing) this.onFetch?.(client);
      this.onRequest?.(client, key);
      broker.write(frame);
    });
    // TCP's handshake takes a round trip's time too.
    let sent: Promise<unknown> = this.#wait().then(() => this.#wait());
    eachFrame(broker, (parts) => {
      const { key, trip, isFollowing } = asked.shift()!;
      const namesBroker = key === apiKeys.metadata || key === apiKeys.findCoordinator;
      sent = Promise.all([sent, isFollowing || this.#wait()]).then(() => {
        this.trips = Math.max(this.trips, trip);
        for (const part of namesBroker ? [withPort(Buffer.concat(parts), this.#port, ownPort)] : parts) {
          this.bytes += part.length;
          client.write(part);
        }
      });
    });
  }

  #wait(): Promise<void> {
    if (this.#delay !== 'in step') return sleep(this.#delay);
    this.#step ??= this.#untilIdle();
    return this.#step;
  }

  async #untilIdle(): Promise<void> {
    for (let idleLooks = 0; idleLooks < 2; ) {
      const before = performance.eventLoopUtilization();
      await sleep(3);
      const isAnswered = [...this.#asked.values()].flat().every(({ isFollowing }) => isFollowing);
      idleLooks = isAnswered && performance.eventLoopUtilization(before).idle > 1 ? idleLooks + 1 : 0;
    }
    this.#step = undefined;
  }
}

/** Passes each frame on in the parts in which it has arrived, so that large ones are not copied. */
export function eachFrame(socket: Socket, onFrame: (parts: Buffer[]) => void): void {
  let parts: Buffer[] = [];
  let head: Buffer = Buffer.alloc(0);
  let missing = 0;
  socket.on('data', (chunk: Buffer) => {
    head = head.length === 0 ? chunk : Buffer.concat([head, chunk]);
    while (head.length >= (missing > 0 ? 1 : 4)) {
      missing ||= 4 + head.readInt32BE(0);
      const part = head.subarray(0, missing);
      parts.push(part);
      head = head.subarray(part.length);
      missing -= part.length;
      if (missing > 0) continue;
      onFrame(parts);
      parts = [];
    }
  });
}

export function withPort(frame: Buffer, old: number, port: number): Buffer {
  for (const { index, 0: host } of frame.toString('latin1').matchAll(/127\.0\.0\.1|localhost/g)) {
    if (frame.readInt32BE(index + host.length) === old) frame.writeInt32BE(port, index + host.length);
  }
  return frame;
}
