import { askFacts } from '../../cluster/node-facts.ts';
import { TopicAdmin } from '../../kafka/admin.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { defaultTopic } from '../../node/table-settings.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { systemClock } from '../../runtime/clock.ts';
import { options } from '../../server/config/options.ts';
import { kafkaCommand } from '../command.ts';
import { withBrokers } from '../kafka/with-brokers.ts';
import { splitKeyNames } from './doctor-keys.ts';
import { type Examination, faultsOf, notesOf, pastNotes, topicsOf } from './doctor-report.ts';
import { clusterRightsFaults, rightsFaults } from './doctor-rights.ts';
import { canBeChecked, type Findings, type Problem } from './findings.ts';
import { nodeWarnings } from './status-nodes.ts';
import { clusterProblems, failWith, nodeNotes, noteText, problemsOf, problemsText } from './status-report.ts';
import { fromNode, patienceMs, registryFlags, survey } from './survey.ts';

const { env, type } = options.kafkaTopic;

export const doctorCommand = kafkaCommand({
  path: ['doctor'],
  summary: 'check how Kafka and the nodes are set up, and say how to fix what is wrong',
  takes: '[NODE]...',
  flags: {
    kafkaTopic: { env, type, help: 'Topics to check. Default: those that the nodes serve.' },
    clusterName: {
      ...options.clusterName,
      help: 'Report only the nodes of this cluster, if it has any, and check the rights to the topic NAME-members.',
      defaultNote: 'all clusters',
    },
    ...registryFlags,
    readOnly: {
      ...options.readOnly,
      help: 'Check only the rights and topic settings that a node with READ_ONLY=true needs.',
    },
    json: { help: 'Print JSON.' },
  },
  notes: [
    'Checks what "bitacora status" checks, and also whether the login has the rights of a node, the settings of topics, partitioners, added partitions, records of nodes in your topics, clocks, memory, and whether the nodes of a cluster have the same version and settings. Nodes without a common topic count as separate clusters. Faults come first, then what gives wrong results, then risks. A note says how far back an undo is sure to work. It changes nothing.',
    'Exit code 0 means that all is well, 1 that there are problems. Finds the nodes like "bitacora status".',
  ],
  async run({ flags, positionals, connection, sources }, { output }) {
    const findings = await survey(connection, positionals, flags);
    const examination = await examine(connection, findings, flags);
    const { topics } = examination;
    const clusters = flags.readOnly ? [] : clusterNames(findings, topics, flags.clusterName);
    const rights = await withBrokers(connection, 'ask for the rights of this login', (brokers) =>
      Promise.all([
        ...[...topics.keys()].map((topic) => rightsFaults(brokers, topic, flags.readOnly).catch(unchecked(topic))),
        ...clusters.map((name) => clusterRightsFaults(brokers, name).catch(unchecked(name + membersSuffix))),
      ]),
    );
    const faults = faultsOf(findings, { ...examination, readOnly: flags.readOnly });
    // Without any node, `faultsOf` reports their absence.
    const absence = findings.nodes.length > 0 ? clusterProblems(findings, sources?.get('clusterName')) : [];
    const problems = [
      ...absence,
      ...problemsOf(findings),
      ...rights.flat(),
      ...nodeWarnings(findings.nodes),
      ...faults,
    ];
    const notes = [...nodeNotes(findings), ...notesOf(examination), ...pastNotes(findings, examination)];
    if (flags.json) await output.json({ problems, ...(notes.length > 0 && { notes }) });
    else await output.line([problemsText(findings, problems), ...notes.map(noteText)].join('\n\n'));
    failWith(problems);
  },
});

function unchecked(topic: string): (error: Error) => Problem {
  return ({ message }) => ({
    problem: `The rights to topic "${topic}" cannot be checked: ${message}`,
    advice: 'Run this command again when all brokers respond.',
  });
}

/**
 * Returns the names of the clusters of nodes that serve the topics. Each cluster uses a topic `NAME-members`, and
 * `doctor` checks the rights to it. A cluster that is named after one of the topics is left out, because the check of
 * that topic already covers `NAME-members`.
 */
function clusterNames({ kafka, nodes }: Findings, topics: Examination['topics'], given: string | undefined): string[] {
  if (typeof kafka === 'string') return [];
  const serving = nodes.filter(({ served }) => served?.some(({ topic }) => topics.has(topic)));
  const names = given === undefined ? serving.flatMap(({ firstTopic }) => firstTopic ?? []) : [given];
  return [...new Set(names)].filter((name) => !topics.has(name));
}

async function examine(
  connection: KafkaConnection,
  { kafka, nodes }: Findings,
  { kafkaTopic }: { readonly kafkaTopic: readonly string[] | undefined },
): Promise<Examination> {
  const responding = nodes.filter(canBeChecked);
  const facts = await Promise.all(
    responding.map(
      async ({ id, address = id }) => [id, await fromNode(address, (http) => askFacts(http, patienceMs))] as const,
    ),
  );
  const served = facts.flatMap(([, each]) => (typeof each === 'string' ? [] : topicsOf(each)));
  for (const node of nodes) if (!canBeChecked(node)) served.push(...(node.served ?? []).map(({ topic }) => topic));
  const names = new Set(kafkaTopic ?? (served.length > 0 ? served : [defaultTopic]));
  if (typeof kafka === 'string') return { facts: new Map(facts), topics: new Map() };
  const told = facts.flatMap(([, each]) => (typeof each === 'string' ? [] : [each]));
  return withBrokers(connection, 'read the settings of topics', async (brokers) => {
    const byTopic = async <T>(ask: (topic: string) => Promise<T>): Promise<Map<string, T>> =>
      new Map(await Promise.all([...names].map(async (topic) => [topic, await ask(topic)] as const)));
    const [topics, splitKeys] = await Promise.all([
      byTopic((topic) =>
        new TopicAdmin({ brokers, topic, clock: systemClock }).describe().catch((error: Error) => error.message),
      ),
      byTopic((topic) => splitKeyNames(brokers, topic, told)),
    ]);
    return { facts: new Map(facts), topics, splitKeys };
  });
}
