import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { eachFrame, withPort } from '../kafka/far-link.ts';

/** A `closed` link ends each connection. A `silent` one accepts them, and passes nothing on until it is mended. */
export type Cut = 'closed' | 'silent';

/** The responses of Metadata, FindCoordinator and DescribeCluster have the addresses of brokers. */
const namingApiKeys = [3, 10, 60];

/** The way from one node to all brokers, which a test can cut while the other nodes go on. */
export class KafkaLink {
  /** The proxies, by the ports of their brokers. */
  readonly #servers = new Map<number, Server>();
  readonly #sockets = new Set<Socket>();
  #cut: Cut | undefined;

  static async to({ brokerList }: { readonly brokerList: string }): Promise<KafkaLink> {
    const link = new KafkaLink();
    for (const address of brokerList.split(',')) {
      const port = Number(address.split(':')[1]);
      const server = createServer({ noDelay: true }, (client) => link.#serve(client, port));
      link.#servers.set(port, server);
      await once(server.listen(0, '127.0.0.1'), 'listening');
    }
    return link;
  }

  get brokerList(): string {
    return [...this.#servers.values()].map((server) => `127.0.0.1:${portOf(server)}`).join();
  }

  cut(how: Cut): void {
    this.#cut = how;
    for (const socket of this.#sockets) {
      if (how === 'closed') socket.destroy();
      else socket.pause();
    }
  }

  mend(): void {
    this.#cut = undefined;
    for (const socket of this.#sockets) socket.resume();
  }

  stop(): void {
    this.cut('closed');
    for (const server of this.#servers.values()) server.close();
  }

  #serve(client: Socket, port: number): void {
    const broker = connect({ host: '127.0.0.1', port, noDelay: true });
    /** The API keys of the open requests, by their correlation ids. */
    const asked = new Map<number, number>();
    eachFrame(client, (parts) => {
      const frame = Buffer.concat(parts);
      asked.set(frame.readInt32BE(8), frame.readInt16BE(4));
      broker.write(frame);
    });
    eachFrame(broker, (parts) => {
      const frame = Buffer.concat(parts);
      const id = frame.readInt32BE(4);
      if (namingApiKeys.includes(asked.get(id)!)) {
        for (const [brokerPort, server] of this.#servers) withPort(frame, brokerPort, portOf(server));
      }
      asked.delete(id);
      client.write(frame);
    });
    const end = (): void => {
      for (const socket of [client, broker]) this.#sockets.delete(socket.destroy());
    };
    for (const socket of [client, broker]) this.#sockets.add(socket.on('error', end).on('close', end));
    if (this.#cut !== undefined) this.cut(this.#cut);
  }
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo | null)?.port ?? 0;
}
