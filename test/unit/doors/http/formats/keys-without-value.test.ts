import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HeldLog, startNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { wrapped } from '../../../../support/samples/connect-records.ts';
import { until } from '../../../../support/until.ts';

type Entry = { readonly key: string; readonly value: unknown };

describe('keys in JSON that cannot be compared as values', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  const bare = ['"\\ud83d"', '1e99999', '{"id": "\\ud83d"}', '{"id":1,"id":2}', '{"id":1e-99999}', '{"id":1}'];
  const withSchema = ['"\\ud83d"', '"a"'].map((id) => wrapped([{ field: 'id', type: 'string' }], `{"id":${id}}`));

  for (const [name, format, keys] of [
    ['json', 'json', bare],
    ['connect', 'connect', bare],
    ['connect and a schema', 'connect', withSchema],
  ] as const) {
    it(`are read and deleted as a scan lists them, with ${name}`, async () => {
      const log = new HeldLog('test');
      await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
      for (const [i, key] of keys.entries()) log.appendForeign(0, Buffer.from(key), Buffer.from(`${i}`), 1);
      node = await startNode({
        log,
        format: tableFormat({ topic: 'test', key: format, value: 'json', registry: undefined }),
      });
      await until(() => node.table.status().ready);
      const scan = async () => (await ask(node, 'GET', '/rpc/scan')).json().entries as Entry[];
      const entries = await scan();
      expect(entries).to.have.length(keys.length);
      const found: unknown[] = [];
      for (const { key } of entries) {
        const path = `/rpc?key=${encodeURIComponent(Buffer.from(key).toString())}`;
        found.push((await ask(node, 'GET', path)).json().value ?? key);
        await ask(node, 'DELETE', path);
      }
      expect(found).to.deep.equal(entries.map(({ value }) => value));
      expect(await scan()).to.deep.equal([]);
    });
  }
});
