import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { LongList } from '../../../../../src/doors/http/json.ts';
import { gzip } from '../../../../../src/formats/encodings/gzip.ts';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { TurnCounter } from '../../../../support/judges/turn-counter.ts';
import { HeldLog, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';
import { until } from '../../../../support/until.ts';

const keys = Array.from({ length: 20 }, (_, i) => `k${10 + i}`);
const value = gzipSync(JSON.stringify({ n: 1, text: 'v'.repeat(1_000_000) }));
const keysOf = (list: unknown) => (list as { key: string }[]).map(({ key }) => key);

describe('values of 1 kB that inflate to 1 MB', () => {
  let node: TestNode;
  let turns: TurnCounter | undefined;
  const get = async (path: string) => (await ask(node, 'GET', path)).json();

  before(async () => {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    for (const key of [...keys, 'k10', 'k10', 'k10']) log.appendForeign(0, Buffer.from(key), value, Date.now());
    const format = tableFormat({ topic: 'test', key: 'string', value: 'gzip', registry: undefined });
    node = await startReadyNode({ log, format, valueBytesMax: 10_000 });
    await until(() => node.table.store.isOrdered);
  });
  afterEach(() => turns?.stop());
  after(() => node.stop());

  it('end the page of a scan, which goes on with the next key', async () => {
    const { entries, after } = await get('/rpc/scan');
    expect(keysOf(entries)).to.deep.equal(keys.slice(0, 17));
    expect(keysOf((await get(`/rpc/scan?after=${after}`)).entries)).to.deep.equal(keys.slice(17));
  });

  it('fill the response to a batch', async () => {
    const headers = { 'Content-Type': 'application/json' };
    const { values } = (await ask(node, 'POST', '/rpc/batch', { headers, body: JSON.stringify({ keys }) })).json();
    const codes = (values as { code?: string }[]).map(({ code }) => code);
    expect(codes).to.deep.equal(keys.map((_, i) => (i < 4 ? undefined : 'answer_too_large')));
  });

  it('end the page of a history', async () => {
    const { versions, after } = await get('/rpc/history?key=k10');
    expect(versions).to.have.length(3);
    expect((await get(`/rpc/history?key=k10&after=${after}`)).versions).to.have.length(1);
  });

  it('reach a watcher in several chunks', async () => {
    const { end } = LongList.prototype;
    const sizes: number[] = [];
    LongList.prototype.end = function (closing) {
      sizes.push(this.length);
      return end.call(this, closing);
    };
    const pieces: Uint8Array[] = [];
    try {
      const { body } = await fetch(`http://127.0.0.1:${node.port}/rpc/watch?initial=true`);
      for await (const piece of body!) {
        pieces.push(piece);
        if (Buffer.concat(pieces.slice(-2)).includes('"synced"')) break;
      }
    } finally {
      LongList.prototype.end = end;
    }
    const events = Buffer.concat(pieces).toString();
    expect(events.match(/(?<="key":")k\d+/g)).to.have.members(keys);
    expect(Math.max(...sizes)).to.be.within(1_000_000, 6_000_000);
  });

  for (const [name, work] of Object.entries({
    'a query': () => get(`/rpc/query?where=${encodeURIComponent('{"n":1}')}&fields=n`),
    'the build of an index': () => {
      node.table.indexes!.set([['n']]);
      return until(() => node.table.indexes!.all.every(({ isBuilt }) => isBuilt));
    },
    'the build of a column': () => {
      node.table.columns!.drop();
      node.table.columns!.set(['m']);
      return until(() => node.table.columns!.all.some(({ path, isBuilt }) => path.name === 'm' && isBuilt));
    },
  })) {
    it(`leave others a turn during ${name}`, async () => {
      // A value that is too large has no JSON by which its work could be counted.
      const tooLarge = gzipSync(Buffer.alloc(2 ** 20 + 1, 'v'));
      for (const key of keys) await putIn(node.table, Buffer.from(`large ${key}`), tooLarge, { wait: 'applied' });
      turns = new TurnCounter();
      node.clock.workMs = () => performance.now();
      turns.count(gzip, 'read');
      await work();
      expect(turns.steps).to.be.at.least(keys.length);
      expect(turns.most).to.be.within(1, 3);
    });
  }
});
