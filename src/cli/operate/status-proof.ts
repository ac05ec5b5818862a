// Judges the evidence: which copies of each partition can answer, and what could not be checked.

import { type Health, placementIn } from '../../cluster/health.ts';
import type { TopicEnds } from '../../kafka/cluster-state.ts';
import type { TopicCopy } from '../../node/copies.ts';
import { getOrAdd, groupBy } from '../../runtime/maps.ts';
import { troubleTable } from '../../runtime/troubles.ts';
import { plural } from '../../runtime/with-commas.ts';
import { canBeChecked, type Findings, type NodeCopies, type NodeState, type Problem } from './findings.ts';
import { count, duration, nameAll, ranges } from './status-words.ts';

/** The copies of one table in one cluster. */
export interface CountedTable {
  readonly table: string;
  readonly topic: string;
  readonly cluster: string | undefined;
  readonly partitions: readonly CountedPartition[];
}

interface CountedPartition {
  readonly partition: number;
  /** Where Kafka said that the partition ends. */
  readonly end: number;
  /** The nodes that have shown that their copy answers, and is current. */
  readonly answering: readonly string[];
  /** The values of SHARD that should have a copy, and for which no node answers. */
  readonly missingShards: readonly string[];
  /** Whether it is certain that no node answers for the partition. */
  readonly isLost: boolean;
}

type Responding = NodeState & { readonly health: Health };

/** A reason why a node's copy of a topic does not count. Without `partitions`, it applies to the whole copy. */
interface Fault extends Problem {
  readonly partitions?: readonly number[];
  /** Whether the node may only need a moment to read what was just written. */
  readonly mayPass?: boolean;
}

/**
 * The highest age at which a copy counts, whatever READY_LAG_MAX_MS allows. A healthy node asks Kafka every two
 * seconds. Writes and consistent reads fail at a node that is this far behind.
 */
const ageMsMax = 10_000;

const seeLog = 'The node’s log may say more.';

/** Returns whether one of the node's copies lacks records or is too old. A healthy node catches up in a moment. */
export function isBehind(node: NodeState, ends: Findings['ends']): boolean {
  if (!isResponding(node) || typeof node.copies !== 'object') return false;
  const { copies, health } = node;
  return copies.topics.some((copy) => {
    const known = ends?.get(copy.topic);
    const lacksRecords = held(copy, health, known).some(({ position, end }) => position < end);
    return copy.ready && (lacksRecords || faultOf(node, copy.topic, known)?.mayPass);
  });
}

/** Returns why the node's copies cannot answer, and why it cannot answer from the copies of other nodes. */
export function copyProblems(node: NodeState, ends: Findings['ends']): Problem[] {
  if (!isResponding(node) || typeof node.copies !== 'object') return [];
  const { id, served = [], copies } = node;
  return served.flatMap(({ table, topic }) => {
    const outcome = copyOf(copies, topic)?.lookUpInAllParts ?? 'ok';
    const fault = faultOf(node, topic, ends?.get(topic)) ?? (outcome === 'ok' ? undefined : otherPartsFault(outcome));
    if (fault === undefined) return [];
    return [{ problem: `Node ${id}, table "${table}": ${fault.problem}`, advice: fault.advice, node: id, table }];
  });
}

function otherPartsFault(outcome: string): Fault {
  return {
    problem: `A look-up in the parts that other nodes keep fails (${outcome}).`,
    advice:
      'Check that each number of SHARD has a node, that this node can reach it, and that both have the same CLUSTER_SECRET.',
  };
}

/**
 * Returns why the node's copy of the topic does not count, or undefined if all its partitions count. The node must have
 * reported its copies.
 */
