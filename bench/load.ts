import { execFile } from 'node:child_process';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Kafka } from '../test/support/kafka/kafka.ts';
import { createTopic, deleteTopic, freshTopicName } from '../test/support/kafka/topics.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import { current } from '../test/support/nodes/release.ts';
import type { Bench, Measure } from './bench.ts';
import { profileFlags } from './contender.ts';
import { useOf } from './process-use.ts';
import { alternate, ratio } from './rounds.ts';

interface Run {
  readonly perSecond: number;
  readonly processorUs: number;
  readonly peakMb: number;
  readonly nodeUs: number;
}

export interface LoadSetup {
  readonly kafka: Kafka;
  /** Node.js' arguments for the command and for the node. */
  readonly program: readonly string[];
  readonly rowCount: number;
}

const loadWithinMs = 120_000;
const sampledRows = 1_000;
const aim = { atLeast: 100_000 };
/** Has a process report what it has used, as its last line. */
const reportUse = 'data:text/javascript,process.on("exit",()=>console.error(JSON.stringify(process.resourceUsage())))';

export const load: Bench = {
  name: 'load',
  about: '"bitacora load" of a CSV file with 1 M rows of 150 bytes, and "bitacora produce" of the finished records',
  async run({ kafka: start, quick, profileFolder }) {
    const kafka = await start();
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-'));
    const csv = join(folder, 'rows.csv');
    const records = join(folder, 'records.txt');
    const setup = { kafka, program: [...profileFlags(profileFolder), ...current.program], rowCount: 1_000_000 };
    try {
      await writeCsv(csv, setup.rowCount);
      await writeLines(records, setup.rowCount, '', (i) => `${rowAt(i).sku}\t${JSON.stringify(rowAt(i))}\n`);
      const runs = await alternate(quick ? 1 : 3, {
        'load --topic': () => loadToTopic(setup, csv),
        'load through a node': () => loadThroughNode(setup, csv),
        produce: () => measure(setup, { argv: (topic) => ['produce', topic, '-K', '\t'], input: records }),
      });
      const column = (name: keyof typeof runs, figure: keyof Run): number[] => runs[name].map((each) => each[figure]);
      const measures = (Object.keys(runs) as (keyof typeof runs)[]).flatMap((name): Measure[] => [
        {
          what: `${name}: rows`,
          unit: 'per second',
          rounds: column(name, 'perSecond'),
          ...(name !== 'produce' && { aim }),
        },
        { what: `${name}: processor time a row`, unit: 'µs', rounds: column(name, 'processorUs') },
        { what: `${name}: peak memory`, unit: 'MB', rounds: column(name, 'peakMb') },
      ]);
      return [
        ...measures,
        { what: 'the node: processor time a row', unit: 'µs', rounds: column('load through a node', 'nodeUs') },
        ...(['load --topic', 'load through a node'] as const).map((name) =>
          ratio(`${name} / produce`, column(name, 'perSecond'), column('produce', 'perSecond')),
        ),
        ...(await batchParsers(setup)),
      ];
    } finally {
      await rm(folder, { recursive: true });
    }
  },
};

export function writeCsv(path: string, rowCount: number): Promise<void> {
  return writeLines(path, rowCount, `${Object.keys(rowAt(0))}\n`, (i) => `${Object.values(rowAt(i))}\n`);
}

export function loadToTopic(setup: LoadSetup, csv: string): Promise<Run> {
  return measure(setup, { argv: (topic) => ['load', csv, '--key', 'sku', '--topic', topic] });
}

export function loadThroughNode(setup: LoadSetup, csv: string): Promise<Run> {
  return measure(setup, { argv: () => ['load', csv, '--key', 'sku'], usesNode: true });
}

/**
 * What `simple-batch.ts` saves a node. The member `dryRun` changes nothing, but leaves a body to the general parser.
 */
