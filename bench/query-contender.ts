import { writeFile } from 'node:fs/promises';
import { Session } from 'node:inspector/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { IndexList, IndexStatus } from '../src/table/index/field-indexes.ts';
import { built, useBuildIn } from './built.ts';
import { taskOf, tell } from './contender.ts';
import { productBatches } from './query-documents.ts';
import { type FormatName, productFormats } from './query-formats.ts';
import { startWholeNode } from './whole-node.ts';

export interface QueryNodeTask {
  readonly brokerList: string;
  readonly topic: string;
  readonly format: FormatName;
  readonly environment: Readonly<Record<string, string>>;
  /** The process first writes so many products to the topic. */
  readonly documents: number;
  /** The checkout whose program runs. By default this one. */
  readonly buildFolder?: string;
}

/** The node drops its columns, builds or drops its indexes, and answers with an `IndexesSet` when that is done. */
export interface SetIndexes {
  readonly list: IndexList;
}

/** The node starts a CPU profile, or ends it and writes it to a file. It answers with an empty message. */
export type Profile = { readonly profile: 'start' } | { readonly profile: 'end'; readonly path: string };

export interface IndexesSet {
  readonly status: readonly IndexStatus[];
  readonly buildMs: number;
}

const { brokerList, topic, format, environment, documents, buildFolder } = taskOf<QueryNodeTask>();
if (buildFolder !== undefined) useBuildIn(buildFolder);

async function fillTopic(): Promise<void> {
  const { RecordWriter } =
    await built<typeof import('../src/cli/kafka/record-writer.ts')>('cli/kafka/record-writer.js');
  const connection = { brokers: brokerList.split(','), clientId: 'bench', tls: undefined, sasl: undefined };
  const writer = await RecordWriter.open({ connection, topic, partitioner: 'murmur2' });
  const headers = new Map();
  for (const products of productBatches(documents, 2_000)) {
    const records = products.map(productFormats[format].recordOf);
    await writer.add(records.map(([key, value]) => ({ key, value, headers, partition: 0, timestampMs: undefined })));
  }
  await writer.finish();
  await writer.close();
}

if (documents > 0) await fillTopic();
const { node, port } = await startWholeNode({
  BROKER_LIST: brokerList,
  KAFKA_TOPIC: topic,
  ...productFormats[format].environment,
  ...environment,
});
const table = node.tables.first;
const indexes = table.indexes!;
const set = indexes.set.bind(indexes);
// The node would drop each index that its settings do not have.
indexes.set = () => {};

async function setIndexes({ list }: SetIndexes): Promise<IndexesSet> {
  // An old release has no columns.
  table.columns?.drop();
  const startedMs = performance.now();
  set(list);
  while (indexes.status.some(({ state }) => state === 'building')) await delay(10);
  return { status: indexes.status, buildMs: performance.now() - startedMs };
}

const session = new Session();

async function profile(request: Profile): Promise<object> {
  if (request.profile === 'start') {
    session.connect();
    await session.post('Profiler.enable');
    await session.post('Profiler.start');
  } else {
    await writeFile(request.path, JSON.stringify((await session.post('Profiler.stop')).profile));
    session.disconnect();
  }
  return {};
}

// Sorting for scans goes on after the start, and would count as the time of the first query.
while (!table.store.isOrdered) await delay(10);
process.on('message', (request: SetIndexes | Profile) => {
  void ('profile' in request ? profile(request) : setIndexes(request)).then(tell);
});
tell({ port });
