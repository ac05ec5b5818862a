import { kafkaCommand } from './command.ts';
import { failWith, type NodeState, problemsOf, reportText } from './status-report.ts';
import { swapsOf } from './status-swaps.ts';
import { survey } from './survey.ts';

export const statusCommand = kafkaCommand({
  path: ['status'],
  summary: 'show what is wrong with Kafka and the nodes, and what to do',
  takes: '[NODE]...',
  flags: { json: { help: 'Print JSON.' } },
  notes: [
    'Exit code 0 means that all is well. BEHIND is the number of partitions, or of records, that somebody still has to copy or read.',
    'While a table switches to another topic, it shows which nodes have switched.',
    'Finds the nodes by their heartbeats in Kafka. If they use PEERS or ZOOKEEPER_HOST instead, name them: HOST:PORT. A node that is silent for ten minutes is forgotten.',
  ],
  async run({ flags, positionals, connection }, { output }) {
    const findings = await survey(connection, positionals);
    const problems = problemsOf(findings);
    const swaps = swapsOf(findings.nodes);
    const nodes = findings.nodes.map(nodeJson);
    if (flags.json) await output.json({ problems, ...findings, nodes, ...(swaps.length > 0 && { swaps }) });
    else await output.line(reportText(findings, problems));
    failWith(problems);
  },
});

function nodeJson({ health, ...node }: NodeState): object {
  return typeof health === 'string' ? { ...node, error: health } : { ...node, ...health, tables: [...health.tables] };
}
