import type { Health } from '../../cluster/health.ts';
import type { BrokerState, ClusterState, ControllerState, PartitionState } from '../../kafka/cluster-state.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { FatalError } from '../../runtime/errors.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { plural } from '../../runtime/with-commas.ts';
import { wrap } from '../help.ts';
import { textTable } from '../print/output.ts';
import type { Findings, NodeState, Problem } from './findings.ts';
import { nodeProblems, nodeWarnings } from './status-nodes.ts';
import { type CountedTable, countCopies, countProblems, gapsOf, hasAllHeartbeats } from './status-proof.ts';
import { skippedIn } from './status-skipped.ts';
import { swapsOf, swapText } from './status-swaps.ts';
import { count, duration, nameAll } from './status-words.ts';

const columns = 80;

/** Returns the problems in the findings. Those that hurt clients most come first. */
export function problemsOf(findings: Findings): Problem[] {
  const { kafka, isLoginRefused, loginAdvice, controllers, nodes } = findings;
  if (isLoginRefused) {
    const cure = loginAdvice ?? 'correct KAFKA_CONFIG_FILE, or the KAFKA_SSL and KAFKA_SASL options';
    const advice = `${cure[0]!.toUpperCase()}${cure.slice(1)}: see docs/YOUR-KAFKA.md.`;
    return [{ problem: `The login to Kafka fails: ${kafka}`, advice }, ...nodeProblems(findings)];
  }
  if (typeof kafka === 'string') {
    const advice = 'Start the brokers, or correct --broker-list (BROKER_LIST).';
    return [{ problem: `Kafka does not respond: ${kafka}`, advice }, ...nodeProblems(findings)];
  }
  return [
    ...partitionProblems(kafka),
    ...kafka.brokers.flatMap((broker) => brokerProblem(broker, kafka.partitions)),
    ...countProblems(countCopies(findings)),
    ...nodeProblems(findings),
    ...skippedIn(nodes).problems,
    ...controllerProblems(controllers),
  ];
}

/**
 * Returns a problem if no node of the named cluster runs. `source` is the origin of the name. Other programs set the
 * variable CLUSTER_NAME too, so a name from there does not count if no cluster ever had it and other nodes run.
 */
export function clusterProblems(findings: Findings, source: string | undefined): Problem[] {
  const { kafka, unknownCluster, nodes } = findings;
  if (unknownCluster === undefined || typeof kafka === 'string' || !hasAllHeartbeats(findings)) return [];
  // A node that the user has named may belong to the cluster without announcing itself.
  if (nodes.some(({ heardMs }) => heardMs === undefined)) return [];
  const hasExisted = kafka.partitions.some(({ topic }) => topic === unknownCluster + membersSuffix);
  if (source === 'CLUSTER_NAME' && !hasExisted && nodes.length > 0) return [];
  const advice =
    'Start one with "bitacora start", or correct the name. If the nodes use PEERS or ZOOKEEPER_HOST, give this command the same setting.';
  return [{ problem: `The cluster "${unknownCluster}" has no running node.`, advice }];
}

function partitionProblems({ brokers, partitions }: ClusterState): Problem[] {
  const problems: Problem[] = [];
  const leaderless = partitions.filter(({ leader }) => leader === undefined);
  if (leaderless.length > 0) {
    const able = unique(leaderless.flatMap(({ replicas, inSync }) => (inSync.length > 0 ? inSync : replicas)));
    problems.push({
      problem: `Nobody can read or write ${count(leaderless.length, 'partition')} without a leader: ${nameAll(leaderless)}.`,
      advice: `Start ${plural(able.length, 'broker')} ${able.join(', ')}: no other has all records.`,
    });
  }
  const refusing = partitions.filter(
    ({ leader, inSync, minInSync = 0 }) => leader !== undefined && inSync.length < minInSync,
  );
  if (refusing.length > 0) {
    const missing = unique(refusing.flatMap(missingReplicas));
    problems.push({
      problem:
        `Writes to ${count(refusing.length, 'partition')} fail, because fewer copies are in sync than ` +
        `min.insync.replicas demands: ${nameAll(refusing)}.`,
      advice: `Bring back ${missing.length === 1 ? 'broker' : 'one of the brokers'} ${missing.join(', ')}.`,
    });
  }
  for (const { id, state } of brokers) {
    const behind = partitions.filter((each) => missingReplicas(each).includes(id));
    if (state !== 'responding' || behind.length === 0) continue;
    problems.push({
      problem: `Broker ${id} is behind in ${count(behind.length, 'partition')}: ${nameAll(behind)}.`,
      advice: 'Wait while it copies what it lacks. If that takes more than minutes, check its disk and network.',
    });
  }
  return problems;
}

