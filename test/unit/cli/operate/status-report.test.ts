import { expect } from 'chai';
import type { Findings, NodeCopies, NodeState } from '../../../../src/cli/operate/findings.ts';
import { parseCopies } from '../../../../src/cli/operate/status-copies.ts';
import { parseTroubles } from '../../../../src/cli/operate/status-nodes.ts';
import { clusterProblems, problemsOf, reportText } from '../../../../src/cli/operate/status-report.ts';
import type { Health } from '../../../../src/cluster/health.ts';
import type { BrokerState, PartitionState } from '../../../../src/kafka/cluster-state.ts';
import type { TopicCopy } from '../../../../src/node/copies.ts';
import { Shard } from '../../../../src/table/placement.ts';

const brokers = [1, 2, 3].map((id): BrokerState => ({ id, address: `kafka${id}:19092`, state: 'responding' }));
const controllers = [101, 102, 103].map((id) => ({ id, isLeader: id === 102, behind: 0, isSilent: false }));
const partitions = [0, 1, 2].map(
  (partition): PartitionState => ({
    topic: 'prices',
    partition,
    leader: partition + 1,
    replicas: [1, 2, 3],
    inSync: [1, 2, 3],
    minInSync: 2,
  }),
);

function node(id: string, health: Partial<Health> | string = {}): NodeState {
  const well = { node: id, instance: 'i', state: 'serving', ready: true, reason: undefined, lagMs: 0, splitKeys: 0 };
  const whole = {
    ...well,
    logAnswers: true,
    readOnly: false,
    protocol: 6,
    tables: new Set(['prices']),
    partitions: [],
    shard: undefined,
    hasShard: false,
  };
  return { id, health: typeof health === 'string' ? health : { ...whole, ...health }, heardMs: 12_000 };
}

/** A node of the cluster "prices" that reports its copy. Unless `copy` says otherwise, that has reached the ends. */
function proving(id: string, copy: Partial<TopicCopy> = {}, health: Partial<Health> = {}, peers = 0): NodeState {
  const current = { topic: 'prices', ready: true, ageMs: 900, lookUp: 'ok', partitions: at(7, 900) };
  const copies = { ageMaxMs: 5_000, peers, afterEndsMs: 3_000, topics: [{ ...current, ...copy }] };
  const served = [{ table: 'prices', topic: 'prices' }];
  return { ...node(id, health), firstTopic: 'prices', served, troubles: [], copies };
}

/** The partitions of a copy, of which the last has this position and age. */
function at(position: number, ageMs: number | undefined): TopicCopy['partitions'] {
  return [...[0, 1].map((partition) => ({ partition, position: 7, ageMs: 900 })), { partition: 2, position, ageMs }];
}

const well: Findings = {
  kafka: { brokers, partitions },
  controllers,
  nodes: [proving('node1:8082'), proving('node2:8082')],
  ends: new Map([['prices', { topicId: undefined, ends: [7, 7, 7] }]]),
};

const report = (findings: Findings): string => reportText(findings, problemsOf(findings));
const problems = (changed: Partial<Findings>): string[] =>
  problemsOf({ ...well, ...changed }).map(({ problem, advice }) => `${problem} → ${advice}`);
const withPartitions = (change: Partial<PartitionState>, state: BrokerState['state'] = 'away'): Findings['kafka'] => ({
  brokers: brokers.map((broker) => (broker.id === 3 ? { ...broker, state } : broker)),
  partitions: partitions.map((partition) => ({ ...partition, ...change })),
});

