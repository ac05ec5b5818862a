import { deepStrictEqual, ok } from 'node:assert/strict';
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { ask } from '../../test/support/clients/http-client.ts';
import { runWell } from '../../test/support/conformance/program.ts';
import type { NodeProcess } from '../../test/support/nodes/node-process.ts';
import { patiently, until } from '../../test/support/until.ts';
import type { Figure } from '../figures.ts';
import { inWords, type Stage, timed } from '../stage.ts';
import { send } from '../support/http-request.ts';
import { post, whenIndexed, whenSorted } from '../support/nodes.ts';
import { filledTopic, writeLines } from '../support/topics.ts';

const colors = 9;
const searches = 100;
/** The searches would take minutes, so their clients leave after this long. */
const searchingMs = 3_000;
const readEveryMs = 2;
const snapshotEveryMs = 1_000;
const pollMs = 100;
const agent = new Agent({ keepAlive: true, timeout: 1_000 });

/** Keys do not come in their order, so each new one costs the node a search in its sorted keys. */
function rowAt(index: number): [key: string, value: string] {
  const row = { color: `c${index % colors}`, price: index % 1_000, note: 'n'.repeat(60) };
  return [`key${Math.imul(index, 0x45d9f3b) >>> 0}`, JSON.stringify(row)];
}

/** Measures the longest wait of a read beside each kind of long work. */
export async function waits(stage: Stage): Promise<Figure[]> {
  const rows = stage.size(2_500_000);
  const burstRows = stage.size(400_000);
  const topic = await filledTopic(stage, rows, rowAt);
  const settings = { KAFKA_TOPIC: topic, VALUE_FORMAT: 'json', BITACORA_SQL_TIMEOUT_MS: '300000' };
  const longestMs: Record<string, number[]> = {};
  const beside = async (what: string, node: NodeProcess, work: () => Promise<unknown>): Promise<void> => {
    longestMs[what] = [...(longestMs[what] ?? []), await longestWaitMs(node, work)];
  };

  const withQueries = async (): Promise<void> => {
    const node = await stage.startNode({ ...settings, SNAPSHOT_INTERVAL_MS: '0' });
    await beside('the sorting of keys', node, () => whenSorted(node));
    await beside('the first group, which builds columns', node, () => firstGroup(node));
    await beside('the first SQL statement', node, async () => {
      const sql = `SELECT color, sum(price) FROM "${topic}" GROUP BY 1`;
      deepStrictEqual((await post<{ rows: object[] }>(node, '/rpc/sql', { sql })).rows.length, colors);
    });
    await beside(`${searches} searches`, node, () =>
      Promise.all(Array.from({ length: searches }, (_, i) => search(node, i))),
    );
    await node.kill();
  };

  const withThread = async (): Promise<void> => {
    const node = await stage.startNode({ ...settings, SNAPSHOT_INTERVAL_MS: '0', READ_THREADS: '1' });
    await whenSorted(node);
    await beside('the first group, with a reader thread', node, () => firstGroup(node));
    await node.kill();
  };

  let written = rows;
  const withWrites = async (): Promise<void> => {
    const file = writeLines(stage, 'burst.txt', burstRows, (i) => rowAt(written + i).join('\t'));
    written += burstRows;
    const node = await stage.startNode({
      ...settings,
      INDEXES: 'price',
      SNAPSHOT_INTERVAL_MS: String(snapshotEveryMs),
    });
    await beside('the build of an index', node, () => whenIndexed(node, 1));
    await beside(`a burst of ${inWords(burstRows)} writes by another producer`, node, async () => {
      await runWell(process.env.KCAT ?? 'kcat', [
        '-P',
        '-b',
        stage.kafka.brokerList,
        '-t',
        topic,
        '-K',
        '\t',
        '-l',
        file,
      ]);
      await post(node, '/rpc/batch?consistency=linearizable', { keys: [rowAt(0)[0]] });
      deepStrictEqual((await node.tables())[0]?.keys, written);
    });
    // The first request for metrics loads a package, which is not the snapshot's pause.
    await savedAt(node);
    await beside('a snapshot', node, () => whenSaved(node));
    await node.kill();
  };

  await stage.alternate({ withQueries, withThread });
  await stage.alternate({ withWrites });
  return Object.entries(longestMs).map(([what, bitacora]) => ({
    what: `The longest wait of a read on ${inWords(rows)} rows, beside ${what}`,
    unit: 'ms',
    rounds: { bitacora },
  }));
}

async function firstGroup(node: NodeProcess): Promise<void> {
  const group = { by: ['color'], values: { worth: { $sum: 'price' } } };
  deepStrictEqual((await post<{ groups: object[] }>(node, '/rpc/query', { group })).groups.length, colors);
}

/** Reads a key again and again on one connection while `work` runs, and returns the longest time that a read took. */
async function longestWaitMs(node: NodeProcess, work: () => Promise<unknown>): Promise<number> {
  const [key, value] = rowAt(0);
  const read = async (): Promise<number> => {
    const { result, ms } = await timed(() => ask(node, 'GET', `/rpc?key=${key}`, { agent }));
    deepStrictEqual(JSON.stringify(JSON.parse(result.text).value), value);
    return ms;
  };
  // The first read opens the connection.
  await read();
  let isOver = false;
  let longestMs = 0;
  const readOn = async (): Promise<void> => {
    do {
      longestMs = Math.max(longestMs, await read());
      await sleep(readEveryMs);
    } while (!isOver);
  };
  const end = (): void => {
    isOver = true;
  };
  await Promise.all([readOn(), work().finally(end)]);
  return longestMs;
}

/** Sends a search that finds nothing, and leaves after `searchingMs`. */
async function search({ url }: NodeProcess, number: number): Promise<void> {
  const signal = AbortSignal.timeout(searchingMs);
  // The searches start a little apart, so that this process does not hold up the reads that it measures.
  await sleep(number / 2);
  const body = JSON.stringify({ where: { $search: `x${number}` }, count: true });
  const request = { method: 'POST', path: '/rpc/query', headers: { 'content-type': 'application/json' }, body, signal };
  await send({ url }, request).catch((error: Error) => ok(signal.aborted, error));
}

/** Writes one row, so that a snapshot is due, and waits until the node has finished one. */
async function whenSaved(node: NodeProcess): Promise<void> {
  const [key, value] = rowAt(0);
  const before = await savedAt(node);
  await post(node, '/rpc/batch', { writes: [{ key, value }] });
  await until(async () => (await savedAt(node)) !== before, {
    ...patiently,
    what: 'a snapshot',
    pause: () => sleep(pollMs),
  });
}

function savedAt(node: NodeProcess): Promise<number> {
  return node.metric('bitacora_snapshot_last_success_timestamp_seconds');
}