function faultOf(node: Responding, topic: string, known: TopicEnds | string | undefined): Fault | undefined {
  const copies = node.copies as NodeCopies;
  const copy = copyOf(copies, topic);
  if (!copy?.ready) return { problem: 'The table is not ready.', advice: troubleTable.catching_up.advice };
  if (copy.lookUp !== 'ok') {
    const advice = copy.lookUp === 'schema_unavailable' ? troubleTable.schema_unavailable.advice : seeLog;
    return { problem: `A look-up fails (${copy.lookUp}).`, advice };
  }
  const checkKafka = 'Check that the node and this command use the same Kafka. If they do, restart the node.';
  const topicId = typeof known === 'object' ? known.topicId : undefined;
  if (topicId !== undefined && copy.topicId !== undefined && copy.topicId !== topicId) {
    return { problem: `Its copy is of another topic named "${topic}" than the one in this Kafka.`, advice: checkKafka };
  }
  const partitions = held(copy, node.health, known);
  const limitMs = Math.min(ageMsMax, copies.ageMaxMs ?? ageMsMax);
  const old = partitions.filter(({ ageMs }) => ageMs > limitMs);
  if (old.length > 0) {
    const ageMs = Math.max(...old.map(({ ageMs }) => ageMs));
    const age = Number.isFinite(ageMs) ? `${duration(ageMs)} old` : 'of unknown age';
    return {
      ...about(old, (names) => `Its copy of ${names} is ${age}, so reads may return old values.`),
      advice: 'Check whether the node can reach all brokers, and check its processor and Kafka’s quotas.',
      mayPass: true,
    };
  }
  // Finds the partitions that claim to be current as of a time after Kafka reported the end offsets to this command,
  // but have not reached those offsets.
  const misdated = partitions.filter(({ position, end, ageMs }) => position < end && ageMs + 1 < copies.afterEndsMs);
  if (misdated.length === 0) return undefined;
  const describe = (names: string) => `Its copy of ${names} passes for current, but lacks records that Kafka has.`;
  return { ...about(misdated, describe), advice: checkKafka };
}

function about(some: readonly { readonly partition: number }[], describe: (names: string) => string) {
  const partitions = some.map(({ partition }) => partition);
  return { partitions, problem: describe(`${plural(partitions.length, 'partition')} ${ranges(partitions)}`) };
}

/** Lists the partitions that the node should keep, even those it has not noticed. `end` is 0 if it is unknown. */
function held(copy: TopicCopy, health: Health, known: TopicEnds | string | undefined) {
  const ends = typeof known === 'object' ? known.ends : [];
  const reported = new Map(copy.partitions.map((each) => [each.partition, each]));
  const placement = placementIn(health, copy.topic);
  const numbers = [...new Set([...ends.keys(), ...reported.keys()])].filter((each) => placement.holds(each));
  return numbers.map((partition) => {
    const { position, ageMs } = reported.get(partition) ?? { position: 0, ageMs: copy.ageMs };
    return { partition, position, end: ends[partition] ?? 0, ageMs: ageMs ?? Number.POSITIVE_INFINITY };
  });
}

/** Counts the copies of each partition. It skips the tables whose end offsets Kafka has not reported. */
export function countCopies({ nodes, ends }: Findings): CountedTable[] {
  return [...groupBy(nodes.filter(isResponding), ({ firstTopic }) => firstTopic).values()].flatMap((members) => {
    const cluster = members[0]!.firstTopic;
    const isWhole =
      members.every((node) => unaskedPeers(node, nodes) === 0) &&
      (cluster !== undefined || members.some(({ copies }) => typeof copies === 'object'));
    const tables = new Map(members.flatMap(({ served = [] }) => served.map(({ topic, table }) => [topic, table])));
    return [...tables].flatMap(([topic, table]) => {
      const known = ends?.get(topic);
      if (typeof known !== 'object') return [];
      return [{ table, topic, cluster, partitions: countPartitions(members, topic, known, isWhole) }];
    });
  });
}

/**
 * Lists the nodes that answer for each partition of the topic. `isWhole` says that `members` includes every responding
 * node of the cluster. Only then can a copy be reported as missing.
 */
function countPartitions(
  members: readonly Responding[],
  topic: string,
  known: TopicEnds,
  isWhole: boolean,
): CountedPartition[] {
  const judged = members.filter(({ copies }) => typeof copies === 'object');
  const faults = new Map(judged.map((node) => [node, faultOf(node, topic, known)]));
  const shards = members.map(({ health }) => placementIn(health, topic)).filter((each) => !each.isWhole);
  // While the total of SHARD is being changed, nodes disagree on it. The smallest total decides which copies are
  // expected, because all of its nodes exist.
  const [shard] = shards.sort((a, b) => a.total - b.total);
  return known.ends.map((end, partition) => {
    const keeps = ({ health }: Responding): boolean => placementIn(health, topic).holds(partition);
    const answering = judged.filter(keeps).filter((node) => {
      const fault = faults.get(node);
      return fault === undefined || fault.partitions?.includes(partition) === false;
    });
    const present = answering.map(({ health }) => String(health.shard));
    const wanted = isWhole && shard !== undefined && present.length < shard.replicas ? shard.holdersOf(partition) : [];
    return {
      partition,
      end,
      answering: answering.map(({ id }) => id),
      missingShards: wanted.filter((each) => !present.includes(each)),
      isLost: isWhole && present.length === 0,
    };
  });
}