describe('the report of bitacora status', () => {
  it('says in one line that all is well, and shows who does what', () => {
    expect(report(well)).to.equal(`All is well: 3 brokers and 2 nodes. All copies of 3 partitions are in sync. Each
partition of 1 table has at least 2 nodes answering with current data.

BROKER  ADDRESS       STATE  LEADS  IN SYNC  BEHIND
     1  kafka1:19092  up         1        3       0
     2  kafka2:19092  up         1        3       0
     3  kafka3:19092  up         1        3       0

CONTROLLER  STATE     BEHIND
       101  follower       0
       102  leader         0
       103  follower       0

TABLE   PARTITIONS  COPIES IN SYNC  LEADERS  ANSWERING
prices           3  3 of 3          1,2,3            2

NODE        STATE  BEHIND  AGE
node1:8082  ready       0  1 s
node2:8082  ready       0  1 s`);
  });

  it('counts a copy only if it is ready, answers, is young enough, and has what its age promises', () => {
    const faultOf = (copy: Partial<TopicCopy>) =>
      problemsOf({ ...well, nodes: [proving('a:1'), proving('b:1', copy)] })
        .map(({ problem }) => problem.replace('Node b:1, table "prices": ', ''))
        .join();
    expect(faultOf({ ready: false })).to.equal('The table is not ready.');
    expect(faultOf({ lookUp: 'timeout' })).to.equal('A look-up fails (timeout).');
    expect(faultOf({ partitions: at(7, 6_000) })).to.match(/^Its copy of partition 2 is 6 s old/);
    expect(faultOf({ partitions: at(7, undefined) })).to.match(/^Its copy of partition 2 is of unknown age/);
    expect(faultOf({ partitions: at(6, 900) })).to.match(/^Its copy of partition 2 passes for current, but lacks/);
    expect(faultOf({ partitions: at(7, 900).slice(0, 2) })).to.match(/^Its copy of partition 2 passes for current/);
    expect(faultOf({ partitions: at(6, 4_000) })).to.equal('');
    expect(problems({ nodes: [proving('a:1', { partitions: at(7, 6_000) })] })[0]).to.match(
      /^No node answers with current data for 1 partition: prices 2\./,
    );
  });

  it('accepts no copy that is older than 10 s, whatever the node allows', () => {
    const patient = proving('a:1', { partitions: at(7, 11_000) });
    const nodes = [{ ...patient, copies: { ...(patient.copies as NodeCopies), ageMaxMs: 30_000 } }];
    expect(problems({ nodes })[1]).to.include('is 11 s old');
  });

  it('has a note in place of "All is well" for what it could not check', () => {
    const shard = (index: number) => ({ shard: new Shard(index, 2, 1) });
    const { served: _, ...unlisted } = proving('a:1', { lookUp: 'timeout' });
    const gaps: [Partial<Findings>, string][] = [
      [{ nodes: [] }, 'No node was found'],
      [{ nodes: [unlisted], ends: new Map() }, 'The tables of node a:1 were not checked'],
      [{ nodes: [{ ...proving('a:1', {}, shard(0), 1), firstTopic: undefined }] }, 'Node a:1 works with 1 more node'],
      [{ ends: new Map([['prices', 'it is forbidden']]) }, 'topic "prices" were not counted: it is forbidden'],
    ];
    for (const [changed, note] of gaps) {
      expect(report({ ...well, ...changed }).replace(/\s+/g, ' '))
        .to.match(/^No problem was found in 3 brokers.*, but not everything could be checked/)
        .and.include(note);
    }
    expect(problems({ nodes: [proving('b:1', {}, shard(1))] })[0]).to.match(/prices 0, 2\. → .* SHARD=0\/2\.$/);
  });

  it('takes only well-formed copies from a node', () => {
    const { afterEndsMs: _, ...copies } = proving('a:1').copies as NodeCopies;
    const text = JSON.stringify(copies);
    expect(JSON.stringify(parseCopies(text))).to.equal(text);
    for (const bad of ['<html>', 'null', text.replace('"ok"', '"\\u001b[2J"'), text.replace(':7', ':"7"')]) {
      expect(parseCopies(bad), bad).to.equal(undefined);
    }
  });

  it('begins with the problems, within 80 columns', () => {
    const text = report({
      kafka: withPartitions({ leader: 1, inSync: [1, 2] }),
      controllers,
      nodes: [proving('node1:8082'), node('node2:8082', 'does not respond')],
    });
    expect(
      text.slice(0, text.indexOf('BROKER')),
    ).to.equal(` ✗ Broker 3 (kafka3:19092) is down. 3 partitions have one copy less.
 → Start it. It then copies what it has missed.

 ✗ Node node2:8082 does not respond. Its last heartbeat was 12 s ago.
 → Restart it. Clients can use the other nodes.

`);
    const many = report({
      ...well,
      kafka: withPartitions({ topic: 'a-topic-with-a-long-name', inSync: [1], leader: 1 }),
    });
    for (const line of many.split('\n')) expect(line.length, line).to.be.at.most(80);
  });

  it('tells partitions that nobody can use from those that only lack a copy', () => {
    expect(problems({ kafka: withPartitions({ leader: undefined, inSync: [3] }) })[0]).to.equal(
      'Nobody can read or write 3 partitions without a leader: prices 0-2. → Start broker 3: no other has all records.',
    );
    expect(problems({ kafka: withPartitions({ leader: 1, inSync: [1] }) })[0]).to.equal(
      'Writes to 3 partitions fail, because fewer copies are in sync than min.insync.replicas demands: prices 0-2. → ' +
        'Bring back one of the brokers 2, 3.',
    );
    expect(problems({ kafka: withPartitions({ leader: 1, inSync: [1, 2] }, 'responding') })).to.deep.equal([
      'Broker 3 is behind in 3 partitions: prices 0-2. → ' +
        'Wait while it copies what it lacks. If that takes more than minutes, check its disk and network.',
    ]);
  });

  it('says how many more controllers may fail', () => {
    const silent = controllers.map((each) => ({ ...each, isSilent: each.id === 103 }));
    expect(problems({ controllers: silent })).to.deep.equal([
      'Controller 103 does not respond. → Restart it. If one more fails, Kafka cannot elect partition leaders.',
    ]);
    expect(problems({ controllers: [] })[0]).to.match(/^The controllers do not respond/);
    expect(problems({ controllers: undefined })).to.deep.equal([]);
  });

  it('names a node at whose address another one responds', () => {
    expect(problems({ nodes: [node('c:1', { node: 'd:1' })] })).to.deep.equal([
      'At the address of node c:1, node d:1 responds. → Set NODENAME and API_PORT of node c:1 so that they lead to it.',
    ]);
  });

  it('names a node of another protocol, and does not count its copies', () => {
    const nodes = [proving('a:1'), proving('b:1', {}, { protocol: 5 })];
    expect(problems({ nodes })).to.have.length(1);
    expect(problems({ nodes })[0]).to.match(/^Node b:1 runs a release with protocol 5, .* docs\/UPGRADING.md\.$/);
    expect(report({ ...well, nodes })).to.match(/^prices .* 1$/m);
  });

  it('shows the troubles that a node lists, also those of a later version, and a warning as a note', () => {
    const listed = [
      { code: 'disk_melts', severity: 'fatal', table: 'prices', problem: 'It is \u001b[2Jhot.', advice: 'Cool it.' },
      { code: 'memory_low', severity: 'warning', problem: 'It is low.', advice: 'Add some.' },
    ];
    const troubles = parseTroubles(JSON.stringify({ troubles: listed }))!;
    const nodes = [{ ...node('a:1', { reason: 'the list says this already' }), troubles }];
    expect(
      report({ ...well, nodes })
        .split('\n\n')
        .slice(0, 2),
    ).to.deep.equal([
      ' ✗ Node a:1, table "prices" (disk_melts): It is \\u001b[2Jhot.\n → Cool it.',
      'Note: Node a:1 (memory_low): It is low. Add some.',
    ]);
    for (const text of ['<html>', 'null', '{}', '{"troubles":[null]}', '{"troubles":[{"code":1}]}']) {
      expect(parseTroubles(text), text).to.equal(undefined);
    }
  });

  it('does not call a node well that fails to list its troubles', () => {
    expect(problems({ nodes: [{ ...node('a:1'), troubles: 'does not respond' }] })).to.deep.equal([
      'Node a:1 does not list its troubles: it does not respond. → Run this command again.',
    ]);
  });

  it('still asks the nodes if Kafka does not respond', () => {
    const text = report({ kafka: 'no broker can be reached', controllers: [], nodes: [node('a:1')] });
    expect(text)
      .to.match(/^ ✗ Kafka does not respond: no broker can be reached\n/)
      .and.include('\na:1   ready       0');
  });

  it('marks a ready node that Kafka does not respond to', () => {
    const nodes = [node('node1:8082'), node('node2:8082', { logAnswers: false })];
    expect(report({ ...well, nodes })).to.match(/^node1:8082 +ready .*\nnode2:8082 +NO KAFKA /m);
  });

  it('notes that the named cluster has no node, unless a silent broker may have its heartbeats', () => {
    const empty = { ...well, unknownCluster: 'shop', nodes: [] };
    expect(report(empty)).to.include('Note: No node of the cluster "shop" announces itself');
    for (const kafka of [withPartitions({}), 'connection refused']) {
      expect(report({ ...empty, kafka })).not.to.include('No node');
    }
    const named = [{ ...node('shop1:8082'), heardMs: undefined }];
    expect(report({ ...empty, kafka: 'connection refused', nodes: named })).not.to.include('No node');
    const others = { ...well, unknownCluster: 'shop', kafka: withPartitions({}) };
    expect(report(others).replace(/\s+/g, ' ')).to.include('"shop" was found, so this report covers all clusters.');
  });

  it('takes a named cluster without nodes for a problem, unless the name may be that of another program', () => {
    const isProblem = (more: Partial<Findings>, source = 'CLUSTER_NAME') =>
      clusterProblems({ ...well, unknownCluster: 'shop', ...more }, source).length > 0;
    const state = well.kafka as Exclude<Findings['kafka'], string>;
    const kafka = { ...state, partitions: [{ ...state.partitions[0]!, topic: 'shop-members' }] };
    expect([isProblem({ nodes: [] }), isProblem({ kafka }), isProblem({}, '--cluster-name')]).not.to.include(false);
    const named = [{ ...node('shop1:8082'), heardMs: undefined }];
    const withSilentBroker = { kafka: withPartitions({}), nodes: [] };
    expect([isProblem({}), isProblem({ kafka, nodes: named }), isProblem(withSilentBroker)]).not.to.include(true);
  });

  it('sends clients only to nodes of the same cluster', () => {
    const advice = (firstTopic: string) =>
      problems({ nodes: [node('node1:8082'), { ...node('node2:8082', 'does not respond'), firstTopic }] })[0];
    expect(advice('prices')).to.match(/→ Restart it\. Clients can use the other nodes\.$/);
    expect(advice('flags')).to.match(/→ Restart it\.$/);
  });
});
