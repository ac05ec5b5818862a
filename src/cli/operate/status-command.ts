import { options } from '../../server/config/options.ts';
import { kafkaCommand } from '../command.ts';
import type { NodeState } from './findings.ts';
import { countCopies, gapsOf } from './status-proof.ts';
import { clusterProblems, failWith, problemsOf, reportText, statusNotes } from './status-report.ts';
import { swapsOf } from './status-swaps.ts';
import { registryFlags, survey } from './survey.ts';

export const statusCommand = kafkaCommand({
  path: ['status'],
  summary: 'show what is wrong with Kafka and the nodes, and what to do',
  takes: '[NODE]...',
  flags: {
    clusterName: {
      ...options.clusterName,
      help: 'Report only the nodes of this cluster. It is a problem if none runs.',
      defaultNote: 'all clusters',
    },
    ...registryFlags,
    json: { help: 'Print JSON.' },
  },
  notes: [
    'Asks Kafka where each partition ends, and each node for the age of its copies and for a look-up. It says "All is well" only if that shows every copy to answer with current data. It writes nothing, and needs no token.',
    'Exit code 1 means that there are problems. What it could not check, such as a topic that its login may not see, gets a note and exit code 0. A node of a release with another protocol is a problem.',
    'BEHIND is the number of partitions, or of records, that somebody still has to copy or read. ANSWERING is the least number of nodes that answer for a partition of the table.',
    'Shows the troubles that each node reports, with their codes, which docs/reference/OPERATIONS.md lists. A warning, such as low memory, is only a note.',
    'Records that nodes have skipped, such as those without a key, are a problem if they leave a table empty, and otherwise get a note.',
    'While a table switches to another topic, it shows which nodes have switched.',
    'Finds the nodes by their heartbeats in Kafka. If they use PEERS or ZOOKEEPER_HOST instead, give it the same setting, or name them by any HOST:PORT or URL that leads to them. It misses a node that has left, unless a flag or an argument names it. A node that is silent for ten minutes counts as left.',
  ],
  async run({ flags, positionals, connection, sources }, { output }) {
    const findings = await survey(connection, positionals, flags);
    const problems = [...clusterProblems(findings, sources?.get('clusterName')), ...problemsOf(findings)];
    const swaps = swapsOf(findings.nodes);
    const nodes = findings.nodes.map(nodeJson);
    const notes = statusNotes(findings);
    const more = { ...(swaps.length > 0 && { swaps }), ...(notes.length > 0 && { notes }) };
    const { ends: _, ...shown } = findings;
    const proof = { allIsWell: problems.length + gapsOf(findings).length === 0, tables: countCopies(findings) };
    if (flags.json) await output.json({ problems, ...shown, nodes, ...proof, ...more });
    else await output.line(reportText(findings, problems));
    failWith(problems);
  },
});

function nodeJson({ health, ...node }: NodeState): object {
  return typeof health === 'string' ? { ...node, error: health } : { ...node, ...health, tables: [...health.tables] };
}
