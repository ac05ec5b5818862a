import { built } from './built.ts';
import { taskOf, tell } from './contender.ts';
import { sampleDigest } from './sample-digest.ts';
import { metricOf, startWholeNode } from './whole-node.ts';

/** A whole node over a topic of `records` keys, that resumes if it can, and leaves a snapshot when it stops. */
export interface RestartTask {
  readonly environment: Readonly<Record<string, string>>;
  readonly records: number;
  readonly resumes: boolean;
}

export interface Restarted {
  /** Until it serves reads. */
  readonly startMs: number;
  /** From its start too, until it answers scans. */
  readonly orderedMs: number;
  /** From its start too, until it has answered a query by its index; 0 without one. */
  readonly queriedMs: number;
  readonly stopMs: number;
  readonly digest: number;
}

const { environment, records, resumes } = taskOf<RestartTask>();
// The first call loads the client, which is not the node's time.
await fetch('data:,');
const startedMs = performance.now();
const { node, port, startMs } = await startWholeNode(environment);
const { store } = node.tables.first;
while (!store.isOrdered) await new Promise((resolve) => setTimeout(resolve, 5));
const orderedMs = performance.now() - startedMs;
const queriedMs = environment.INDEXES === undefined ? 0 : await queried();
const { values } = store.size;
if (values !== records) throw new Error(`the node has ${values} values`);
const hasResumed = (await metricOf(port, 'bitacora_snapshot_start{outcome="resumed"}')) === 1;
if (hasResumed !== resumes) throw new Error(`the node ${hasResumed ? 'resumed' : 'read everything'}`);
const digest = sampleDigest(records, (key) => store.get(Buffer.from(key), Date.now())?.value);
// With 10 million keys, a slow disk can use up the time that a node has to stop, and the next start would find no
// snapshot.
const { systemClock } = await built<typeof import('../src/runtime/clock.ts')>('runtime/clock.js');
const { after } = systemClock;
systemClock.after = (delayMs, callback) => after(delayMs < 10_000 ? delayMs : 10 * delayMs, callback);
const stoppingMs = performance.now();
await node.stop();
tell({ startMs, orderedMs, queriedMs, stopMs: performance.now() - stoppingMs, digest } satisfies Restarted);

/** The value under `keyAt(i)` has the price `i % 997`. */
async function queried(): Promise<number> {
  while (node.tables.first.indexes!.status[0]!.state === 'building') {
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  const query = (more: string) => fetch(`http://127.0.0.1:${port}/rpc/query?where={"price":0}&${more}`);
  const { index } = (await (await query('limit=1')).json()) as { index: string };
  const answeredMs = performance.now() - startedMs;
  const { count } = (await (await query('count=true')).json()) as { count: number };
  if (index !== 'price' || count !== Math.ceil(records / 997)) throw new Error(`the index ${index} has found ${count}`);
  return answeredMs;
}
