import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { ReadApi } from '../../../../../src/table/api/reads.ts';
import type { KeyVersion } from '../../../../../src/table/api/table-api.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

describe('the response to a batch', () => {
  let node: TestNode;
  beforeEach(async () => {
    const format = tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined });
    node = await startReadyNode({ format, readTimeoutMs: 100 });
    await ask(node, 'PUT', '/rpc?key=7&value=1');
  });
  afterEach(() => node.stop());

  function sessionBatch(position: string, body: object) {
    const headers = { 'Bitacora-Position': position };
    return ask(node, 'POST', '/rpc/batch?consistency=session', { headers, body: JSON.stringify(body) });
  }

  it('reports its writes although its keys cannot be read', async () => {
    const answer = await sessionBatch('0:5000', { writes: [{ key: '1', value: 2 }], keys: ['7'] });
    expect(answer.status).to.equal(200);
    const { written, values } = answer.json() as { written: object[]; values: { code: string }[] };
    expect(written[0]).to.include({ offset: 1 });
    // On a busy machine, the time is over before the node has asked where the topic ends.
    expect(values[0]!.code).to.be.oneOf(['position_unknown', 'position_not_reached']);
  });

  it('is an error if it has no writes, and its keys cannot be read', async () => {
    expect((await sessionBatch('0:5000', { keys: ['7'] })).status).to.be.oneOf([409, 503]);
  });

  describe('whose values swell to a gigabyte', () => {
    const keys = Array.from({ length: 1_000 }, () => '7');

    it('is made only as fast as the client reads, and no further when the client leaves', async () => {
      const swollen = `"value":"${'v'.repeat(1024 * 1024)}"`;
      let decoded = 0;
      node.table.format.value.members = () => {
        decoded += 1;
        return swollen;
      };
      const sent = request({ host: '127.0.0.1', port: node.port, method: 'POST', path: '/rpc/batch', agent: false });
      const [response] = (await once(sent.end(JSON.stringify({ keys })), 'response')) as [IncomingMessage];
      expect(response.headers).to.include({ 'bitacora-position': '0:1', 'cache-control': 'no-cache' });
      // Each of these requests gives the batch a turn.
      for (let i = 0; i < 100; i += 1) await ask(node, 'GET', '/health/live');
      response.destroy();
      await until(async () => (await node.metrics.text()).includes('route="/rpc/batch"'));
      // The sockets of the system hold some megabytes.
      expect(decoded).to.be.below(60);
      expect(node.complaints.join()).not.to.include('a request failed');
    });
  });
});

describe('the response with the history of a key', () => {
  const { history } = ReadApi.prototype;
  let node: TestNode;
  afterEach(() => {
    ReadApi.prototype.history = history;
    return node.stop();
  });

  it('is sent in pieces if its values swell', async () => {
    const format = tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined });
    format.value.members = () => `"value":"${'v'.repeat(1024 * 1024)}"`;
    node = await startReadyNode({ format });
    const key = Buffer.from('7');
    const version = { key, value: key, partition: 0, offset: 0, timestampMs: 0, headers: [] } as unknown as KeyVersion;
    const versions = Array.from({ length: 10 }, () => version);
    Object.assign(ReadApi.prototype, { history: async () => ({ key, versions }) });
    const answer = await ask(node, 'GET', '/rpc/history?key=7');
    expect(answer.headers['transfer-encoding']).to.equal('chunked');
    expect(answer.json()).to.have.property('versions').with.length(10);
  });
});
