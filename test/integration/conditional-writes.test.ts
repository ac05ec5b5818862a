import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { testCount } from '../support/generators/counts.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName, rawRecords } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import type { NodeKind, RunningNode } from '../support/nodes/running-node.ts';
import { patiently, until } from '../support/until.ts';

const partitions = 3;
/** How often the lock is taken, and after how many times a node is killed. */
const holds = Number(process.env.LOCK_HOLDS ?? 30);
const holdsPerKill = 8;

describe('conditional writes at three nodes', function () {
  this.timeout(120_000 + 500 * holds);
  let kafka: Kafka;
  let topic: string;
  let nodes: RunningNode[];

  const start = async (kind: NodeKind<RunningNode>) =>
    (
      await kind.start({
        BROKER_LIST: kafka.brokerList,
        KAFKA_TOPIC: topic,
        KAFKA_PARTITIONS: String(partitions),
      })
    ).ready();

  before(async function () {
    kafka = await sharedKafka(this);
  });

  async function startAll(kind: NodeKind<RunningNode>): Promise<void> {
    topic = freshTopicName('conditional');
    nodes = [await start(kind)];
    nodes.push(...(await Promise.all([start(kind), start(kind)])));
    // Each knows the others.
    for (const node of nodes) await node.until(async () => (await members(node)) === nodes.length);
  }

  afterEach(() => Promise.all(nodes.map((node) => node.end())));

  const members = async (node: RunningNode) => {
    const body = (await (await node.fetch('/cluster')).json()) as { members: { ready: boolean }[] };
    return body.members.filter(({ ready }) => ready).length;
  };
  const write = async (node: RunningNode, method: string, query: string, headers: Record<string, string> = {}) => {
    const response = await node.fetch(`/rpc?${query}`, { method, headers }).catch(() => undefined);
    return { status: response?.status ?? 0, etag: response?.headers.get('etag') ?? '' };
  };

  it('lose no increment of a counter', async () => {
    await startAll(InProcessNode);
    const each = testCount(100);
    const conflicts = { count: 0 };
    await Promise.all(
      [...nodes, ...nodes].map(async (node) => {
        for (let done = 0; done < each; ) {
          const response = await node.fetch('/rpc?key=n&consistency=linearizable');
          const { value } = (await response.json()) as { value?: string };
          const condition =
            value === undefined ? { 'If-None-Match': '*' } : { 'If-Match': response.headers.get('etag')! };
          const { status } = await write(
            node,
            'PUT',
            `key=n&value=${Number(value ?? 0) + 1}`,
            condition as Record<string, string>,
          );
          expect([200, 412]).to.include(status);
          if (status === 200) done += 1;
          else conflicts.count += 1;
        }
      }),
    );
    const { value } = (await (await nodes[0]!.fetch('/rpc?key=n&consistency=linearizable')).json()) as {
      value: string;
    };
    expect(Number(value)).to.equal(2 * nodes.length * each);
    expect(conflicts.count).to.be.greaterThan(0);
  });

  it('let one client at a time have a lock, while nodes are killed', async () => {
    await startAll(NodeProcess);
    const ttlMs = 2_000;
    const held: { token: number; fromMs: number; toMs: number }[] = [];
    const clients = Array.from({ length: 16 }, async (_, client) => {
      for (let turn = client; held.length < holds; turn += 1) {
        const askedMs = performance.now();
        const node = nodes[turn % nodes.length]!;
        const taken = await write(node, 'PUT', `key=lock&value=${client}&ttlMs=${ttlMs}`, { 'If-None-Match': '*' });
        const fromMs = performance.now();
        // The lock may have expired already.
        if (taken.status !== 200 || fromMs - askedMs > ttlMs / 2) {
          await sleep(20);
          continue;
        }
        await sleep(10);
        // A client that was held up for longer has lost the lock by itself.
        const toMs = Math.min(performance.now(), askedMs + 0.9 * ttlMs);
        held.push({ token: Number(/-(\d+)"/.exec(taken.etag)![1]), fromMs, toMs });
        await write(nodes[(turn + 1) % nodes.length]!, 'DELETE', 'key=lock', { 'If-Match': taken.etag });
      }
    });
    for (let kills = 1; kills * holdsPerKill < holds; kills += 1) {
      await until(() => held.length >= kills * holdsPerKill, patiently);
      const at = kills % nodes.length;
      await (nodes[at] as NodeProcess).kill();
      nodes[at] = await start(NodeProcess);
    }
    await Promise.all(clients);
    held.sort((a, b) => a.token - b.token);
    for (const [i, { fromMs }] of held.entries()) {
      const before = held[i - 1];
      if (before !== undefined) expect(fromMs, `holder ${i} of ${held.length}`).to.be.greaterThan(before.toMs);
    }
  });

  it('write a tombstone for each value that has expired', async () => {
    await startAll(InProcessNode);
    for (const key of ['a', 'b', 'c', 'd']) await write(nodes[0]!, 'PUT', `key=${key}&value=v&ttlMs=300`);
    await write(nodes[0]!, 'PUT', 'key=kept&value=v&ttlMs=600000');
    const deleted = async () => {
      const records = await rawRecords(kafka, topic);
      return records
        .filter(({ value, headers }) => value === null && headers?.['bitacora-expires-at'])
        .map(({ key }) => String(key));
    };
    await until(async () => (await deleted()).length >= 4);
    expect((await deleted()).sort()).to.deep.equal(['a', 'b', 'c', 'd']);
    for (const node of nodes) expect((await node.fetch('/rpc?key=kept')).status).to.equal(200);
  });
});