async function batchParsers({ kafka, program }: LoadSetup): Promise<Measure[]> {
  const batches = 40;
  const batchRows = 1_000;
  const lists = Array.from({ length: batches }, (_, batch) => {
    const rows = Array.from({ length: batchRows }, (_, i) => rowAt(batch * batchRows + i));
    return JSON.stringify(rows.map((row) => ({ key: row.sku, value: JSON.stringify(row) })));
  });
  const topic = freshTopicName('bench-load');
  const node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic }, [], { program });
  const sending = (opening: string) => async (): Promise<number> => {
    const beforeUs = useOf(node.pid).processorUs;
    for (const list of lists) {
      const headers = { 'content-type': 'application/json' };
      const response = await node.fetch('/rpc/batch', { method: 'POST', headers, body: `${opening}"writes":${list}}` });
      const text = await response.text();
      if (!response.ok || text.includes('"status":')) throw new Error(`a batch has failed: ${text.slice(0, 200)}`);
    }
    return (useOf(node.pid).processorUs - beforeUs) / (batches * batchRows);
  };
  try {
    await node.ready();
    const parsers = { simple: sending('{'), general: sending('{"dryRun":false,') };
    // The first round warms the node up.
    await alternate(1, parsers);
    const { simple, general } = await alternate(9, parsers);
    return [
      { what: 'the node, with the simple parser: processor time a row', unit: 'µs', rounds: simple },
      ratio('processor time of a batch: general parser / simple parser', general, simple),
    ];
  } finally {
    await node.stop();
    await deleteTopic(kafka, topic);
  }
}

/** About 150 bytes as JSON. */
function rowAt(i: number) {
  return {
    sku: `sku-${String(i).padStart(7, '0')}`,
    name: `Notebook with ruled pages no. ${i}`,
    category: `stationery/${i % 97}`,
    price: (i % 9_973) / 4,
    stock: i % 1_000,
    updated: `2026-12-${10 + (i % 19)}`,
  };
}

export async function writeLines(
  path: string,
  rowCount: number,
  header: string,
  lineAt: (i: number) => string,
): Promise<void> {
  const file = await open(path, 'w');
  await file.write(header);
  for (let from = 0; from < rowCount; from += 10_000) {
    await file.write(Array.from({ length: Math.min(10_000, rowCount - from) }, (_, i) => lineAt(from + i)).join(''));
  }
  await file.close();
}

interface Way {
  argv(topic: string): readonly string[];
  /** The file for standard input. */
  readonly input?: string;
  readonly usesNode?: boolean;
}

/** Times the command from its start to its end, on a fresh topic. A node then shows that the rows are there. */
async function measure(
  { kafka, program, rowCount }: LoadSetup,
  { argv, input = '/dev/null', usesNode }: Way,
): Promise<Run> {
  const topic = freshTopicName('bench-load');
  await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' } });
  const environment = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic };
  const startNode = async (program: readonly string[]): Promise<NodeProcess> =>
    (await NodeProcess.start(environment, [], { program })).ready();
  let node = usesNode ? await startNode(program) : undefined;
  try {
    const env = { PATH: process.env.PATH, BROKER_LIST: kafka.brokerList, BITACORA_URL: node?.url };
    const command = [process.execPath, '--import', reportUse, ...program, ...argv(topic)];
    const nodeUs = (): number => (node === undefined ? 0 : useOf(node.pid).processorUs);
    const startedMs = performance.now();
    const nodeUsBefore = nodeUs();
    const { stderr } = await promisify(execFile)('sh', ['-c', 'exec "$@" < "$0"', input, ...command], {
      env,
      timeout: loadWithinMs,
    });
    const use = JSON.parse(stderr.trimEnd().split('\n').at(-1)!) as NodeJS.ResourceUsage;
    const run = {
      perSecond: (1_000 * rowCount) / (performance.now() - startedMs),
      processorUs: (use.userCPUTime + use.systemCPUTime) / rowCount,
      peakMb: use.maxRSS / 1_024,
      nodeUs: (nodeUs() - nodeUsBefore) / rowCount,
    };
    node ??= await startNode(current.program);
    await checkRows(node, rowCount);
    return run;
  } finally {
    await node?.stop();
    await deleteTopic(kafka, topic);
  }
}

async function checkRows(node: NodeProcess, rowCount: number): Promise<void> {
  const [table] = await node.tables();
  if (table?.keys !== rowCount) throw new Error(`the table has ${table?.keys} keys, not ${rowCount}`);
  const rows = Array.from({ length: sampledRows }, (_, i) => rowAt((i * 7_919) % rowCount));
  const body = JSON.stringify({ keys: rows.map(({ sku }) => sku) });
  const headers = { 'content-type': 'application/json' };
  const response = await node.fetch('/rpc/batch', { method: 'POST', headers, body });
  const { values } = (await response.json()) as { values: { value?: string }[] };
  const wrong = rows.find((row, i) => values[i]?.value !== JSON.stringify(row));
  if (wrong !== undefined) throw new Error(`the table has another value for ${wrong.sku}`);
}
