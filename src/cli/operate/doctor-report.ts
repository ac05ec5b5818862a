import { defaultClusterName } from '../../cluster/membership/membership.ts';
import type { NodeFacts } from '../../cluster/node-facts.ts';
import { keptPastText } from '../../kafka/follow/kept-past.ts';
import { retentionNotice } from '../../kafka/follow/retention.ts';
import { noPartitionerFault, topicFaults, unfit } from '../../kafka/follow/topic-guard.ts';
import type { TopicDescription } from '../../kafka/log.ts';
import type { PartitionerName } from '../../kafka/partitioner.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import { type Owners, ownersOf, rehomeAdvice, unusedPartitions } from './doctor-owners.ts';
import type { Findings, Problem } from './findings.ts';
import { hasAllHeartbeats } from './status-proof.ts';
import { type Swap, swapsOf } from './status-swaps.ts';
import { count, duration } from './status-words.ts';

/** The facts that `bitacora doctor` collects in addition to the findings of `bitacora status`. */
export interface Examination {
  /**
   * The facts that each responding node reports about itself, by the node's id. A string says why the node did not
   * report them.
   */
  readonly facts: ReadonlyMap<string, (NodeFacts & { readonly clockAheadMs: number }) | string>;
  /**
   * The description of each topic, by name. It is undefined if the topic does not exist. A string says why Kafka did
   * not describe it.
   */
  readonly topics: ReadonlyMap<string, TopicDescription | string | undefined>;
  /** The names of some keys that have records in several partitions, by topic. */
  readonly splitKeys?: ReadonlyMap<string, readonly string[]>;
  /** Whether to check only the topic settings that affect reads, even if a node writes to the topic. */
  readonly readOnly?: boolean;
}

type Facts = readonly (readonly [id: string, facts: NodeFacts & { readonly clockAheadMs: number }])[];

type Harm = 'fails' | 'risks';

/**
 * A clock is reported if it differs from this machine's clock by more than this. Machines that use NTP stay within this
 * limit.
 */
const clocksDifferMsMax = 1_000;
/**
 * The lead, in percentage points, by which another partitioner must match more keys than the current one to count as a
 * better fit. A lead is needed because some keys match any partitioner by chance.
 */
const leadPercentMin = 5;

/** Advice for each partitioner on how to make Kafka clients choose the same partitions. */
const producers: Readonly<Record<PartitionerName, string>> = {
  murmur2: 'Java clients do so by default, librdkafka with partitioner=murmur2_random',
  crc32: 'librdkafka does so by default',
  fnv1a: 'sarama does so by default, librdkafka with partitioner=fnv1a_random',
  'murmur2-tag': 'only bitacora does so: let all others write through a node',
};

/**
 * Returns the problems in order of importance: what fails now, what gives wrong results, what will fail soon, and last
 * what is only a risk.
 */
export function faultsOf(findings: Findings, { facts: all, topics, splitKeys, readOnly }: Examination): Problem[] {
  const facts = [...all].flatMap(([id, each]) => (typeof each === 'string' ? [] : [[id, each] as const]));
  const withoutFacts = [...all].flatMap(([id, each]) => (typeof each === 'string' ? [id] : []));
  const clusters = clustersOf(facts, findings);
  const settingFaults = [...topics].flatMap(([topic, description]) =>
    faultsOfTopic(topic, description, facts, readOnly || isOnlyRead(topic, findings)),
  );
  const settings = (harm: Harm): Problem[] =>
    settingFaults.filter((each) => each.harm === harm).map(({ problem, advice }) => ({ problem, advice }));
  return [
    ...absence(findings),
    ...settings('fails'),
    ...[...topics].flatMap(([topic, description]) => {
      const owners = ownersOf(topic, facts, findings);
      const unused = typeof description === 'object' ? unusedPartitions(description, owners) : [];
      // If the topic has added partitions that the nodes do not use yet, report only that. Keys in them would look like
      // the work of a wrong partitioner.
      const homes =
        unused.length > 0 ? unused : partitionerFaults(topic, facts, owners, readOnly || isOnlyRead(topic, findings));
      return homes.map((problem) => withKeys(problem, splitKeys?.get(topic) ?? []));
    }),
    ...clusters.flatMap((nodes) => differences(nodes, swapsOf(findings.nodes))),
    ...clockFaults(findings, facts),
    ...clusters.flatMap((nodes) => nodes.flatMap(([id, each]) => peerFaults(id, each, nodes.length))),
    ...settings('risks'),
    ...withoutFacts.map((id) => ({
      problem: `Node ${id} does not tell its settings.`,
      advice: 'Run this command again.',
    })),
  ];
}

