import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { NamedView } from '../../../../src/query/named-view.ts';
import { orThrow } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { linearizable, local } from '../../../../src/table/consistency.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { until } from '../../../support/until.ts';

const [first, second] = [Buffer.from('{"x":1,"y":2}'), Buffer.from('{"y":2,"x":1}')];
const all = new NamedView({ name: 'all', where: '{}', fields: ['n'], relations: [] });

for (const view of [undefined, all]) {
  describe(`a batch that waits for memory to read a ${view ? 'view' : 'table'}`, () => {
    let node: TestNode;
    afterEach(() => node.stop());

    async function produce(key: Buffer, row: object | null): Promise<void> {
      node.clock.wallMs += 1;
      node.log.appendForeign(0, key, row && Buffer.from(JSON.stringify(row)), node.clock.wallMs);
      await new TableApi(node.table).reads.get(key, linearizable);
    }

    for (const [consistency, deletes] of [
      [local, false],
      [local, true],
      [linearizable, true],
    ] as const) {
      it(`finds a row that ${deletes ? 'moves to' : 'gets'} another spelling, at ${consistency.level}`, async () => {
        const format = tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined });
        node = await startReadyNode({ partitions: 1, format, valueBytesMax: 300_000 });
        node.table.views = new Map([['all', all]]);
        await produce(first, { n: 1, text: 'x'.repeat(200_000) });
        const { pages } = node.table.working;
        const taken = [pages.reserve(), pages.reserve()];
        for (const reservation of taken) void reservation.hold(pages.poolBytes);
        const { reads } = new TableApi(node.table, undefined, undefined, undefined, view);
        const reading = reads.making({}, (memory) => reads.getMany([{ text: first }], consistency, 1e6, memory));
        await until(() => pages.account.bytesOf('pages') > 2 * pages.poolBytes);
        if (deletes) await produce(first, null);
        await produce(second, { n: 2 });
        for (const reservation of taken) reservation.release();
        const [row] = await reading;
        expect(orThrow(row!.reading).found?.offset).to.equal(deletes ? 2 : 1);
      });
    }
  });
}
