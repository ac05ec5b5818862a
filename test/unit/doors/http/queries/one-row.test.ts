import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { QueryApi } from '../../../../../src/table/api/queries.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';
import { until } from '../../../../support/until.ts';

const texts = ['a', '', 'Ünï', '5', '2026-01-02', '90s', 'a"b', '😀', 'twice'];
const numbers = ['0', '5', '-7', '5.5', '1e3', '123456789012345', '12345678901234567'];
const constants = [...texts.map((text) => JSON.stringify(text)), ...numbers, 'true', 'null'];

describe('a query for one row by an index', () => {
  const { rowAtOnce } = QueryApi.prototype;
  let node: TestNode;
  let copied = 0;

  beforeEach(() => {
    copied = 0;
    QueryApi.prototype.rowAtOnce = function (...given) {
      const isFound = rowAtOnce.apply(this, given);
      copied += Number(isFound);
      return isFound;
    };
  });

  afterEach(async () => {
    QueryApi.prototype.rowAtOnce = rowAtOnce;
    await node.stop();
  });

  const put = (key: string | Buffer, value: string, options = {}) =>
    putIn(node.table, Buffer.from(key), Buffer.from(value), { wait: 'applied', ...options });

  /** A linearizable query takes the general way, so it is the judge. */
  async function expectAlike(where: string, more = ''): Promise<string> {
    const path = `/rpc/query?where=${encodeURIComponent(where)}${more}`;
    const [local, judge] = [await ask(node, 'GET', path), await ask(node, 'GET', `${path}&consistency=linearizable`)];
    const shown = ({ status, headers, text }: typeof local) => ({ status, ...headers, date: '', text });
    expect(shown(local), where).to.deep.equal(shown(judge));
    return local.text;
  }

  for (const [key, value] of [
    ['auto', 'auto'],
    ['string', 'json'],
    ['string', 'string'],
  ] as const) {
    it(`has the same response on both ways, with the formats ${key} and ${value}`, async () => {
      const format = tableFormat({ topic: 'test', key, value, registry: undefined });
      node = await startReadyNode({ format, indexes: [['v'], ['in.v']] });
      for (const [i, json] of [...constants, '"twice"'].entries()) {
        await put(`k"é${i}`, ` {"v":${json},\n"in":{"v":${json}},"note":"ñ"} `);
      }
      await put(Buffer.of(0xff), '{"v":100}');
      await put('typed', '{"v":101}', { contentType: 'application/x+json', expiresAtMs: 9e12 });
      await put('expired', '{"v":102}', { expiresAtMs: 1 });
      await put('cut', '{"v":103,');
      await until(() => node.table.indexes!.status.every(({ state }) => state === 'ready'));
      for (const json of [...constants, '100', '101', '102', '103', '104', '1000', '"absent"']) {
        for (const field of ['v', 'in.v', 'note']) await expectAlike(`{"${field}":${json}}`, '&limit=1');
      }
      expect(copied).to.be.above(10);
      for (const more of ['&fields=note', '&count=true', '&prefix=z', '&sort=v']) await expectAlike('{"v":5}', more);
      await expectAlike('{"v..w":5}');
      const long = JSON.stringify({ v: 'x'.repeat(400) });
      await put('long', long);
      await put('several', '{"v":[0,"a"]}');
      for (const where of [long, '{"v":0}', '{"v":"a"}']) await expectAlike(where);
    });
  }

  it('has the hints of the general way', async () => {
    node = await startReadyNode({ indexes: [['v']] });
    await put('a', '{"v":1,"v":2}');
    await until(() => node.table.indexes!.status.every(({ state }) => state === 'ready'));
    for (let i = 0; i < 2; i += 1) expect(await expectAlike('{"v":1}')).to.include('name_repeated');
  });
});
