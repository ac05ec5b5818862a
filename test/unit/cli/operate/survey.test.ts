import { expect } from 'chai';
import type { NodeState } from '../../../../src/cli/operate/findings.ts';
import { byOwnIds } from '../../../../src/cli/operate/survey.ts';
import type { Health } from '../../../../src/cluster/health.ts';

describe('nodes that a user has named by another address', () => {
  const at = (id: string, node: string, instance = '1', heardMs?: number): NodeState => ({
    id,
    health: { node, instance } as Health,
    heardMs,
  });

  it('stand in for an announced node whose own name cannot be reached from here', () => {
    const announced = { id: 'node1:8082', health: 'cannot be reached', heardMs: 5, firstTopic: 't' };
    const named = at('localhost:18082', 'node1:8082');
    expect(byOwnIds([named, announced])).to.deep.equal([{ ...announced, health: named.health, address: named.id }]);
  });

  it('are listed once if nobody announces them', () => {
    const nodes = byOwnIds([at('a:1', 'n:1'), at('b:1', 'n:1')]);
    expect(nodes.map(({ id, address }) => [id, address])).to.deep.equal([['n:1', 'a:1']]);
  });

  it('are not lost if another node responds at their own name', () => {
    const nodes = byOwnIds([at('a:1', 'b:1', '1'), at('b:1', 'c:1', '2')]);
    expect(nodes.map(({ health }) => (health as Health).node)).to.deep.equal(['b:1', 'c:1']);
  });

  it('stay apart if NODENAME is at fault', () => {
    const twins = [at('a:1', 'n:1', '2'), at('n:1', 'n:1', '1', 5)];
    const misaddressed = [at('m:1', 'n:1', '1', 5), at('n:1', 'n:1', '1', 5)];
    for (const nodes of [twins, misaddressed]) expect(byOwnIds(nodes)).to.deep.equal(nodes);
  });
});
