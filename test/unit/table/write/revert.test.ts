import { expect } from 'chai';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';

describe('the reversion of a field at the owner', () => {
  const key = Buffer.from('a');
  const fields = [{ path: ['price'], json: '500', expected: '5' }];
  let node: TestNode;
  let api: TableApi;

  beforeEach(async () => {
    node = await startReadyNode({ partitions: 2 });
    api = new TableApi(node.table, undefined);
  });
  afterEach(() => node.stop());

  const put = (price: number, stock: number) =>
    api.writes.one({ key, value: Buffer.from(JSON.stringify({ price, stock })) }, 'applied');
  const revert = (seen: Awaited<ReturnType<typeof put>>) =>
    api.writes.revert({ key, fields, seen }, 'applied').then(
      () => node.table.view(key)!.copy().latin1,
      ({ code }) => code,
    );

  it('passes unseen sales, but no unseen change of the field that was changed back', async () => {
    const first = await put(5, 9);
    await put(7, 9);
    const second = await put(5, 9);
    expect(await revert(first)).to.equal('condition_failed');
    const [, third] = await Promise.all([put(7, 9), put(5, 9)]);
    expect(await revert(second)).to.equal('condition_failed');
    await put(5, 8);
    expect(await revert(third)).to.equal('{"price":500,"stock":8}');
  });

  it('keeps the time that Kafka gives to a sale in the same batch', async () => {
    const first = await put(5, 9);
    const second = await put(5, 8);
    expect(await revert(first)).to.equal('condition_failed');
    const timestampMs = node.clock.nowMs() + 50;
    node.log.appendInstead = (record) => MemoryLog.prototype.append.call(node.log, { ...record, timestampMs });
    const [, , repaired] = await Promise.all([put(5, 7), put(5, 6), revert(second)]);
    expect(repaired).to.equal('{"price":500,"stock":6}');
    expect(node.table.view(key)!.copy().timestampMs).to.equal(timestampMs);
  });
});