function withKeys({ problem, advice }: Problem, keys: readonly string[]): Problem {
  if (keys.length === 0) return { problem, advice };
  return {
    problem: `${problem} Keys in several partitions include ${keys.join(', ')}.`,
    advice: `${advice} "bitacora history KEY" shows the records of a key, and which one counts.`,
  };
}

/**
 * Returns the report's remarks that are not problems. They suggest better settings, or say when Kafka's retention
 * deletes a topic's values. Retention is a mere remark only if all nodes of the topic have ALLOW_RETENTION. Otherwise
 * `faultsOf` reports the retention as a problem.
 */
export function notesOf({ facts: all, topics }: Examination): string[] {
  const facts = [...all].flatMap(([id, each]) => (typeof each === 'string' ? [] : [[id, each] as const]));
  return [...topics].flatMap(([topic, description]) => {
    const nodes = serving(topic, facts);
    const retention =
      typeof description === 'object' && allowRetention(topic, nodes) ? retentionNotice(description) : undefined;
    const settings = nodes.flatMap(([, { betterFormats = {} }]) =>
      Object.hasOwn(betterFormats, topic) ? [betterFormats[topic]] : [],
    );
    const formats =
      settings[0] &&
      `Topic "${topic}" has records of Kafka Connect or Debezium. To read them as rows, set ${settings[0]}.`;
    const [ratio] = nodes.flatMap(([, { envelopeRatios = {} }]) =>
      Object.hasOwn(envelopeRatios, topic) ? [envelopeRatios[topic]] : [],
    );
    const keep =
      ratio &&
      `The values of topic "${topic}" are about ${ratio} times as large as their rows. To save memory, set "keep: rows" ` +
        'for its table, or KEEP=rows for all tables. Such a table is read-only.';
    return [retention, formats, keep].filter((note) => typeof note === 'string');
  });
}

/** Says how far back an undo is sure to work. Topics for which the answer is the same share a note. */
export function pastNotes(findings: Findings, { facts: all, topics }: Examination): string[] {
  const facts = [...all].flatMap(([id, each]) => (typeof each === 'string' ? [] : [[id, each] as const]));
  const namesByText = new Map<string, string[]>();
  for (const [topic, description] of topics) {
    if (typeof description !== 'object' || serving(topic, facts).some(([, each]) => hasRecords(topic, each))) continue;
    getOrAdd(namesByText, keptPastText(description, isOnlyRead(topic, findings)), () => []).push(`"${topic}"`);
  }
  return [...namesByText].map(
    ([text, names]) => `${names.length > 1 ? 'Topics' : 'Topic'} ${names.join(', ')}: ${text}`,
  );
}

/**
 * Returns whether every node has ALLOW_RETENTION on for the topic. A node reports the setting as one value or, if its
 * tables differ, as a list of `TABLE:VALUE` in the order of its topics.
 */
function allowRetention(topic: string, nodes: Facts): boolean {
  const allows = ([, facts]: Facts[number]): boolean => {
    const setting = facts.settings.ALLOW_RETENTION ?? '';
    return setting === 'true' || setting.split(',')[topicsOf(facts).indexOf(topic)]?.endsWith(':true') === true;
  };
  return nodes.length > 0 && nodes.every(allows);
}

function hasRecords(topic: string, facts: NodeFacts): boolean {
  return settingOf('ROWS', topic, facts) === 'records';
}

/** Returns a topic's value of a setting that the node reports as a list of `TABLE:VALUE` in the order of its topics. */
function settingOf(name: string, topic: string, facts: NodeFacts): string | undefined {
  return facts.settings[name]?.split(',')[topicsOf(facts).indexOf(topic)]?.split(':')[1];
}

export function topicsOf({ settings, tables }: NodeFacts): string[] {
  // Keep only valid topic names. The report puts them into shell commands, and the response may have come from any
  // server.
  return (settings.KAFKA_TOPIC ?? Object.keys(tables).join()).split(',').filter((name) => /^[\w.-]+$/.test(name));
}

/**
 * Groups the nodes into clusters. Nodes that serve a common topic have to work together, while other nodes only share
 * the same Kafka. Nodes that were given different cluster names have to work together only if both write to the topic.
 */
function clustersOf(facts: Facts, findings: Findings): Facts[] {
  // A cluster without CLUSTER_NAME has one of these names, so they may differ by accident.
  const defaultNames = new Set([
    defaultClusterName,
    ...facts.flatMap(([, each]) => topicsOf(each)),
    ...findings.nodes.flatMap(({ served = [] }) => served.map(({ table }) => table)),
  ]);
  const areApart = (topic: string, ...ids: string[]): boolean => {
    const pair = findings.nodes.filter(({ id }) => ids.includes(id));
    const names = new Set(pair.flatMap(({ firstTopic }) => firstTopic ?? []));
    const isChosen = [...names].some((name) => !defaultNames.has(name));
    return names.size > 1 && isChosen && pair.some((node) => isOnlyRead(topic, { nodes: [node] }));
  };
  let clusters: Facts[] = [];
  for (const node of facts) {
    const related = clusters.filter((nodes) =>
      topicsOf(node[1]).some((topic) => serving(topic, nodes).some(([id]) => !areApart(topic, id, node[0]))),
    );
    clusters = [...clusters.filter((nodes) => !related.includes(nodes)), [...related.flat(), node]];
  }
  return clusters;
}

