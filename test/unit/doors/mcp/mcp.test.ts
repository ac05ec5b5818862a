import { expect } from 'chai';
import { tools } from '../../../../src/doors/mcp/tools.ts';
import { Tables } from '../../../../src/node/tables.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { callMessage, McpClient } from '../../../support/clients/mcp.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';

describe('the tools of MCP', () => {
  let node: TestNode;
  before(async () => {
    node = await startReadyNode({ anyHost: false, valueBytesMax: 2 ** 20 });
  });
  after(() => node.stop());

  const given = (members: object) =>
    new Map(Object.entries(members).map(([name, value]) => [name, JSON.stringify(value)]));

  it('are refused under a host name that the node does not know, and leave SQL out if the node has none', async () => {
    const client = new McpClient(node);
    const refused = await client.post(callMessage('list_tables', {}), { Host: 'other.invalid' });
    expect(refused.json().code).to.equal('host_not_allowed');
    expect(await client.toolNames())
      .to.include('history')
      .and.not.include('sql');
  });

  it('end a running query when its client leaves', async () => {
    const body = JSON.stringify({ texts: Array.from({ length: 60_000 }, () => 'Éé') });
    for (let i = 0; i < 8; i += 1) await ask(node, 'PUT', `/rpc?key=${i}`, { body });
    const tables = new Tables([node.table]);
    const leaving = new AbortController();
    const running = tools.query.run({
      tables,
      login: tables,
      sql: undefined,
      clock: node.clock,
      signal: leaving.signal,
      given: given({ table: 'test', where: { texts: { $contains: 'x' } } }),
    });
    leaving.abort();
    expect(await running.catch((error: unknown) => error)).to.include({ detail: 'The client has left.' });
  });

  it('stop waiting for a topic that takes long to read, and say to call again', async () => {
    const tables = new Tables([]);
    const clock = new FakeClock();
    let waiting: AbortSignal | undefined;
    const open = (_name: string, signal: AbortSignal): Promise<void> => {
      waiting = signal;
      return new Promise(() => {});
    };
    const unused = () => expect.fail('nothing else is read');
    tables.unopened = {
      names: async () => [],
      doubtsOf: () => [],
      hasGuessedTypes: () => false,
      open,
      openLog: unused,
      samples: unused,
      recordCounts: unused,
      rangeOf: unused,
      isEmpty: unused,
      keep: unused,
    };
    const { signal } = new AbortController();
    const call = { tables, login: tables, sql: undefined, clock, signal, given: given({ table: 'large' }) };
    const failure = tools.describe_table.run(call).catch((error: Error) => error.message);
    await clock.pass(20_000);
    expect(await failure).to.include('"large" is still being read. Repeat the call.');
    expect(waiting?.aborted).to.equal(true);
  });
});
