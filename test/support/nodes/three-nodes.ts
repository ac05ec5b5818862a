import { Redis } from 'ioredis';
import { freePort } from '../kafka/ports.ts';
import { until } from '../until.ts';
import type { NodeKind, RunningNode } from './running-node.ts';

export const nodeNumbers = [0, 1, 2] as const;

/** The settings of one node. `peers` has the addresses of all three, as `PEERS` takes them. */
export type SettingsOf = (node: number, peers: string) => Record<string, string>;

/** Three nodes with Redis ports, each of which comes back at its address when it is restarted. */
export class ThreeNodes {
  readonly #kind: NodeKind<RunningNode>;
  readonly #environments: Record<string, string>[];
  readonly #nodes: RunningNode[] = [];
  readonly #clients = new Map<number, Redis>();

  private constructor(kind: NodeKind<RunningNode>, environments: Record<string, string>[]) {
    this.#kind = kind;
    this.#environments = environments;
  }

  /** Resolves when each node knows that all are ready. */
  static async start(kind: NodeKind<RunningNode>, settingsOf: SettingsOf): Promise<ThreeNodes> {
    const port = async (): Promise<string> => String(await freePort());
    const ports = await Promise.all(
      nodeNumbers.map(async () => ({ API_PORT: await port(), AVRO_PORT: await port(), REDIS_PORT: await port() })),
    );
    const peers = ports.map(({ API_PORT }) => `127.0.0.1:${API_PORT}`).join();
    const nodes = new ThreeNodes(
      kind,
      ports.map((each, node) => ({ ...each, ...settingsOf(node, peers) })),
    );
    try {
      await Promise.all(nodeNumbers.map((node) => nodes.#start(node)));
      await nodes.#allKnowEachOther();
      return nodes;
    } catch (error) {
      await nodes.end();
      throw error;
    }
  }

  at(node: number): RunningNode {
    return this.#nodes[node]!;
  }

  /** A client that never repeats a command. */
  redis(node: number): Redis {
    return this.#clients.get(node)!;
  }

  /** As a rolling deploy does it: a stop in good order, a new node, and a wait until that one is ready. */
  async restart(node: number): Promise<void> {
    const code = await this.at(node).stop();
    if (code !== 0) throw new Error(`node ${node} ended with ${code}:\n${this.at(node).output}`);
    await this.#start(node);
  }

  async end(): Promise<void> {
    for (const client of this.#clients.values()) client.disconnect();
    await Promise.all(this.#nodes.map((each) => each.end()));
  }

  async #start(node: number): Promise<void> {
    const environment = this.#environments[node]!;
    this.#nodes[node] = await this.#kind.start(environment);
    await this.at(node).ready();
    const options = { lazyConnect: true, retryStrategy: () => null, enableOfflineQueue: false };
    const client = new Redis(Number(environment.REDIS_PORT), '127.0.0.1', options);
    // Each command that an error concerns rejects with it.
    client.on('error', () => {});
    await client.connect();
    this.#clients.get(node)?.disconnect();
    this.#clients.set(node, client);
  }

  async #allKnowEachOther(): Promise<void> {
    for (const node of this.#nodes) {
      await until(async () => {
        const { members } = (await (await node.fetch('/cluster')).json()) as { members: { ready: boolean }[] };
        return members.filter(({ ready }) => ready).length === nodeNumbers.length;
      });
    }
  }
}