function serving(topic: string, facts: Facts): Facts {
  return facts.filter(([, each]) => topicsOf(each).includes(topic));
}

/** Returns whether nodes serve the topic, and all their tables of it are read-only. */
function isOnlyRead(topic: string, { nodes }: Pick<Findings, 'nodes'>): boolean {
  const tables = nodes
    .flatMap(({ health }) => (typeof health === 'object' ? [...(health.named?.values() ?? [])] : []))
    .filter((table) => table.topic === topic);
  return tables.length > 0 && tables.every(({ refuses }) => refuses === 'read_only');
}

function absence(findings: Findings): Problem[] {
  if (findings.nodes.length > 0 || !hasAllHeartbeats(findings)) return [];
  const advice =
    'Start one with "bitacora start". If nodes use PEERS or ZOOKEEPER_HOST, give this command the same setting.';
  return [{ problem: 'No node announces itself in this Kafka.', advice }];
}

function faultsOfTopic(
  topic: string,
  description: TopicDescription | string | undefined,
  facts: Facts,
  readOnly: boolean,
): readonly (Problem & { readonly harm: Harm })[] {
  if (typeof description === 'string') {
    const advice = 'Use the login of a node: it has the right to describe the topic.';
    return [{ problem: `The settings of topic "${topic}" cannot be read: ${description}`, advice, harm: 'fails' }];
  }
  if (description === undefined) {
    const advice = `Run "${commandLine(['topics', 'create', topic], { config: 'cleanup.policy=compact' })}", or start a node with CREATE_TOPIC=true.`;
    return [{ problem: `Topic "${topic}" does not exist.`, advice, harm: 'fails' }];
  }
  // A topic that no node serves yet is checked against the settings of all nodes.
  const own = serving(topic, facts);
  // Skip the checks for a table of records, because it accepts any topic settings and never writes.
  if (own.length > 0 && own.every(([, each]) => hasRecords(topic, each))) return [];
  const nodes = own.length > 0 ? own : facts;
  const maxMessageBytes = Math.max(0, ...nodes.map(([, each]) => each.maxMessageBytes));
  const refusals = policyFaults(description, allowRetention(topic, own)).map((each) => ({ ...each, failsNow: true }));
  const keepPastMs = Math.max(0, ...own.map(([, each]) => Number(settingOf('KEEP_PAST', topic, each)) || 0));
  const faults = topicFaults(description, { maxMessageBytes, keepPastMs, readOnly });
  return [...refusals, ...faults].map(({ problem, advice, failsNow }) => ({
    problem,
    advice,
    harm: failsNow ? 'fails' : 'risks',
  }));
}

function policyFaults(description: TopicDescription, isAllowed: boolean): Problem[] {
  if (unfit(description, { retention: { isAllowed } }) === undefined) return [];
  const { topic, cleanupPolicy } = description;
  const compact = `To keep the last value of every key, run "${commandLine(['topics', 'alter', topic], { config: 'cleanup.policy=compact' })}".`;
  const notice = isAllowed ? undefined : retentionNotice(description);
  if (notice === undefined) {
    return [{ problem: `Topic "${topic}" has cleanup.policy=${cleanupPolicy}, so nodes refuse it.`, advice: compact }];
  }
  const advice = `${compact} To let values vanish, set ALLOW_RETENTION=true on all nodes.`;
  return [{ problem: `${notice} Nodes without ALLOW_RETENTION refuse it.`, advice }];
}

