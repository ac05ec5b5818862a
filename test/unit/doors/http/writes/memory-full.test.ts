import { expect } from 'chai';
import { MemoryBudget } from '../../../../../src/table/memory/memory-budget.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HeldLog, startNode, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

const mebibyte = 1024 * 1024;
const value = Buffer.alloc(mebibyte, 'v');

describe('MEMORY_MAX', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  it('close to it, values are refused with figures, and keys can be deleted to make room', async () => {
    node = await startReadyNode({ memory: new MemoryBudget(10 * mebibyte), valueBytesMax: mebibyte });
    const put = (key: number) => ask(node, 'PUT', `/rpc?key=${key}`, { body: value });
    let key = 0;
    while ((await put(key)).status === 200) key += 1;
    expect(key).to.be.within(4, 9);
    const refused = await put(key);
    expect([refused.status, refused.json().code]).to.deep.equal([507, 'memory_full']);
    expect(refused.json().detail).to.match(/take \d+ MiB, .* up to 9 MiB/);
    for (const each of [0, 1]) expect((await ask(node, 'DELETE', `/rpc?key=${each}`)).status).to.equal(200);
    expect((await put(key)).status).to.equal(200);
  });

  it('a topic that takes more leaves the node up, not ready, and saying how much it needs', async () => {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 2 * mebibyte });
    for (let key = 0; key < 40; key += 1) log.appendForeign(0, Buffer.from(`${key}`), value, 1_000);
    node = await startNode({ log, memory: new MemoryBudget(10 * mebibyte), valueBytesMax: mebibyte });
    await until(() => node.table.status().state === 'refused');
    const answer = await ask(node, 'GET', '/health/ready');
    expect(answer.status).to.equal(503);
    const [, needed] = /needs about (\d+) MiB, and MEMORY_MAX allows 10 MiB/.exec(String(answer.json().reason)) ?? [];
    expect(Number(needed)).to.be.within(35, 55);
    expect((await ask(node, 'GET', '/rpc?key=0')).status).to.equal(503);
    expect(node.table.store.size.values).to.equal(0);
    expect((await ask(node, 'GET', '/health/live')).status).to.equal(200);
  });
});
