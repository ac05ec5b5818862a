import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect } from 'chai';
import { runCli } from '../../../support/nodes/cli-process.ts';

describe('the command undo with a node of 0.4.0', () => {
  it('says that the node is too old for --fields and --only', async () => {
    const server = createServer((_, response) => {
      response.writeHead(400, { 'content-type': 'application/problem+json', connection: 'close' });
      response.end(JSON.stringify({ code: 'parameter_unknown', detail: 'There is no such member in the body.' }));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const node = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    try {
      for (const flag of ['--fields=price', '--only=added']) {
        const { stderr } = await runCli({ brokerList: node }, ['undo', '--node', node, '--since', '0:1', flag]);
        expect(stderr).to.include('older version, which has no --fields or --only');
      }
    } finally {
      server.close();
    }
  });
});
