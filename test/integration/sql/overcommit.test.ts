import { totalmem } from 'node:os';
import { expect } from 'chai';
import { sharedKafka } from '../../support/kafka/kafka.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

describe('a node whose settings exceed the memory of its machine', function () {
  this.timeout(60_000);
  const machineBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  let node: InProcessNode;

  async function start(context: Mocha.Context, environment: Record<string, string>): Promise<void> {
    const { brokerList } = await sharedKafka(context);
    node = await InProcessNode.start({ BROKER_LIST: brokerList, KAFKA_TOPIC: freshTopicName('plan'), ...environment });
    await node.ready();
  }

  afterEach(() => node?.end());

  it('starts, and warns with a MEMORY_MAX that fits', async function () {
    await start(this, { MEMORY_MAX: `${machineBytes}` });
    const [, fitting] = /this node may take .* set MEMORY_MAX=(\d+MiB)\./.exec(node.output) ?? [];
    await node.end();
    await start(this, { MEMORY_MAX: fitting! });
    expect(node.output).not.to.include('this node may take');
  });

  it('warns of SQL at the start if its memory is set, and otherwise when a process starts', async function () {
    // These tables leave room for the node and the smallest SQL process, but not for the other parts besides.
    const MEMORY_MAX = `${machineBytes - 1024 * 2 ** 20}`;
    await start(this, { MEMORY_MAX, BITACORA_SQL_MEMORY_MAX: '768MiB' });
    expect(node.output).to.include('768 for SQL');
    await node.end();
    await start(this, { MEMORY_MAX, BITACORA_SQL_PROCESSES_MAX: '1' });
    expect(node.output).not.to.include('this node may take');
    expect((await node.fetch('/rpc/sql', { method: 'POST', body: 'select 1' })).status).to.equal(200);
    expect(node.output).to.match(/this node may take .* for SQL/);
  });
});
