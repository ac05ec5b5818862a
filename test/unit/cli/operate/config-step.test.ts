import { expect } from 'chai';
import { judgeStep } from '../../../../src/cli/operate/config-step.ts';
import { parseHealth } from '../../../../src/cluster/health.ts';
import { protocol } from '../../../../src/cluster/protocol.ts';
import type { Config } from '../../../../src/server/config/config.ts';
import { Shard } from '../../../../src/table/placement.ts';

function node(id: string, writeProtocol: number, shard?: string) {
  const partitions = [{ table: 't', partition: 0, position: 0, end: 0, lag: 0 }];
  const well = { status: 'ready', instance: 'i', state: 'serving', lagMs: 0, splitKeys: 0, partitions };
  const health = parseHealth(JSON.stringify({ ...well, node: id, writeProtocol, shard, replicas: 2 }))!;
  return { id, health, heardMs: 0 };
}

function isSafe(nodes: ReturnType<typeof node>[], id: string, start?: { shard?: Shard }): boolean {
  const config = start && ({ ...start, tables: [{ topic: 't' }] } as unknown as Config);
  const ends = new Map([['t', { topicId: undefined, ends: [0, 0, 0] }]]);
  return judgeStep({ id, config, topics: ['t'] }, { nodes, ends }).isSafe;
}

describe('a step beside nodes of another protocol', () => {
  const old = [0, 1, 2].map((i) => node(`old${i}:1`, protocol - 1, `${i}/3`));
  const current = [0, 1, 2].map((i) => node(`new${i}:1`, protocol, `${i}/3`));

  it('may restart a node with whole tables', () => {
    expect(isSafe([node('a:1', protocol - 1), node('b:1', protocol - 1)], 'a:1', {})).to.equal(true);
  });

  it('may add a node to a divided cluster, but not restart one', () => {
    const start = { shard: new Shard(0, 3, 2) };
    expect([isSafe(old, 'new0:1', start), isSafe(old, 'old0:1', start)]).to.deep.equal([true, false]);
  });

  it('may stop an old node once the new ones keep all partitions', () => {
    const verdicts = [1, 3].map((count) => isSafe([...old, ...current.slice(0, count)], 'old0:1'));
    expect(verdicts).to.deep.equal([false, true]);
  });
});
