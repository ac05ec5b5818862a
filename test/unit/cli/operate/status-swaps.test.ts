import { expect } from 'chai';
import type { NodeState } from '../../../../src/cli/operate/findings.ts';
import { problemsOf, reportText } from '../../../../src/cli/operate/status-report.ts';
import { parseTables } from '../../../../src/cli/operate/status-swaps.ts';
import { parseHealth } from '../../../../src/cluster/health.ts';
import { protocol } from '../../../../src/cluster/protocol.ts';

/** A node of the cluster `firstTopic` that serves the table "prices" from `topic`. */
function node(id: string, topic: string, swap?: object, firstTopic = 'shop'): NodeState {
  const swaps = swap && [{ table: 'prices', topic: 'new', ...swap }];
  const well = {
    status: 'ready',
    node: id,
    instance: 'i',
    state: 'serving',
    lagMs: 0,
    splitKeys: 0,
    writeProtocol: protocol,
  };
  const text = JSON.stringify({ ...well, partitions: [], tables: { prices: { topic } }, swaps });
  return { id, health: parseHealth(text)!, heardMs: 0, firstTopic, served: parseTables(text) };
}

function report(...nodes: NodeState[]): string {
  const findings = { kafka: { brokers: [], partitions: [] }, controllers: undefined, nodes };
  return reportText(findings, problemsOf(findings)).replace(/ +/g, ' ');
}

describe('swaps in bitacora status', () => {
  it('show which nodes have switched, and are no problem', () => {
    const text = report(
      node('a:1', 'new', { state: 'switched' }),
      node('b:1', 'old', { state: 'reading' }),
      node('c:1', 'old', { state: 'waiting', reason: 'its file has the old topic' }),
    );
    expect(text).to.match(/^All is well/);
    expect(text.split('\n').slice(-5)).to.deep.equal([
      'Table "prices" is switching to topic "new". Nodes that have switched: 1 of 3. It takes no writes meanwhile.',
      'NODE SERVES TOPIC SWAP',
      'a:1 new switched',
      'b:1 old reading',
      'c:1 old waiting: its file has the old topic',
    ]);
  });

  it('are not taken from the tables of another cluster', () => {
    const own = node('a:1', 'old');
    expect(report(own, node('b:1', 'new'))).to.include('Nodes serve table "prices" from different topics.');
    expect(report(own, node('b:1', 'new', undefined, 'lab'))).to.not.include('SERVES TOPIC');
  });
});
