// Checks whether stopping one node, or restarting it with new settings, would leave a partition without a copy. It
// judges only that one step, by what the running nodes report.

import { type Health, placementIn } from '../../cluster/health.ts';
import { isServed } from '../../cluster/protocol.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Config } from '../../server/config/config.ts';
import type { Findings } from './findings.ts';
import { count, ranges } from './status-words.ts';
import { survey } from './survey.ts';

interface Step {
  /** The id of the node that stops or restarts. That node need not be running now. */
  readonly id: string;
  /** The settings with which the node starts again, or undefined if it stays stopped. */
  readonly config: Pick<Config, 'shard' | 'tables'> | undefined;
  readonly topics: readonly string[];
}

interface StepVerdict {
  readonly isSafe: boolean;
  readonly lines: readonly string[];
}

/**
 * Judges whether it is safe to start or stop the node with this configuration, by asking Kafka and the running nodes.
 * Throws a `FatalError` if their answers are not enough to decide.
 */
export async function checkStep(kind: 'start' | 'stop', config: Config): Promise<StepVerdict> {
  const { kafka, nodeId: id, clusterName, peers, zookeeperHost } = config;
  const findings = await survey(kafka, [], { clusterName, peers, zookeeperHost });
  if (typeof findings.kafka === 'string') throw new FatalError(`the step was not checked: ${findings.kafka}`);
  const topics = config.tables.map(({ topic }) => topic);
  const serving = findings.nodes.filter(({ served }) => served?.some(({ topic }) => topics.includes(topic)));
  // Only the nodes of this node's cluster count, because nodes of different clusters do not answer each other.
  const cluster = clusterName ?? serving.find((node) => node.id === id)?.firstTopic;
  const nodes = serving.filter(({ firstTopic = cluster }) => cluster === undefined || firstTopic === cluster);
  if (new Set(nodes.map(({ firstTopic }) => firstTopic ?? cluster)).size > 1) {
    throw new FatalError('the step was not checked, because several clusters serve these topics: set CLUSTER_NAME');
  }
  return judgeStep({ id, topics, config: kind === 'start' ? config : undefined }, { ...findings, nodes });
}

export function judgeStep(
  { id, config, topics }: Step,
  { nodes, ends }: Pick<Findings, 'nodes' | 'ends'>,
): StepVerdict {
  const isRunning = nodes.some((node) => node.id === id && typeof node.health === 'object');
  if (config === undefined && !isRunning) {
    return { isSafe: false, lines: [`No node ${id} responds. Give this command the node's NODENAME and API_PORT.`] };
  }
  const running = nodes.flatMap((node) => (node.id !== id && typeof node.health === 'object' ? node.health : []));
  // A node with whole tables serves its own clients whatever its protocol, but it answers no node of another one.
  const isDivided = config?.shard !== undefined || running.some(({ hasShard }) => hasShard);
  const others = running.filter(({ protocol }) => !isDivided || isServed(protocol));
  if (config !== undefined && others.length < running.length) {
    if (!isRunning) return { isSafe: true, lines: [`Node ${id} can start beside the nodes of another protocol.`] };
    const why = 'Nodes of another protocol are running. They neither ask nor answer this node for parts of a table.';
    return { isSafe: false, lines: [why, 'Start new nodes beside the old ones instead: see docs/UPGRADING.md.'] };
  }
  const problems = topics.flatMap((topic) => {
    const known = ends?.get(topic);
    if (typeof known !== 'object') return [`Topic "${topic}" was not checked: ${known ?? 'no running node reads it'}.`];
    const kept = others.filter((health) => answersFor(health, topic)).map((health) => placementIn(health, topic));
    const bare = [...known.ends.keys()].filter((partition) => !kept.some((each) => each.holds(partition)));
    const table = config?.tables.find((each) => each.topic === topic);
    const keeps = (partition: number): boolean => !!table && (table.whole || (config!.shard?.holds(partition) ?? true));
    const lost = bare.filter((partition) => !keeps(partition));
    const away = isRunning ? bare.filter(keeps) : [];
    const named = (some: number[]): string =>
      `${count(some.length, 'partition')} of topic "${topic}" (${ranges(some)})`;
    return [
      ...(lost.length === 0 ? [] : [`After this step, no ready node would keep ${named(lost)}.`]),
      ...(away.length === 0 ? [] : [`While node ${id} restarts, no ready node would keep ${named(away)}.`]),
    ];
  });
  const verb = config === undefined ? 'stop' : isRunning ? 'restart with these options' : 'start with these options';
  if (problems.length === 0) return { isSafe: true, lines: [`Node ${id} can ${verb}: each partition keeps a copy.`] };
  return { isSafe: false, lines: [...problems, 'First start a node that keeps them, and wait until it is ready.'] };
}

/** Whether the node answers other nodes for the topic. */
function answersFor(health: Health, topic: string): boolean {
  return health.ready && health.tables.has(topic);
}