function brokerProblem({ id, address, state, fault }: BrokerState, partitions: readonly PartitionState[]): Problem[] {
  if (state === 'responding') return [];
  const name = `Broker ${id}${address === undefined ? '' : ` (${address})`}`;
  if (fault !== undefined) {
    return [
      {
        problem: `${name} cannot be reached from here: ${fault}.`,
        advice:
          'Restart it if it has stopped. Otherwise, set its advertised.listeners to an address that every client can reach.',
      },
    ];
  }
  const copies = partitions.filter(({ replicas }) => replicas.includes(id)).length;
  const problem = state === 'silent' ? `${name} does not respond.` : `${name} is down.`;
  if (copies === 0) {
    return [
      {
        problem: `${problem} It has no partitions.`,
        advice: `Start it, or have Kafka forget it: kafka-cluster.sh unregister --id ${id}`,
      },
    ];
  }
  const lacking = partitions.filter((each) => missingReplicas(each).includes(id)).length;
  return [
    {
      problem:
        lacking === 0
          ? problem
          : `${problem} ${count(lacking, 'partition')} ${lacking === 1 ? 'has' : 'have'} one copy less.`,
      advice: `${state === 'silent' ? 'Restart it.' : 'Start it.'} It then copies what it has missed.`,
    },
  ];
}

function controllerProblems(controllers: readonly ControllerState[] | undefined): Problem[] {
  if (controllers === undefined) return [];
  if (controllers.length === 0) {
    return [
      {
        problem: 'The controllers do not respond, so Kafka cannot elect partition leaders or change topics.',
        advice: 'Check again in a minute: one of them may have failed just now. More than half of them must run.',
      },
    ];
  }
  const silent = controllers.filter(({ isSilent }) => isSilent);
  const spare = Math.ceil(controllers.length / 2) - 1 - silent.length;
  const rest = spare > 0 ? `${spare} more may fail.` : 'If one more fails, Kafka cannot elect partition leaders.';
  return silent.map(({ id }) => ({ problem: `Controller ${id} does not respond.`, advice: `Restart it. ${rest}` }));
}

/** Throws a `FatalError` if there are problems, which ends the command with exit code 1. */
export function failWith(problems: readonly Problem[]): void {
  if (problems.length > 0) throw new FatalError(`found ${count(problems.length, 'problem')}`);
}

/** Returns the report for people: first the problems, then notes and the state of Kafka and the nodes. */
export function reportText(findings: Findings, problems: readonly Problem[]): string {
  const { kafka, controllers = [], nodes } = findings;
  return [
    problemsText(findings, problems),
    ...statusNotes(findings).map(noteText),
    ...(typeof kafka === 'string' ? [] : kafkaTables(kafka, controllers, nodes, countCopies(findings))),
    ...(nodes.length === 0 ? [] : [nodeTable(nodes)]),
    ...swapsOf(nodes).map(swapText),
  ].join('\n\n');
}

/** Returns the notes of `status`. They include the nodes' warnings, which `doctor` counts as problems instead. */
export function statusNotes(findings: Findings): readonly string[] {
  const warnings = nodeWarnings(findings.nodes).map(({ problem, advice }) => `${problem} ${advice}`);
  return [...warnings, ...nodeNotes(findings)];
}

/** Returns the remarks on the nodes that are not problems. `status` and `doctor` both print them. */
export function nodeNotes(findings: Findings): readonly string[] {
  const { unknownCluster, nodes } = findings;
  const notes = [...gapsOf(findings), ...skippedIn(nodes).notes];
  const isSure = hasAllHeartbeats(findings);
  if (unknownCluster === undefined || (!isSure && nodes.every(({ heardMs }) => heardMs === undefined))) return notes;
  const absence = `No node of the cluster "${unknownCluster}" ${isSure ? 'announces itself' : 'was found'}`;
  return [`${absence}, so this report covers all clusters.`, ...notes];
}

/** Returns the text of the problems, or a sentence that says that there are none. */
export function problemsText(findings: Findings, problems: readonly Problem[]): string {
  return problems.length === 0 ? wellText(findings) : problems.map(problemText).join('\n\n');
}

function problemText({ problem, advice }: Problem): string {
  // Hide the spaces in a quoted command from `wrap`, so that the command stays on one line and can be copied.
  const lines = (text: string, first: string): string[] =>
    wrap(
      printable(text).replace(/"bitacora [^"]*"/g, (command) => command.replaceAll(' ', '\0')),
      '   ',
      columns,
    ).map((line, i) => (i === 0 ? first + line.slice(first.length) : line).replaceAll('\0', ' '));
  return [...lines(problem, ' ✗ '), ...lines(advice, ' → ')].join('\n');
}

export function noteText(note: string): string {
  return wrap(`Note: ${printable(note)}`, '', columns).join('\n');
}

function wellText(findings: Findings): string {
  const { kafka, nodes } = findings;
  const { brokers, partitions } = kafka as ClusterState;
  const who = [count(brokers.length, 'broker'), ...(nodes.length === 0 ? [] : [count(nodes.length, 'node')])];
  const copies = `All copies of ${count(partitions.length, 'partition')} are in sync`;
  const text =
    gapsOf(findings).length > 0
      ? `No problem was found in ${who.join(' and ')}, but not everything could be checked. ${copies}.`
      : `All is well: ${who.join(' and ')}. ${copies}. ${answeringText(countCopies(findings))}`;
  return wrap(text, '', columns).join('\n');
}

