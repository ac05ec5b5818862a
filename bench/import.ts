import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ExportEncoder } from '../src/cli/kafka/export-format.ts';
import type { LoggedRecord } from '../src/cli/kafka/record-json.ts';
import { deleteTopic, freshTopicName, keepsOldRecords } from '../test/support/kafka/topics.ts';
import type { Bench, Measure } from './bench.ts';
import { keyAt } from './keys.ts';
import { ratio } from './rounds.ts';

const program = fileURLToPath(new URL('../dist/cli.js', import.meta.url));
const partitions = 3;
const recordsAtOnce = 10_000;
const withinMs = 300_000;
/** Makes a process print the processor time of all its threads when it ends. */
const printsUse = `data:text/javascript,process.on('exit', () => console.log(JSON.stringify(process.cpuUsage())))`;

export const importBench: Bench = {
  name: 'import',
  about: 'the processor time of "import --verify" and of "export", with records of 115 B, every tenth with a header',
  async run({ kafka, profileFolder, quick }) {
    const broker = await kafka();
    const [records, rounds] = quick ? [300_000, 1] : [1_000_000, 3];
    const profiling = profileFolder === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${profileFolder}`];
    const processorMsOf = async (words: readonly string[], lastLine: string): Promise<number> => {
      const argv = [...profiling, '--import', printsUse, program, ...words, '--broker-list', broker.brokerList];
      const { stdout, stderr } = await promisify(execFile)(process.execPath, argv, { timeout: withinMs });
      if (!stderr.endsWith(`${lastLine}\n`)) throw new Error(`${words[0]} has said: ${stderr}`);
      const { user, system } = JSON.parse(stdout) as NodeJS.CpuUsage;
      return (user + system) / 1_000;
    };
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-bench-import-'));
    const original = join(folder, 'original');
    const copy = join(folder, 'copy');
    const imports: number[] = [];
    const exports: number[] = [];
    try {
      await writeFile(original, exportOf(records));
      const expected = await digestsOf(original);
      for (let round = 0; round < rounds; round += 1) {
        const topic = freshTopicName('bench-import');
        const verified = `verified: all ${records} records in ${topic} are as in the export`;
        imports.push(await processorMsOf(['import', original, '--topic', topic, '--verify'], verified));
        const exported = `${records} records exported from ${topic}`;
        exports.push(await processorMsOf(['export', copy, '--topic', topic], exported));
        if ((await digestsOf(copy)) !== expected) throw new Error('the topic has other records than were imported');
        await deleteTopic(broker, topic);
      }
    } finally {
      await rm(folder, { recursive: true });
    }
    const row = (what: string, rounds: number[]): Measure => ({
      what: `${records} records: ${what}`,
      unit: 'ms',
      rounds,
    });
    return [
      row('import --verify', imports),
      row('export', exports),
      ratio('import --verify / export', imports, exports, { atMost: 2 }),
    ];
  },
};

/** The partitions take turns in long runs, as in a real export. */
function* exportOf(records: number): Generator<string> {
  const encoder = new ExportEncoder();
  const ends = new Array<number>(partitions).fill(0);
  yield encoder.header({ topic: 'bench', partitions, settings: keepsOldRecords });
  for (let first = 0; first < records; first += recordsAtOnce) {
    const partition = (first / recordsAtOnce) % partitions;
    const recordAt = (index: number): LoggedRecord => ({
      topic: 'bench',
      partition,
      offset: ends[partition]!++,
      timestampMs: 1_700_000_000_000 + index,
      key: Buffer.from(keyAt(index)),
      value: Buffer.from(`${`{"id":${index},"currency":"EUR","name":"`.padEnd(98, 'abcdefg ')}"}`),
      headers: new Map(index % 10 === 0 ? [['source', [Buffer.from('bench')]]] : []),
    });
    yield encoder.add(Array.from({ length: recordsAtOnce }, (_, i) => recordAt(first + i)));
  }
  yield encoder.trailer();
}

/** One digest for the records of each partition, without the name of the topic. */
async function digestsOf(path: string): Promise<string> {
  const digests = Array.from({ length: partitions }, () => createHash('sha256'));
  for await (const line of createInterface({ input: createReadStream(path) })) {
    const [, record, partition] = /^\{"topic":"[^"]*",("partition":(\d+),.*)/.exec(line) ?? [];
    if (record !== undefined) digests[Number(partition)]!.update(record);
  }
  return digests.map((digest) => digest.digest('hex')).join();
}
