import { expect } from 'chai';
import { type Examination, faultsOf, notesOf } from '../../../../src/cli/operate/doctor-report.ts';
import type { Findings } from '../../../../src/cli/operate/findings.ts';
import type { Health } from '../../../../src/cluster/health.ts';
import { type NodeFacts, parseFacts } from '../../../../src/cluster/node-facts.ts';

const description = {
  topic: 'prices',
  clusterId: 'cluster',
  topicId: 'topic-id',
  partitions: 6,
  cleanupPolicy: 'compact',
  deleteRetentionMs: 86_400_000,
  maxMessageBytes: 2_000_000,
  minInsyncReplicas: 2,
  replicationFactor: 3,
};
const table = { partitioner: 'murmur2', isAgreed: false, fits: { murmur2: 100, crc32: 20 }, splitKeys: 0 } as const;
const facts = {
  version: '1.0.0',
  settings: { PARTITIONER: 'auto' },
  maxMessageBytes: 1_100_000,
  memory: { usedBytes: 10, maxBytes: 100 },
  peers: { known: 1, reachable: 1 },
  tables: { prices: table },
  ownership: { prices: { oldRecords: 0 } } as NodeFacts['ownership'],
  clockAheadMs: 0,
};
const findings: Findings = {
  kafka: { brokers: [{ id: 1, address: 'kafka1:9092', state: 'responding' }], partitions: [] },
  controllers: [],
  nodes: ['a:1', 'b:1'].map((id) => ({ id, health: 'is not asked here', heardMs: 0 })),
};

/** What is wrong if node b:1 differs like this from a:1, which is well. */
function problems(change: Partial<typeof facts> | string): string[] {
  const b = typeof change === 'string' ? change : { ...facts, ...change };
  const examination: Examination = {
    facts: new Map<string, typeof facts | string>([
      ['a:1', facts],
      ['b:1', b],
    ]) as Examination['facts'],
    topics: new Map([['prices', description]]),
  };
  return faultsOf(findings, examination).map(({ problem, advice }) => `${problem} → ${advice}`);
}