function answeringText(tables: readonly CountedTable[]): string {
  if (tables.length === 0) return 'The nodes have no tables.';
  const least = count(leastAnswering(tables), 'node');
  return `Each partition of ${count(tables.length, 'table')} has at least ${least} answering with current data.`;
}

function leastAnswering(tables: readonly CountedTable[]): number {
  const counts = tables.flatMap(({ partitions }) => partitions.map(({ answering }) => answering.length));
  return counts.reduce((least, each) => Math.min(least, each));
}

function kafkaTables(
  { brokers, partitions }: ClusterState,
  controllers: readonly ControllerState[],
  nodes: readonly NodeState[],
  counted: readonly CountedTable[],
): string[] {
  const states = { responding: 'up', silent: 'SILENT', away: 'DOWN' };
  const brokerRows = brokers.map(({ id, address, state }) => [
    id,
    address,
    states[state],
    partitions.filter(({ leader }) => leader === id).length,
    partitions.filter(({ inSync }) => inSync.includes(id)).length,
    partitions.filter((each) => missingReplicas(each).includes(id)).length,
  ]);
  const controllerRows = controllers.map(({ id, isLeader, behind, isSilent }) => [
    id,
    isLeader ? 'leader' : isSilent ? 'SILENT' : 'follower',
    behind,
  ]);
  const tableRows = [...topicsByLabel(nodes)].sort().map(([table, name]) => {
    const own = partitions.filter(({ topic }) => topic === name);
    if (own.length === 0) return [table, undefined, undefined, undefined, undefined];
    const copies = (pick: (partition: PartitionState) => readonly number[]) =>
      Math.min(...own.map((partition) => pick(partition).length));
    const inSync = `${copies((each) => each.inSync)} of ${copies(({ replicas }) => replicas)}`;
    const tables = counted.filter(({ topic }) => topic === name);
    const leaders = shorten(own.map(({ leader }) => leader ?? 'none').join());
    return [table, own.length, inSync, leaders, tables.length > 0 ? leastAnswering(tables) : undefined];
  });
  return [
    textTable(['BROKER', 'ADDRESS', 'STATE', 'LEADS', 'IN SYNC', 'BEHIND'], brokerRows),
    ...(controllerRows.length === 0 ? [] : [textTable(['CONTROLLER', 'STATE', 'BEHIND'], controllerRows)]),
    ...(tableRows.length === 0
      ? []
      : [textTable(['TABLE', 'PARTITIONS', 'COPIES IN SYNC', 'LEADERS', 'ANSWERING'], tableRows)]),
  ];
}

/**
 * Returns the topics that nodes serve or switch to, by their labels in the report. A label is `TABLE`, or
 * `TABLE (TOPIC)` if the two names differ.
 */
function topicsByLabel(nodes: readonly NodeState[]): Map<string, string> {
  const labels = new Map<string, string>();
  for (const { health, served } of nodes) {
    if (served === undefined && typeof health === 'object') for (const name of health.tables) labels.set(name, name);
    for (const { table, topic, swap } of served ?? []) {
      for (const name of [topic, swap?.topic ?? topic]) labels.set(name === table ? table : `${table} (${name})`, name);
    }
  }
  return labels;
}

function nodeTable(nodes: readonly NodeState[]): string {
  const rows = nodes.map(({ id, health, copies }) =>
    typeof health === 'string'
      ? [id, 'SILENT', undefined, undefined]
      : [id, stateText(health), recordsBehind(health), ageText(copies)],
  );
  return textTable(['NODE', 'STATE', 'BEHIND', 'AGE'], rows);
}

/** Sums the lag of the node's partitions. Returns undefined if the node cannot reach Kafka to learn their ends. */
function recordsBehind({ partitions, logAnswers }: Health): number | undefined {
  return logAnswers ? partitions.reduce((sum, { lag }) => sum + lag, 0) : undefined;
}

function ageText(copies: NodeState['copies']): string | undefined {
  const ages = typeof copies === 'object' ? copies.topics.flatMap(({ ageMs }) => ageMs ?? []) : [];
  return ages.length === 0 ? undefined : duration(Math.max(...ages));
}

function stateText({ ready, state, logAnswers }: Health): string {
  if (state !== 'serving' && !ready) return state;
  if (!logAnswers) return ready ? 'NO KAFKA' : 'NO KAFKA, NOT READY';
  return ready ? 'ready' : 'NOT READY';
}

function missingReplicas({ replicas, inSync }: PartitionState): number[] {
  return replicas.filter((id) => !inSync.includes(id));
}

function unique(ids: readonly number[]): number[] {
  return [...new Set(ids)].sort((a, b) => a - b);
}

function shorten(text: string): string {
  return text.length <= 30 ? text : `${text.slice(0, 29)}…`;
}
