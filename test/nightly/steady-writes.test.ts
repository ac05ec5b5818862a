import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { EventStream } from '../support/clients/event-stream.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { changedProgram, NodeProcess } from '../support/nodes/node-process.ts';

const durationMs = Number(process.env.STEADY_MINUTES ?? 30) * 60_000;

describe('three nodes under steady writes, which check their topic every second', () => {
  const nodes: NodeProcess[] = [];

  after(() => Promise.all(nodes.map((node) => node.kill())));

  it('never drop their memory, and end no watch', async function () {
    const { brokerList } = await sharedKafka(this);
    this.timeout(durationMs + 300_000);
    const environment = { BROKER_LIST: brokerList, KAFKA_TOPIC: freshTopicName('steady'), KAFKA_PARTITIONS: '3' };
    while (nodes.length < 3) {
      nodes.push(await NodeProcess.start(environment, [], { program: changedProgram('steered-frequent-checks') }));
      await nodes.at(-1)!.ready();
    }
    const endMs = performance.now() + durationMs;
    const seen = new Map<string, number>();
    const count = (what: string) => seen.set(what, (seen.get(what) ?? 0) + 1);
    const write = async (node: NodeProcess) => {
      for (let i = 0; performance.now() < endMs + 5_000; i += 1) {
        const response = await node.fetch(`/rpc?key=k${i % 1_000}&value=${i}`, { method: 'PUT' });
        await response.arrayBuffer();
        count(`status ${response.status}`);
        await sleep(100);
      }
    };
    const watch = async (node: NodeProcess) => {
      const stream = await EventStream.open(node, 'prefix=');
      while (performance.now() < endMs) count((await stream.next()).event);
      await stream.close();
    };
    await Promise.all([...nodes.map(watch), ...nodes.map(write)]);
    console.log('     ', Object.fromEntries(seen));
    expect([...seen.keys()].filter((what) => !['put', 'synced', 'bookmark', 'status 200'].includes(what))).to.be.empty;
    expect(await Promise.all(nodes.map((node) => node.metric('bitacora_rebuilds_total')))).to.deep.equal([0, 0, 0]);
  });
});
