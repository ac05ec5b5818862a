import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { HeldLog, startNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { until } from '../../../support/until.ts';

describe('a deletion by bytes at a node that still reads the topic', () => {
  const spellings = ['{"x":1,"y":2}', '{"y":2,"x":1}'].map((text) => Buffer.from(text));
  let node: TestNode;

  async function startBehind(readTimeoutMs: number): Promise<TableApi> {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    for (const key of spellings) log.appendForeign(0, key, Buffer.from('v'), 1);
    log.holdAfter(1);
    const format = tableFormat({ topic: 'test', key: 'json', value: 'auto', registry: undefined });
    node = await startNode({ log, format, readTimeoutMs });
    await until(() => node.table.status().partitions[0]?.position === 1);
    return new TableApi(node.table);
  }

  afterEach(() => node.stop());

  it('waits for the rest, and then deletes all spellings', async () => {
    const deleting = (await startBehind(30_000)).writes.one({ key: spellings[0]!, value: null }, 'applied');
    await settled();
    node.log.release();
    await deleting;
    expect([...node.table.store.entries(0)]).to.deep.equal([]);
  });

  it('is refused if the node does not catch up in time', async () => {
    const api = await startBehind(10);
    const refusal = await api.writes.one({ key: spellings[0]!, value: null }, 'applied').catch((error) => error);
    expect([refusal.code, node.log.appends]).to.deep.equal(['not_caught_up', 0]);
  });
});
