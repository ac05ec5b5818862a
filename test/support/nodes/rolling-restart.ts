import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import type { Kafka } from '../kafka/kafka.ts';
import { createTopic, freshTopicName } from '../kafka/topics.ts';
import { patiently, until } from '../until.ts';
import { NodeProcess } from './node-process.ts';
import { nodeNumbers, type SettingsOf, ThreeNodes } from './three-nodes.ts';

const partitions = 6;
const counters = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => `counter-${name}`);
const clientsOfEachKind = 3;
/** Each client makes this many requests between two restarts. */
const requestsBetween = 5;

/** Makes one request, and throws if it fails. */
type Request = () => Promise<void>;

/**
 * Restarts three nodes in turn while clients write at all of them. Only requests to the node that is restarting may
 * fail, and each increment counts once.
 */
export async function expectSmoothRestarts(kafka: Kafka, rounds: number, settingsOf?: SettingsOf): Promise<void> {
  const topic = freshTopicName('restarts');
  await createTopic(kafka, topic, { partitions, config: { 'cleanup.policy': 'compact' } });
  const nodes = await ThreeNodes.start(NodeProcess, (node, peers) => ({
    BROKER_LIST: kafka.brokerList,
    KAFKA_TOPIC: topic,
    ...settingsOf?.(node, peers),
  }));
  const load = new Load(nodes);
  try {
    await load.continues();
    for (let round = 0; round < rounds; round += 1) {
      for (const node of nodeNumbers) {
        await load.excusing(node, () => nodes.restart(node));
        await load.continues();
      }
    }
    await load.stop();
    expect(load.failures.slice(0, 20), `${load.failures.length} requests failed`).to.deep.equal([]);
    for (const [key, { replies, unanswered }] of load.increments) {
      const response = await nodes.at(0).fetch(`/rpc?key=${key}&consistency=linearizable`);
      const count = Number(((await response.json()) as { value: string }).value);
      expect(new Set(replies).size, `different replies for ${key}`).to.equal(replies.length);
      expect(count, key).to.be.within(replies.length, replies.length + unanswered);
      expect(count, key).to.be.at.least(replies.reduce((a, b) => Math.max(a, b)));
    }
  } finally {
    await Promise.all([load.stop(), nodes.end()]);
  }
}

class Load {
  readonly failures: string[] = [];
  readonly increments = new Map(counters.map((key) => [key, { replies: [] as number[], unanswered: 0 }]));
  readonly #nodes: ThreeNodes;
  readonly #clients: { requests: number }[] = [];
  readonly #running: Promise<void>[] = [];
  #restarting: number | undefined;
  #keys = 0;
  #isStopped = false;

  constructor(nodes: ThreeNodes) {
    this.#nodes = nodes;
    for (const node of nodeNumbers) {
      for (let i = 0; i < clientsOfEachKind; i += 1) {
        const requests = [this.#plainPuts(node), this.#conditionalPuts(node), this.#increments(node, 2 * i)];
        this.#running.push(...requests.map((request) => this.#repeat(node, request)));
      }
    }
  }

  /** Resolves when each client has made some more requests. */
  async continues(): Promise<void> {
    const wanted = this.#clients.map(({ requests }) => requests + requestsBetween);
    await until(() => this.#clients.every(({ requests }, i) => requests >= wanted[i]!), { timeoutMs: 90_000 });
  }

  async excusing(node: number, restart: () => Promise<void>): Promise<void> {
    this.#restarting = node;
    await restart();
    this.#restarting = undefined;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
  }

  async #repeat(node: number, request: Request): Promise<void> {
    const client = { requests: 0 };
    this.#clients.push(client);
    for (; !this.#isStopped; client.requests += 1) {
      await request().catch(async (error: Error) => {
        const restarting = this.#restarting;
        if (restarting !== node) this.failures.push(`at node ${node}, restarting ${restarting}: ${error.message}`);
        await until(() => this.#restarting !== node || this.#isStopped, patiently);
      });
      // The load must leave a small machine the time to start a node.
      await sleep(5);
    }
  }

  #plainPuts(node: number): Request {
    return async () => {
      this.#keys += 1;
      await this.#put(node, `plain-${this.#keys % 100}`, {});
    };
  }

  /** Nobody else writes the client's key, so each condition holds. */
  #conditionalPuts(node: number): Request {
    let last: { key: string; etag: string } | undefined;
    return async () => {
      this.#keys += 1;
      const known = this.#keys % 10 === 0 ? undefined : last;
      const key = known?.key ?? `conditional-${this.#keys}`;
      last = undefined;
      last = { key, etag: await this.#put(node, key, known ? { 'If-Match': known.etag } : { 'If-None-Match': '*' }) };
    };
  }

  #increments(node: number, first: number): Request {
    let turn = first;
    return async () => {
      turn += 1;
      const key = counters[turn % counters.length]!;
      const counter = this.increments.get(key)!;
      counter.unanswered += 1;
      counter.replies.push(await this.#nodes.redis(node).incr(key));
      counter.unanswered -= 1;
    };
  }

  /** Returns the ETag. */
  async #put(node: number, key: string, headers: Record<string, string>): Promise<string> {
    const response = await this.#nodes.at(node).fetch(`/rpc?key=${key}&value=v`, { method: 'PUT', headers });
    const body = await response.text();
    if (response.status !== 200) throw new Error(`PUT ${key}: ${response.status} ${body}`);
    return response.headers.get('etag')!;
  }
}