function partitionerFaults(topic: string, facts: Facts, owners: Owners, readOnly: boolean): Problem[] {
  const found = facts.flatMap(([id, { tables }]) => (Object.hasOwn(tables, topic) ? [{ id, ...tables[topic]! }] : []));
  if (!readOnly && found.some(({ fitsNone }) => fitsNone)) return [noPartitionerFault(topic)];
  const astray = found.find((table) => !table.fitsNone && bestFit(table) !== table.partitioner);
  if (astray !== undefined) {
    const { id, partitioner, isAgreed, fits } = astray;
    const best = bestFit(astray);
    const problem =
      `In topic "${topic}", ${fits[best]}% of the keys are in the partitions that ${best} gives, but node ${id} writes by ${partitioner}. ` +
      'So the same key gets records in several partitions.';
    const advice = isAgreed
      ? `${rehomeAdvice(topic, owners, best)} If nodes have PARTITIONER, set it to ${best} too. ` +
        `Or have all producers write by ${partitioner}: ${producers[partitioner]}.`
      : `Unset PARTITIONER on all nodes, or set PARTITIONER=${best}.`;
    return [{ problem, advice }];
  }
  const split = found.find(({ splitKeys }) => splitKeys > 0);
  if (split === undefined) return [];
  const { splitKeys, partitioner } = split;
  const has = splitKeys === 1 ? 'has' : 'have';
  return [
    {
      problem:
        `${count(splitKeys, 'key')} of topic "${topic}" ${has} records in several partitions. ` +
        'Added partitions cause this, and so do producers with different partitioners. ' +
        'If another producer than a node deletes such a key, an old value may come back.',
      advice:
        `Delete these keys through a node only, and have all producers write by ${partitioner}, like the nodes: ` +
        `${producers[partitioner]}.`,
    },
  ];
}

function bestFit({ partitioner, fits }: NodeFacts['tables'][string]): PartitionerName {
  const names = Object.keys(fits) as PartitionerName[];
  const best = names.reduce((a, b) => (fits[b]! > fits[a]! ? b : a), partitioner);
  return fits[best]! > (fits[partitioner] ?? 0) + leadPercentMin ? best : partitioner;
}

/** Reports the versions and settings that differ between the nodes of a cluster, although they should be the same. */
function differences(facts: Facts, swaps: readonly Swap[]): Problem[] {
  const valuesOf = (pick: (facts: NodeFacts) => string | undefined): string | undefined => {
    const ids = new Map<string, string[]>();
    for (const [id, each] of facts) {
      const value = pick(each) ?? 'nothing';
      ids.set(value, [...(ids.get(value) ?? []), id]);
    }
    return ids.size < 2 ? undefined : [...ids].map(([value, ids]) => `${value} on ${ids.join(', ')}`).join('; ');
  };
  const versions = valuesOf(({ version }) => version);
  const names = new Set(facts.flatMap(([, { settings }]) => Object.keys(settings)));
  const isSwapping = swaps.some(
    ({ topic, nodes }) => topic !== undefined && nodes.some((node) => facts.some(([id]) => id === node.id)),
  );
  if (isSwapping) names.delete('KAFKA_TOPIC');
  return [
    ...(versions === undefined
      ? []
      : [{ problem: `Nodes have different versions: ${versions}.`, advice: 'Upgrade all nodes to the latest one.' }]),
    ...[...names].flatMap((name) => {
      const values = valuesOf(({ settings }) => settings[name]);
      if (values === undefined) return [];
      const problem = `${name} differs between nodes: ${values}. So the same request may have different results.`;
      return [{ problem, advice: `Set ${name} to the same value on all nodes, and restart them.` }];
    }),
  ];
}

function clockFaults({ controllers = [] }: Findings, facts: Facts): Problem[] {
  const clocks = [
    ...facts.map(([id, { clockAheadMs }]) => ({ name: `node ${id}`, clockAheadMs })),
    ...controllers.map(({ id, clockAheadMs = 0 }) => ({ name: `controller ${id}`, clockAheadMs })),
  ].filter(({ clockAheadMs }) => Math.abs(clockAheadMs) > clocksDifferMsMax);
  if (clocks.length === 0) return [];
  const texts = clocks.map(
    ({ name, clockAheadMs }) =>
      `${name} is ${duration(Math.abs(clockAheadMs))} ${clockAheadMs > 0 ? 'ahead' : 'behind'}`,
  );
  return [
    {
      problem: `Clocks differ from that of this machine: ${texts.join(', ')}. So values may expire too early or too late.`,
      advice: 'Synchronize the clocks of all machines, this one too: timedatectl set-ntp true',
    },
  ];
}

function peerFaults(id: string, { peers: { known, reachable } }: NodeFacts, nodes: number): Problem[] {
  if (known < nodes - 1) {
    return [
      {
        problem: `Node ${id} knows ${known} of ${count(nodes - 1, 'other node')}.`,
        advice:
          'Give all nodes the same CLUSTER_SECRET, the same CLUSTER_NAME or first topic in KAFKA_TOPIC, and the same PEERS or ZOOKEEPER_HOST, if you use those.',
      },
    ];
  }
  // The node should reach every other node that responds to this command. `nodes` leaves out unresponsive ones, which
  // are reported as a separate problem.
  if (reachable >= nodes - 1) return [];
  return [
    {
      problem: `Node ${id} can reach only ${reachable} of ${count(nodes - 1, 'other node')}, though all respond to this command.`,
      advice:
        'Let nodes connect to the API_PORT of each other, and set NODENAME to a name that all of them can resolve.',
    },
  ];
}