describe('the report of bitacora doctor', () => {
  it('is empty if all is well', () => {
    expect(problems({})).to.deep.equal([]);
    // Some keys fit another partitioner by chance, and clocks are never quite the same.
    const almost = { ...table, fits: { murmur2: 96, crc32: 100 } } as unknown as typeof table;
    expect(problems({ tables: { prices: almost }, clockAheadMs: -900 })).to.deep.equal([]);
  });

  it('names versions and settings that differ, and who has which', () => {
    const [version, setting, ...more] = problems({ version: '1.1.0', settings: { PARTITIONER: 'crc32' } });
    expect(version).to.match(/^Nodes have different versions: 1\.0\.0 on a:1; 1\.1\.0 on b:1\. → Upgrade/);
    expect(setting).to.match(/^PARTITIONER differs between nodes: auto on a:1; crc32 on b:1\./);
    expect(more).to.deep.equal([]);
  });

  it('says when values vanish: as a problem with both cures, or as a note if the nodes allow it', () => {
    const examined = (retentionMs: number, more = {}): Examination => ({
      facts: new Map([['a:1', { ...facts, settings: { KAFKA_TOPIC: 'prices', ...more } }]]),
      topics: new Map([['prices', { ...description, cleanupPolicy: 'delete', retentionMs }]]),
    });
    const notice =
      'Topic "prices" has cleanup.policy=delete, retention.ms=7200000: Kafka may delete a value, though often much later, once nobody has written it for 2 hours.';
    const [fault, ...more] = faultsOf(findings, examined(7_200_000));
    expect(fault?.problem).to.contain(notice);
    expect(fault?.advice).to.match(/cleanup\.policy=compact.*ALLOW_RETENTION=true/);
    expect([...more, ...notesOf(examined(7_200_000))]).to.deep.equal([]);
    const allowed = examined(7_200_000, { ALLOW_RETENTION: 'true' });
    expect([faultsOf(findings, allowed), notesOf(allowed)]).to.deep.equal([[], [notice]]);
    expect([faultsOf(findings, examined(-1)), notesOf(examined(-1))]).to.deep.equal([[], []]);
  });

  it('checks only the settings for reads if no node writes to a topic', () => {
    const topics = new Map([['prices', { ...description, maxMessageBytes: 1, deleteRetentionMs: 1 }]]);
    const problemsWith = (...refusals: ('read_only' | undefined)[]): string[] => {
      const nodes = refusals.map((refuses, i) => {
        const health = { named: new Map([['costs', { topic: 'prices', refuses }]]) } as unknown as Health;
        return { id: `n:${i}`, health, heardMs: 0 };
      });
      const examination = { facts: new Map(nodes.map(({ id }) => [id, facts])), topics };
      return faultsOf({ ...findings, nodes }, examination).map(({ problem }) => /has ([\w.]+)=/.exec(problem)![1]!);
    };
    expect(problemsWith('read_only', 'read_only')).to.deep.equal(['delete.retention.ms']);
    expect(problemsWith('read_only', undefined)).to.deep.equal(['max.message.bytes', 'delete.retention.ms']);
    const unserved = { facts: new Map(), topics: new Map([['prices', { ...description, replicationFactor: 2 }]]) };
    expect(faultsOf(findings, unserved)).to.have.length(2);
    const writer = { id: 'n:0', health: { named: new Map([['prices', { topic: 'prices' }]]) }, heardMs: 0 };
    for (const nodes of [[], [writer]] as unknown as Findings['nodes'][]) {
      const problems = faultsOf({ ...findings, nodes }, { ...unserved, readOnly: true });
      expect(problems.filter(({ problem }) => problem.startsWith('Topic'))).to.deep.equal([]);
    }
  });

  it('asks nothing of a topic that nodes only serve as records', () => {
    const examined = (ROWS: string): Examination => ({
      facts: new Map([['a:1', { ...facts, settings: { KAFKA_TOPIC: 'flags,prices', ROWS } }]]),
      topics: new Map([['prices', { ...description, cleanupPolicy: 'delete', retentionMs: 1, maxMessageBytes: 1 }]]),
    });
    expect(faultsOf(findings, examined('flags:keys,events:records'))).to.deep.equal([]);
    expect(faultsOf(findings, examined('flags:records,prices:keys'))).to.have.length(2);
  });

  it('judges each cluster on one Kafka by itself', () => {
    const node = (topics: string, known: number, more = {}) => ({
      ...facts,
      settings: { KAFKA_TOPIC: topics },
      peers: { known, reachable: known },
      tables: {},
      ...more,
    });
    const found = (...nodes: ReturnType<typeof node>[]) =>
      faultsOf(findings, {
        facts: new Map(nodes.map((each, i) => [`n:${i}`, each])),
        topics: new Map([['prices', description]]),
      }).map(({ problem }) => problem);
    const stranger = node('flags', 0, { version: '2.0.0', maxMessageBytes: 9_000_000 });
    expect(found(node('prices', 1), stranger, node('prices', 1))).to.deep.equal([]);
    expect(found(node('prices', 1), stranger, node('prices', 0))).to.deep.equal(['Node n:2 knows 0 of 1 other node.']);
    // The last node shares a topic with each of the others.
    const [differs, ...more] = found(node('prices', 2), node('flags', 2), node('prices,flags', 2));
    expect(differs).to.match(/^KAFKA_TOPIC differs between nodes: prices on n:0; flags on n:1; prices,flags on n:2/);
    expect(more).to.deep.equal([]);
  });

  it('lets a cluster that only reads a topic differ from the others of that topic', () => {
    const found = (...given: [cluster: string | undefined, refuses?: 'read_only'][]): string[] => {
      const nodes = given.map(([firstTopic, refuses], i) => {
        const health = {
          named: new Map(['prices', 'flags'].map((topic) => [topic, { topic, refuses }])),
        } as unknown as Health;
        return { id: `n:${i}`, health, heardMs: 0, firstTopic };
      });
      const factsOf = (i: number) => ({
        ...facts,
        settings: { KAFKA_TOPIC: 'prices,flags', KEEP: `${i}` },
        peers: { known: 0, reachable: 0 },
      });
      const examination = { facts: new Map(nodes.map(({ id }, i) => [id, factsOf(i)])), topics: new Map() };
      return faultsOf({ ...findings, nodes }, examination).map(({ problem }) => problem.split(' ', 2).join(' '));
    };
    const all = ['KEEP differs', 'Node n:0', 'Node n:1'];
    expect(found(['main'], ['pt', 'read_only'], ['es', 'read_only'])).to.deep.equal([]);
    expect(found(['main'], ['other'])).to.deep.equal(all);
    expect(found(['main'], ['main', 'read_only'])).to.deep.equal(all);
    // A cluster that is named after a topic may have split by accident, through the order of KAFKA_TOPIC.
    expect(found(['prices', 'read_only'], ['flags', 'read_only'])).to.deep.equal(all);
    expect(found(['prices'], ['bitacora', 'read_only'])).to.deep.equal(all);
    expect(found(['prices'], ['pt', 'read_only'])).to.deep.equal([]);
    expect(found(['main'], [undefined, 'read_only'])).to.deep.equal(all);
  });

  it('blames added partitions, and not the partitioner, for keys that nodes write elsewhere', () => {
    const tables = { prices: { ...table, isAgreed: true, splitKeys: 1 } as unknown as typeof table };
    const [added, ...more] = problems({ tables, ownership: { prices: { partitions: 3, oldRecords: 0 } } });
    expect(added).to.match(/^Topic "prices" has 6 partitions, but nodes write keys only to the first 3/);
    expect(added).to.include('→ Run "bitacora rehome --table prices --node http://b:1".');
    expect(more).to.deep.equal([]);
    expect(problems({ ownership: { prices: { partitions: 6, oldRecords: 0 } } })).to.deep.equal([]);
  });

  it('has old records removed by the rehome that they would stop', () => {
    const [added] = problems({ ownership: { prices: { partitions: 3, oldRecords: 2 } } });
    expect(added).to.include('→ Run "bitacora rehome --table prices --remove-old-records --node http://b:1".');
  });

  it('has another advice once nodes have agreed on the partitioner', () => {
    const agreed = { ...table, isAgreed: true, fits: { murmur2: 17, crc32: 100 } } as unknown as typeof table;
    expect(problems({ tables: { prices: agreed } })).to.have.length(1);
    expect(problems({ tables: { prices: agreed } })[0]).to.match(
      /→ Run "bitacora rehome --table prices --partitioner crc32 --node http:\/\/a:1"\. .* Or have all producers write by murmur2: .*partitioner=murmur2_random\.$/,
    );
  });

  it('says that a node does not tell its settings, or that another one cannot reach it', () => {
    expect(problems('cannot be reached')[0]).to.equal('Node b:1 does not tell its settings. → Run this command again.');
    expect(problems({ peers: { known: 1, reachable: 0 } })[0]).to.match(/^Node b:1 can reach only 0 of 1 other node/);
  });
});

describe('what a node says at /health/node', () => {
  const { clockAheadMs: _, ...said } = facts;

  it('is taken if it is complete', () => {
    expect(parseFacts(JSON.stringify(said))).to.deep.equal(said);
  });

  it('is refused if another program could have said it, or a terminal would obey it', () => {
    const bad: Partial<Record<keyof NodeFacts, unknown>>[] = [
      { version: 7 },
      { version: '\u001b[2J' },
      { settings: { '\u001b]0;': '1' } },
      { settings: null },
      { memory: { usedBytes: -1, maxBytes: 1 } },
      { memory: undefined },
      { tables: { prices: { ...table, partitioner: 'toString' } } },
      { ownership: { prices: { partitions: 'three' } } },
      { ownership: { prices: null } },
      { tables: { prices: { ...table, splitKeys: '1' } } },
      { tables: { prices: { ...table, fits: { '$(reboot)': 100 } } } },
    ];
    for (const change of bad) {
      expect(parseFacts(JSON.stringify({ ...said, ...change })), JSON.stringify(change)).to.equal(undefined);
    }
    for (const text of ['', 'null', '[]', '<html>']) expect(parseFacts(text)).to.equal(undefined);
  });
});
