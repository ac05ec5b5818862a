export interface FaultRow {
  /** As in docs/CONCEPTS.md. */
  readonly fault: string;
  /** Titles of tests, or parts of them, by file. */
  readonly shownBy: Readonly<Record<string, readonly string[]>>;
}

const cluster = 'test/nightly/cluster-faults.test.ts';
const faults = 'test/integration/faults.test.ts';
const snapshots = 'test/integration/snapshots.test.ts';
const attacks = 'test/integration/attacks.test.ts';
const lookUps = 'test/integration/cluster/look-ups.test.ts';

export const faultTable: readonly FaultRow[] = [
  {
    fault: 'A broker is killed and restarted',
    shownBy: { [cluster]: ['brokers killed one after the other'], [faults]: ['keeps every acknowledged write'] },
  },
  {
    fault: 'A partition leader freezes, and wakes after another was elected',
    shownBy: {
      [cluster]: [
        'a leader frozen for a moment',
        'a leader frozen for 25 s',
        'a leader frozen for 40 s',
        'an old leader that does not know',
        'a leader that dies when',
      ],
    },
  },
  {
    fault: 'The first broker of the list hangs when a node starts',
    shownBy: { [cluster]: ['a first broker that hangs'] },
  },
  { fault: 'Another topic has no leader', shownBy: { [cluster]: ['another topic without a leader'] } },
  {
    fault: 'Two of three brokers are down, or all',
    shownBy: { [cluster]: ['two of three brokers down', 'all brokers down', 'a partition without a leader'] },
  },
  {
    fault: 'One node loses Kafka, and the others do not',
    shownBy: {
      [cluster]: ['a node whose link to Kafka is cut', 'one node loses Kafka'],
      'test/integration/cluster/cut-off.test.ts': ['says how old its answers are'],
    },
  },
  { fault: 'Nothing fails, and nobody writes', shownBy: { [cluster]: ['nothing fails, and the topic is idle'] } },
  { fault: 'An unclean election loses records', shownBy: { [cluster]: ['an unclean election'] } },
  {
    fault: 'Partitions and leaders move again and again',
    shownBy: { [cluster]: ['a rolling restart', 'leaders moved again and again'] },
  },
  {
    fault: 'Brokers and controllers are replaced, one after the other',
    shownBy: { 'test/nightly/cluster-page.test.ts': ['change all of a cluster'] },
  },
  {
    fault: 'The broker has lost a part of its log',
    shownBy: { 'test/integration/broker/lost-segments.test.ts': ['does not start, or says what is lost'] },
  },
  {
    fault: 'The topic is recreated, or gets more partitions',
    shownBy: { [cluster]: ['a topic that is deleted and created again', 'partitions that are added'] },
  },
  {
    fault: 'A rehome runs under load, and its node is killed or freezes',
    shownBy: { [cluster]: ['a rehome after partitions were added', 'a rehome whose node is killed'] },
  },
  {
    fault: 'The log ends in aborted or open transactions, or was compacted',
    shownBy: {
      'test/integration/log-tail.test.ts': ['is ready with all that was committed'],
      'test/integration/replay.test.ts': ['becomes ready on a topic that compaction has thinned out'],
    },
  },
  {
    fault: 'A node is killed while it writes a snapshot, or the snapshot is damaged',
    shownBy: {
      [snapshots]: ['has every acknowledged write after kills'],
      'test/unit/store/snapshot/crash.test.ts': ['writer of snapshots'],
      'test/unit/store/snapshot/snapshot-file.test.ts': [
        'is refused when it ends early',
        'is refused with a bit turned',
      ],
    },
  },
  {
    fault: 'A snapshot is older than the tombstones',
    shownBy: { [snapshots]: ['brings back no deleted key'] },
  },
  {
    fault: 'The disk is full, or no more files can be opened',
    shownBy: {
      'test/integration/broker/storage-full.test.ts': ['on a disk that is full'],
      'test/integration/broker/unruly-clients.test.ts': ['where few files may be open'],
      'test/unit/store/snapshot/crash.test.ts': ['leaves the old snapshot when the disk is full'],
      [attacks]: ['1,024 files'],
    },
  },
  {
    fault: 'A node is restarted, killed or frozen during a swap',
    shownBy: { 'test/model/swaps.test.ts': ['no write is acknowledged on a topic'] },
  },
  {
    fault: 'The topic outgrows the memory',
    shownBy: { [attacks]: ['MEMORY_MAX'], 'test/unit/doors/http/writes/memory-full.test.ts': ['MEMORY_MAX'] },
  },
  {
    fault: 'Peers are dead, slow, silent, behind, or send garbage',
    shownBy: {
      [lookUps]: ['look-ups at other nodes'],
      [attacks]: ['200 peers'],
      'test/unit/cluster/peer.test.ts': ['asking peers for a key'],
      'test/unit/table/read/lookup-race-property.test.ts': ['the race of a look-up'],
    },
  },
  {
    fault: 'Somebody forges heartbeats',
    shownBy: { 'test/integration/cluster/log-membership.test.ts': ['a node with CLUSTER_SECRET'] },
  },
  {
    fault: 'ZooKeeper is down at the start, or ends the session',
    shownBy: { 'test/integration/cluster/zookeeper-membership.test.ts': ['over a server of its own'] },
  },
  {
    fault: 'Clients send slowly, never read, or send too much',
    shownBy: {
      'test/unit/doors/http/transport/request-turns.test.ts': ['pipelined requests'],
      'test/unit/doors/http/transport/stalled-connections.test.ts': ['a client that stops reading'],
      'test/unit/doors/http/transport/wire.test.ts': ['the HTTP connection'],
      'test/unit/doors/avro/time-limits.test.ts': ['a connection of the Avro socket'],
      'test/unit/doors/avro/pressure.test.ts': ['a busy connection of the Avro socket'],
      'test/integration/broker/unruly-clients.test.ts': ['the embedded broker with unruly clients'],
    },
  },
  {
    fault: 'A watcher comes and goes, and moves to other nodes',
    shownBy: { 'test/unit/table/watch/watch-checker.test.ts': ['watchers that come and go'] },
  },
  {
    fault: 'The owner of a partition freezes, or two nodes compete for it',
    shownBy: {
      [cluster]: ['owners of partitions that freeze', 'nodes that take partitions from each other'],
      'test/integration/conditional-writes.test.ts': ['while nodes are killed'],
    },
  },
  {
    fault: 'A node freezes with writes that others have forwarded to it',
    shownBy: {
      [cluster]: ['nodes that freeze with forwarded writes'],
      'test/unit/table/write/frozen-owner.test.ts': ['forwarded to a node that stands still'],
    },
  },
  {
    fault: 'Brokers or nodes fail under Redis transactions and scripts',
    shownBy: { 'test/nightly/redis-faults.test.ts': ['hold while'] },
  },
  {
    fault: 'A node that keeps a part of each table is killed, or freezes',
    shownBy: {
      [cluster]: ['a part of a divided table freezes'],
      'test/nightly/shards.test.ts': ['keep their promises while'],
      'test/integration/shards.test.ts': ['serve everything without one of them'],
    },
  },
  {
    fault: 'A process that runs a stream is killed, or freezes and wakes up',
    shownBy: { 'test/integration/embed/stream-faults.test.ts': ['counts each order exactly once'] },
  },
  {
    fault: 'The topic has records that no client should write',
    shownBy: {
      [attacks]: ['30 million empty headers', 'long keys'],
      'test/unit/kafka/read/reader.test.ts': ['before a batch'],
    },
  },
  {
    fault: 'Kafka is silent under a load of writes',
    shownBy: { [faults]: ['takes bounded memory', 'reads on while the broker is away'] },
  },
  {
    fault: '10,000 connections are idle',
    shownBy: { 'test/integration/avro/idle-connections.test.ts': ['stay alive'] },
  },
  {
    fault: 'Certificates or credentials are wrong',
    shownBy: {
      'test/unit/node/access/who-may-what.test.ts': ['access control'],
      'test/unit/doors/tls.test.ts': ['a node that speaks TLS'],
      'test/integration/broker/security.test.ts': ['an embedded broker that asks for TLS and a login'],
    },
  },
];
