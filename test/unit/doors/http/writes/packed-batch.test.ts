import { expect } from 'chai';
import { writePacked } from '../../../../../src/doors/http/handlers/packed-batch.ts';
import { TableApi } from '../../../../../src/table/api/table-api.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { packedRequest } from '../../../../support/generators/packed-rows.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { shardNodes } from '../../../../support/rigs/shard-rig.ts';

describe('a batch of packed rows', () => {
  let node: TestNode;

  before(async () => {
    node = await startReadyNode();
  });

  after(() => node.stop());

  it('writes each row, and lists only those that have failed', async () => {
    const long = 'é'.repeat(100);
    const request = packedRequest([
      ['año', long],
      ['\0bitacora/x', '1'],
      ['empty', ''],
    ]);
    const { failed } = JSON.parse((await ask(node, 'POST', '/rpc/batch', request)).text);
    expect(failed).to.have.length(1);
    expect(failed[0]).to.include({ index: 1, code: 'key_reserved' });
    const stored = async (key: string) => JSON.parse((await ask(node, 'GET', `/rpc?key=${key}`)).text).value;
    expect([await stored('a%C3%B1o'), await stored('empty')]).to.deep.equal([long, '']);
  });

  it('is refused if it names the id of another topic', async () => {
    const { headers, body } = packedRequest([['meant', '1']]);
    const send = (id: string) =>
      ask(node, 'POST', '/rpc/batch', { headers: { ...headers, 'Bitacora-Topic-Id': id }, body });
    const { appends } = node.log;
    const refused = await send('another');
    expect(JSON.parse(refused.text).code).to.equal('condition_failed');
    expect(node.log.appends).to.equal(appends);
    expect((await send(String(refused.headers['bitacora-topic-id']))).text).to.equal('{"failed":[]}\n');
  });

  it('begins only a few writes at a time with SHARD, where each is costly', async () => {
    const { table } = (await shardNodes(1, { partitions: 1, replicas: 1 })).nodes[0]!;
    try {
      const sizes: number[] = [];
      const submit = table.writes.submit.bind(table.writes);
      table.writes.submit = (writes, ...rest) => {
        sizes.push(writes.length);
        submit(writes, ...rest);
      };
      const { body } = packedRequest(Array.from({ length: 100 }, (_, i) => [`k${i}`, '1']));
      let text: unknown;
      const api = { responses: { send: (...parts: unknown[]) => (text = parts.at(-1)) } };
      const call = { api, table: new TableApi(table), values: { wait: 'applied' }, body, request: { headers: {} } };
      await writePacked(call as unknown as Parameters<typeof writePacked>[0]);
      expect([text, sizes]).to.deep.equal(['{"failed":[]}\n', [32, 32, 32, 4]]);
    } finally {
      await table.stop();
    }
  });

  it('is refused as a whole if it is cut off, is not UTF-8, or has too many rows', async () => {
    const { headers, body } = packedRequest([
      ['a', '1'],
      ['b', 'é'],
    ]);
    const bodies = [
      ...[0, 3, 5, 9, 12, 15, 19].map((length) => body.subarray(0, length)),
      Buffer.concat([body.subarray(0, -1), Buffer.of(0xff)]),
      // The first length ends inside a character.
      Buffer.from('\x01\0\0\0é\0\0\0'),
      packedRequest(Array.from({ length: 4_001 }, (_, i) => [`k${i}`, '1'])).body,
    ];
    const { appends } = node.log;
    for (const each of bodies) {
      const { text } = await ask(node, 'POST', '/rpc/batch', { headers, body: each });
      expect(JSON.parse(text).code, each.toString('hex', 0, 30)).to.equal('request_malformed');
    }
    expect(node.log.appends).to.equal(appends);
  });
});
