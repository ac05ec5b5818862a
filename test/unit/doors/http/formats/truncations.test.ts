import { expect } from 'chai';
import { parseSkipped } from '../../../../../src/cli/operate/status-skipped.ts';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HeldLog, startNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

describe("Debezium's truncations", () => {
  let node: TestNode;
  afterEach(() => node.stop());

  for (const keep of [undefined, {}]) {
    it(`are not taken for rows without a key${keep ? ', with keep: rows' : ''}`, async () => {
      const log = new HeldLog('test');
      await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
      const append = (op: string, after: object | null) => {
        const event = { before: null, after, source: { connector: 'postgresql' }, op };
        log.appendForeign(0, Buffer.alloc(0), Buffer.from(JSON.stringify(event)), 1);
      };
      append('t', null);
      const format = tableFormat({ topic: 'test', key: 'connect', value: 'debezium', registry: undefined, keep });
      node = await startNode({ log, format });
      const line = await until(() => node.complaints.find((each) => each.startsWith('skipped')));
      expect(line).to.match(/1 record of a truncation.*still has the rows/);
      expect(line).not.to.include('primary key');
      append('c', { id: 1 });
      await until(() => node.complaints.some((each) => /1 record without a key.*primary key/.test(each)));
      const [{ skipped }] = (await ask(node, 'GET', '/tables')).json().tables as [{ skipped: object }];
      expect(skipped).to.include({ withoutKey: 2, truncations: 1 });
      expect(parseSkipped(skipped)!.lost).to.equal(1);
    });
  }
});