/** Returns a problem for the partitions without a copy that answers, and one for those with fewer than REPLICAS. */
export function countProblems(tables: readonly CountedTable[]): Problem[] {
  const all = tables.flatMap(({ table, partitions }) => partitions.map((each) => ({ ...each, topic: table })));
  const problemOf = (some: typeof all, describe: (amount: string) => string): Problem[] => {
    if (some.length === 0) return [];
    const shards = [...new Set(some.flatMap(({ missingShards }) => missingShards))].sort();
    const cure = 'Fix the problems of the nodes.';
    return [
      {
        problem: `${describe(count(some.length, 'partition'))}: ${nameAll(some)}.`,
        advice:
          shards.length === 0 ? cure : `Start or repair a node with SHARD=${shards.join(', and one with SHARD=')}.`,
      },
    ];
  };
  const lost = all.filter(({ isLost }) => isLost);
  const reduced = all.filter(({ isLost, missingShards }) => !isLost && missingShards.length > 0);
  return [
    ...problemOf(lost, (amount) => `No node answers with current data for ${amount}`),
    ...problemOf(reduced, (amount) => `Fewer nodes than REPLICAS answer with current data for ${amount}`),
  ];
}

/** Returns a note on each thing that could not be checked. Any of them rules out "All is well". */
export function gapsOf(findings: Findings): string[] {
  const { kafka, nodes, ends, registryFault } = findings;
  const gaps = registryFault === undefined ? [] : [`ZooKeeper does not list the nodes: ${registryFault}.`];
  if (typeof kafka === 'string') return gaps;
  const naming = 'name them by HOST:PORT, or set --peers or --zookeeper-host as for a node.';
  if (nodes.length === 0 && hasAllHeartbeats(findings)) {
    gaps.push(`No node was found, so no table was checked. If nodes run, ${naming}`);
  }
  const responding = nodes.filter(isResponding);
  for (const { id, served } of responding) {
    if (served === undefined) gaps.push(`The tables of node ${id} were not checked, because it has not listed them.`);
  }
  const knowing = responding.find((node) => unaskedPeers(node, nodes) > 0);
  if (knowing !== undefined) {
    const others = count(unaskedPeers(knowing, nodes), 'more node');
    gaps.push(`Node ${knowing.id} works with ${others} than this command has found. To check all nodes, ${naming}`);
  }
  const topicsByReason = new Map<string, string[]>();
  for (const [topic, known] of ends ?? []) {
    if (typeof known === 'string') getOrAdd(topicsByReason, known, () => []).push(`"${topic}"`);
  }
  for (const [reason, topics] of topicsByReason) {
    gaps.push(`The copies of ${plural(topics.length, 'topic')} ${topics.join(', ')} were not counted: ${reason}.`);
  }
  return gaps;
}

/**
 * Returns whether all brokers respond. Otherwise nodes may only seem to be missing, because a silent broker stores
 * their heartbeats.
 */
export function hasAllHeartbeats({ kafka }: Findings): boolean {
  return typeof kafka === 'object' && kafka.brokers.every(({ state }) => state === 'responding');
}

/**
 * Returns how many nodes respond to this node but were not found by the command. It is 0 if the node writes heartbeats,
 * because those name all nodes.
 */
function unaskedPeers({ copies, firstTopic }: NodeState, nodes: readonly NodeState[]): number {
  if (firstTopic !== undefined || typeof copies !== 'object') return 0;
  return Math.max(0, copies.peers + 1 - nodes.filter((other) => other.firstTopic === undefined).length);
}

function copyOf({ topics }: NodeCopies, topic: string): TopicCopy | undefined {
  return topics.find((each) => each.topic === topic);
}

/** Whether the node itself responds at its address, and can be checked. */
function isResponding(node: NodeState): node is Responding {
  return canBeChecked(node) && node.health.node === node.id;
}
