import { expect } from 'chai';
import { Redis } from 'ioredis';
import type { Kafka } from '../kafka/kafka.ts';
import { rawRecords } from '../kafka/topics.ts';
import { patiently, until } from '../until.ts';
import type { RunningNode } from './running-node.ts';

/** The keys that Redis' INCR raises, and those that conditional writes raise. All must start as "0". */
const incremented = ['i0', 'i1', 'i2'];
const compared = ['c0', 'c1', 'c2'];
export const countedKeys = [...incremented, ...compared];

interface Client {
  isOver: boolean;
  done?: Promise<unknown>;
  /** How often each of its three loops was served. A condition that another client has made false counts too. */
  readonly successes: number[];
}

/** Clients that read and raise counters at the nodes that a load balancer would send them to. */
export class CountingClients {
  readonly #clients = new Map<RunningNode, Client>();
  /** Each confirmed write, as its key and the count that it wrote. */
  readonly #confirmed: string[] = [];
  #unknown = 0;
  readonly #faults: string[] = [];

  add(node: RunningNode, redisPort: number): void {
    const redis = new Redis({ port: redisPort, host: '127.0.0.1', retryStrategy: null });
    const client: Client = { isOver: false, successes: [0, 0, 0] };
    const steps = [
      (turn: number) => this.#increment(redis, incremented[turn % 3]!),
      (turn: number) => this.#compareAndSet(node, compared[turn % 3]!),
      (turn: number) => read(node, countedKeys[turn % 6]!, 'local').then(Boolean),
    ];
    const loops = steps.map(async (step, i) => {
      for (let turn = 0; !client.isOver; turn += 1) {
        const isDone = await step(turn).catch((error: Error) => void this.#faults.push(error.message));
        if (isDone) client.successes[i]! += 1;
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    });
    client.done = Promise.all(loops).finally(() => redis.disconnect());
    this.#clients.set(node, client);
  }

  /** Sends the node no more requests, and waits for its answers. */
  async remove(node: RunningNode): Promise<void> {
    const client = this.#clients.get(node)!;
    this.#clients.delete(node);
    client.isOver = true;
    await client.done;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#clients.keys()].map((node) => this.remove(node)));
  }

  /** Waits until every node has served some more requests of each kind. */
  async areServed(): Promise<void> {
    const all = () => [...this.#clients.values()].flatMap(({ successes }) => successes);
    const before = all();
    const isServed = () => this.#faults.length > 0 || all().every((count, i) => count >= before[i]! + 3);
    await until(isServed, { ...patiently, what: 'reads and writes at every node' });
    expect(this.#faults).to.deep.equal([]);
  }

  /** Checks that the topic has each confirmed count once, each counter without a gap, and nothing else. */
  async expectKept(kafka: Kafka, topic: string): Promise<void> {
    await this.stop();
    expect(this.#faults).to.deep.equal([]);
    const records = (await rawRecords(kafka, topic)).map(({ key, value }) => [String(key), String(value)] as const);
    expect([...new Set(records.map(([key]) => key))]).to.have.members(countedKeys);
    for (const counter of countedKeys) {
      const counts = records.flatMap(([key, value]) => (key === counter ? Number(value) : []));
      expect(counts, counter).to.deep.equal([...counts.keys()]);
    }
    expect(new Set(this.#confirmed).size, 'distinct confirmed counts').to.equal(this.#confirmed.length);
    expect(records.map((record) => record.join('='))).to.include.members(this.#confirmed);
    const unconfirmed = records.length - countedKeys.length - this.#confirmed.length;
    expect(unconfirmed, 'records without a confirmation').to.be.at.most(this.#unknown);
  }

  async #increment(redis: Redis, key: string): Promise<boolean> {
    try {
      this.#confirmed.push(`${key}=${await redis.incr(key)}`);
      return true;
    } catch (error) {
      const { message } = error as Error;
      if (message.includes('may take effect')) this.#unknown += 1;
      else if (!/(nothing was|was not) written/i.test(message)) throw error;
      return false;
    }
  }

  async #compareAndSet(node: RunningNode, key: string): Promise<boolean> {
    const { count, etag } = await read(node, key, 'linearizable');
    const request = { method: 'PUT', headers: { 'if-match': etag } };
    const response = await node.fetch(`/rpc?key=${key}&value=${count + 1}`, request);
    const text = await response.text();
    if (response.ok) this.#confirmed.push(`${key}=${count + 1}`);
    else if (response.status === 504) this.#unknown += 1;
    else if (response.status !== 412 && response.status !== 503) throw new Error(text);
    return response.ok || response.status === 412;
  }
}

async function read(node: RunningNode, key: string, consistency: string): Promise<{ count: number; etag: string }> {
  const response = await node.fetch(`/rpc?key=${key}&consistency=${consistency}`);
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return { count: Number(JSON.parse(text).value), etag: response.headers.get('etag')! };
}
