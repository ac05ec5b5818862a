import { expect } from 'chai';
import { readNames } from '../../../src/console/overview/charts.ts';
import { ask } from '../../support/clients/http-client.ts';
import { startReadyNode } from '../../support/nodes/http-node.ts';

describe("the console's chart of reads", () => {
  it('counts queries, and no write', async () => {
    const node = await startReadyNode();
    try {
      await ask(node, 'PUT', '/rpc?key=k&value=1');
      await ask(node, 'GET', '/rpc/query');
      const lines = (await ask(node, 'GET', '/metrics')).text.split('\n');
      const reads = lines.filter((line) => /^bitacora_http_requests_total.* 1$/.test(line) && readNames.test(line));
      expect(reads.map((line) => /route="(.*?)"/.exec(line)![1])).to.deep.equal(['/rpc/query']);
    } finally {
      await node.stop();
    }
  });

  it('counts the reads of hashes', () => {
    const counted = ['hget', 'hgetall', 'hset', 'hdel'].filter((name) => readNames.test(`command="${name}"`));
    expect(counted).to.deep.equal(['hget', 'hgetall']);
  });
});
