import type { NodeProcess } from '../nodes/node-process.ts';

/** The latest change of a file. */
interface Command {
  readonly topic: string;
  /** The nodes whose file has changed to this topic. */
  readonly nodes: Set<number>;
  /** When one of them was first seen to serve it. */
  leftAtMs?: number;
}

/** Writes and reads at all nodes all the time, and compares the responses with the law of swaps. */
export class SwapHistory {
  readonly faults = new Set<string>();
  /** The keys of acknowledged writes, by topic. */
  readonly written = new Map<string, string[]>();
  readonly events: string[] = [];
  /** When each node was last asked for a write that it acknowledged, and on which topic. */
  readonly lastWrites = new Map<number, { readonly topic: string; readonly sentMs: number }>();
  #command: Command | undefined;
  #writes = 0;

  /** The file of a node is about to change. */
  changing(node: number, topic: string): void {
    if (this.#command?.topic !== topic) this.#command = { topic, nodes: new Set() };
    this.#command.nodes.add(node);
  }

  /** Does not wait for the responses, so that requests also lie at the ports of a frozen node when it wakes. */
  probe(number: number, node: NodeProcess): void {
    void this.#read(number, node);
    void this.#write(number, node);
  }

  async #read(number: number, node: NodeProcess): Promise<void> {
    const command = this.#command?.nodes.has(number) ? this.#command : undefined;
    // A node that is still reading a topic does not know whether the key exists, and says so.
    const { status, topic } = await ask(node, '/rpc?key=last');
    if (status === 404) this.faults.add(`node ${number} has served ${topic} before its load had finished`);
    if (status === 200 && command?.topic === topic) command!.leftAtMs ??= performance.now();
  }

  async #write(number: number, node: NodeProcess): Promise<void> {
    this.#writes += 1;
    const key = `w${this.#writes}`;
    const sentMs = performance.now();
    const command = this.#command;
    const hasLeft = command?.leftAtMs !== undefined;
    // Some go through the owner of the partition.
    const headers = this.#writes % 7 === 0 ? { 'If-None-Match': '*' } : {};
    const { status, topic } = await ask(node, `/rpc?key=${key}&value=v`, { method: 'PUT', headers });
    if (status !== 200) return;
    if (this.written.get(topic!)?.push(key) === undefined) this.written.set(topic!, [key]);
    this.lastWrites.set(number, { topic: topic!, sentMs });
    if (hasLeft && command === this.#command && topic !== command!.topic) {
      this.faults.add(`node ${number} has acknowledged a write to ${topic} after a node had left it`);
    }
  }
}

async function ask(node: NodeProcess, path: string, init?: RequestInit) {
  try {
    const response = await node.fetch(path, init);
    return { ...((await response.json()) as { topic?: string }), status: response.status };
  } catch {
    return { status: 0 };
  }
}
