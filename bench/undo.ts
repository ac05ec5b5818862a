import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { UndoSummary } from '../src/query/past.ts';
import { freePort } from '../test/support/kafka/ports.ts';
import { deleteTopic, produceRaw } from '../test/support/kafka/topics.ts';
import { program } from '../test/support/nodes/cli-process.ts';
import { NodeProcess } from '../test/support/nodes/node-process.ts';
import type { Bench, Measure } from './bench.ts';
import { filledTopic } from './bench-topic.ts';
import { javaStreams } from './java-replay.ts';
import { keyAt } from './keys.ts';
import { ratio } from './rounds.ts';

const records = 5_000_000;
const badWrites = 50_000;
const batchRecords = 5_000;

export const undo: Bench = {
  name: 'undo',
  about: "the commands diff and undo for 50,000 bad writes among 5 million records, against a node's start",
  async run({ kafka, quick }) {
    const broker = await kafka();
    const { topic } = await filledTopic(broker, await javaStreams(), { records, partitions: 4, codec: 'none' });
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-bench-undo-'));
    const times: Record<'start' | 'diff' | 'undo', number[]> = { start: [], diff: [], undo: [] };
    try {
      for (let round = 0; round < (quick ? 1 : 3); round += 1) {
        const since = new Date().toISOString();
        for (let first = 0; first < badWrites; first += batchRecords) {
          const keys = Array.from({ length: batchRecords }, (_, i) =>
            keyAt(((first + i) * records) / badWrites + round),
          );
          await produceRaw(
            broker,
            topic,
            keys.map((key, i) => ({ key, value: i % 10 === 0 ? null : '{"price":0}' })),
          );
        }
        const port = await freePort();
        const settings = { KAFKA_TOPIC: topic, DATA_DIR: folder, API_PORT: `${port}`, SNAPSHOT_INTERVAL_MS: '0' };
        const startMs = performance.now();
        const node = await NodeProcess.start({ BROKER_LIST: broker.brokerList, ...settings });
        try {
          await node.ready();
          times.start.push(performance.now() - startMs);
          const range = ['--node', `http://127.0.0.1:${port}`, '--since', since];
          const { counts } = await timed(times.diff, ['diff', ...range]);
          const { actions } = await timed(times.undo, ['undo', ...range, '--yes']);
          if (counts.changed + counts.deleted !== badWrites || actions.restore !== badWrites) {
            throw new Error(`the results are wrong: ${JSON.stringify({ counts, actions })}`);
          }
        } finally {
          await node.stop();
        }
      }
    } finally {
      rmSync(folder, { recursive: true });
      await deleteTopic(broker, topic);
    }
    const inMs = (what: string, rounds: number[]): Measure => ({ what, unit: 'ms', rounds });
    return [
      inMs("a node's start without a snapshot", times.start),
      inMs('diff', times.diff),
      inMs('undo, with its plan', times.undo),
      ratio('diff ÷ the start', times.diff, times.start, { atMost: 1 }),
      ratio('undo ÷ the start', times.undo, times.start, { atMost: 2 }),
    ];
  },
};

/** Runs a command as a process, adds its time to the list, and returns its result. */
async function timed(times: number[], words: readonly string[]): Promise<UndoSummary> {
  const startMs = performance.now();
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...words, '--json', '--limit', '10']);
  times.push(performance.now() - startMs);
  return JSON.parse(stdout.trim().split('\n').at(-1)!).result;
}
