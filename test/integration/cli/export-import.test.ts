import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { ExportEncoder } from '../../../src/cli/kafka/export-format.ts';
import { partitioners } from '../../../src/kafka/partitioner.ts';
import { needsFileSizeLimits } from '../../support/broker/file-size-limit.ts';
import { run } from '../../support/conformance/program.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import {
  abortedTransaction,
  addPartitions,
  createTopic,
  freshTopicName,
  keepsOldRecords,
  produceRaw,
  rawRecords,
  withAdmin,
} from '../../support/kafka/topics.ts';
import { CliProcess, failureOf, outputOf, runCli } from '../../support/nodes/cli-process.ts';
import { SnapshotRig } from '../../support/rigs/snapshot-rig.ts';
import { until } from '../../support/until.ts';

const program = fileURLToPath(new URL('../../../dist/cli.js', import.meta.url));

describe(`bitacora export and import on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let folder: string;
  let file: string;
  let source: string;
  let target: string;

  before(async function () {
    kafka = await sharedKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-export-'));
  });

  after(() => rm(folder, { recursive: true }));

  beforeEach(async () => {
    source = freshTopicName('cli-export');
    target = freshTopicName('cli-import');
    file = join(folder, source);
    const config = { 'cleanup.policy': 'compact', 'segment.bytes': '1048576', 'min.insync.replicas': '1' };
    await createTopic(kafka, source, { partitions: 3, config });
  });

  /** All that an import must keep, in the order of each partition. */
  const contents = async (topic: string) => (await rawRecords(kafka, topic)).map(({ offset: _, ...record }) => record);
  const numbered = (from: number, count: number) =>
    Array.from({ length: count }, (_, i) => ({
      key: `key-${(from + i) % 50}`,
      value: `${from + i}`,
      timestamp: '1000',
    }));
  const importTo = (topic: string, ...argv: string[]) => runCli(kafka, ['import', '--topic', topic, ...argv]);

  const isCreated = async (topic: string): Promise<void> => {
    await until(async () => (await outputOf(kafka, ['topics', 'list'])).includes(topic));
  };

  it('copy records and settings', async () => {
    await produceRaw(kafka, source, [
      { key: 'a', value: '1', partition: 0, timestamp: '1000', headers: { one: 'x', two: ['y', Buffer.from([0xff])] } },
      { key: Buffer.from([0, 0xff]), value: Buffer.from([0xfe, 10]), partition: 2, timestamp: '2000' },
      { key: 'no timestamp', value: '', partition: 1, timestamp: '-1' },
    ]);
    await abortedTransaction(kafka, source, [{ key: 'aborted', value: '1', partition: 0 }]);
    const expected = await contents(source);
    const later = [{ key: 'a', value: null, partition: 0, timestamp: '3000' }];
    await produceRaw(kafka, source, [{ key: '\0bitacora/owner/0', value: '{}', partition: 0 }, ...later]);
    expected.splice(1, 0, (await contents(source)).find(({ value }) => value === null)!);
    await outputOf(kafka, ['export', '--topic', source, file]);

    const { code, stderr } = await importTo(target, '--verify', file);
    expect([code, stderr.trim().split('\n')]).to.deep.equal([
      0,
      [
        `created topic ${target}`,
        `4 records written to ${target}`,
        `verified: all 4 records in ${target} are as in the export`,
      ],
    ]);
    expect(await contents(target)).to.deep.equal(expected);
    const [described] = JSON.parse(await outputOf(kafka, ['topics', 'describe', target, '--json']));
    expect(described.partitions).to.have.length(3);
    expect(described.configs).to.include({ 'cleanup.policy': 'compact', 'segment.bytes': '1048576' });
    expect(described.configs).not.to.have.property('min.insync.replicas');
  });

  it('keep headers that are null or repeated, and timestamps that are far apart', async () => {
    const headers = new Map([
      ['twice', [Buffer.from('1'), null, Buffer.alloc(0)]],
      ['año', [null]],
    ]);
    const records = [Number.MAX_SAFE_INTEGER, 0, -1, 1_000].map((timestampMs, offset) => {
      return { topic: target, partition: 0, offset, timestampMs, key: null, value: Buffer.from('v'), headers };
    });
    const settings = { ...keepsOldRecords, 'message.timestamp.after.max.ms': '9223372036854775807' };
    const encoder = new ExportEncoder();
    const header = encoder.header({ topic: target, partitions: 1, settings });
    const lines = encoder.add(records);
    await writeFile(file, header + lines + encoder.trailer());

    await outputOf(kafka, ['import', '--verify', file]);
    expect(await outputOf(kafka, ['export', '--topic', target])).to.include(lines);
  });

  it('keep headers of more than 256 KiB', async () => {
    const headers = { large: ['x'.repeat(300_000), 'y'], small: 'z' };
    await produceRaw(kafka, source, [{ key: 'a', value: null, headers }]);
    await outputOf(kafka, ['export', '--topic', source, file]);
    expect((await importTo(target, '--verify', file)).code).to.equal(0);
    expect(await contents(target)).to.deep.equal(await contents(source));
  });

  it('refuse to append keys to other partitions than the topic has them in', async () => {
    const placed = (partitioner: 'crc32' | 'murmur2') =>
      Array.from({ length: 60 }, (_, i) => ({
        key: `k${i}`,
        value: '1',
        partition: partitioners[partitioner](Buffer.from(`k${i}`), 3),
      }));
    await createTopic(kafka, target, { partitions: 3, config: { 'cleanup.policy': 'compact' } });
    await produceRaw(kafka, source, placed('murmur2'));
    await produceRaw(kafka, target, placed('crc32'));
    await outputOf(kafka, ['export', '--topic', source, file]);
    expect((await importTo(target, '--append', file)).stderr).to.match(
      /by crc32.*would split them.*\(0 records written/,
    );
    expect((await importTo(source, '--append', file)).code).to.equal(0);
  });

  it('have a snapshot load that takes an old file only if the topic cannot have lost a deletion', async () => {
    const rig = new SnapshotRig();
    await rig.open();
    try {
      await rig.write('a');
      const load = (topic: string, ...flags: string[]) =>
        runCli(kafka, ['snapshot', 'load', rig.path, '--topic', topic, ...flags]);
      expect((await load(target)).stderr).to.match(/^[1-9]\d* values written/m);
      expect((await load(target)).stderr).to.match(/^0 values written/m);
      // An aborted transaction leaves offsets without records, as compaction does.
      await abortedTransaction(kafka, source, [{ key: 'x', value: '1' }]);
      expect((await load(source)).stderr).to.match(
        /nothing was written, because the snapshot is \d+ s old.*--accept-old/,
      );
      expect((await load(source, '--accept-old')).stderr).to.match(/^[1-9]\d* values written/m);
    } finally {
      await rig.close();
    }
  });

  it('remember that gaps were accepted', async () => {
    await produceRaw(kafka, source, numbered(0, 1));
    for (const flags of [[], ['--accept-gaps']]) {
      await outputOf(kafka, ['export', '--topic', source, file, ...flags]);
      const { code, stderr } = await importTo(target, '--append', file);
      expect([code, stderr.includes('made with --accept-gaps')]).to.deep.equal([0, flags.length > 0]);
    }
  });

  for (const flags of [[], ['--accept-gaps']]) {
    const goesOn = flags.length > 0;
    it(`${goesOn ? 'warn with --accept-gaps' : 'fail'} if Kafka deletes records before they are exported`, async () => {
      await createTopic(kafka, target);
      for (let batch = 0; batch < 12; batch += 1) {
        await produceRaw(kafka, target, [{ key: `${batch}`, value: 'x'.repeat(900_000) }]);
      }
      const reader = new CliProcess(kafka, ['export', '--topic', target, ...flags]);
      await reader.shows('"key":"0"');
      reader.child.stdout!.pause();
      await withAdmin(kafka, async (admin) => {
        // kafkajs needs the topic's metadata first.
        await admin.fetchTopicOffsets(target);
        await admin.deleteTopicRecords({ topic: target, partitions: [{ partition: 0, offset: '11' }] });
      });
      reader.child.stdout!.resume();
      const { code, stdout, stderr } = await reader.result();
      expect(code).to.equal(goesOn ? 0 : 1);
      expect(['"key":"10"', '"key":"11"', '"sha256"'].map((text) => stdout.includes(text))).to.deep.equal([
        false,
        goesOn,
        goesOn,
      ]);
      expect(stderr).to.match(/Kafka deleted the offsets \d+ to 10 of partition 0/);
    });
  }

  for (const [change, complaint] of [
    ['gets more partitions', 'got more partitions'],
    ['is created again', 'was replaced or truncated'],
  ] as const) {
    it(`fail if the topic ${change} while they follow it`, async () => {
      await produceRaw(kafka, source, numbered(0, 1));
      const reader = new CliProcess(kafka, ['export', '--topic', source, '--follow']);
      await reader.shows('"value":"0"');
      if (change === 'gets more partitions') {
        await addPartitions(kafka, source, 4);
        await produceRaw(kafka, source, [{ key: 'a', value: '1', partition: 3 }]);
      } else {
        await outputOf(kafka, ['topics', 'delete', source]);
        await createTopic(kafka, source, { partitions: 3 });
      }
      const { code, stderr } = await reader.result();
      expect(code).to.equal(1);
      expect(stderr).to.include(complaint);
    });
  }

  it('let others read an empty file while --follow fills it', async () => {
    await produceRaw(kafka, source, numbered(0, 1));
    await writeFile(file, '');
    const reader = new CliProcess(kafka, ['export', '--topic', source, '--follow', file]);
    try {
      await until(async () => (await readFile(file, 'utf8')).includes('"value":"0"'));
    } finally {
      reader.child.kill('SIGINT');
    }
    expect((await reader.result()).code).to.equal(0);
  });

  it('say which record differs if the topic has changed it', async () => {
    await produceRaw(kafka, source, [{ key: 'a', value: '1', partition: 1, timestamp: '1000' }]);
    await outputOf(kafka, ['export', '--topic', source, file]);
    await createTopic(kafka, target, { partitions: 3, config: { 'message.timestamp.type': 'LogAppendTime' } });
    const { code, stderr } = await importTo(target, '--verify', file);
    expect(code).to.equal(1);
    expect(stderr).to.include(`the record at offset 0 of partition 1 in topic "${target}" differs from the export`);
  });

  it('continue an import that was killed, without writing a record twice', async () => {
    await produceRaw(kafka, source, numbered(0, 3_000));
    await outputOf(kafka, ['export', '--topic', source, file]);
    const bytes = await readFile(file);
    const killed = new CliProcess(kafka, ['import', '--topic', target]);
    killed.child.stdin!.write(bytes.subarray(0, bytes.length / 2));
    await isCreated(target);
    await until(async () => (await rawRecords(kafka, target)).length > 0, { pause: nextTurn });
    killed.child.kill('SIGKILL');
    await killed.result();
    expect((await rawRecords(kafka, target)).length).to.be.lessThan(3_000);

    expect((await importTo(target, '--verify', file)).code).to.equal(0);
    expect(await contents(target)).to.deep.equal(await contents(source));
    const again = await importTo(target, file);
    expect([again.code, again.stderr]).to.deep.equal([0, `0 records written to ${target}\n`]);
  });

  it('write nothing of a damaged file, nor to a topic that has other records', async () => {
    await produceRaw(kafka, source, numbered(0, 10));
    await outputOf(kafka, ['export', '--topic', source, file]);
    const bytes = await readFile(file);
    await writeFile(`${file}.cut`, bytes.subarray(0, -2));
    expect(await failureOf(kafka, ['import', '--topic', target, `${file}.cut`])).to.include('the export is incomplete');
    expect(await outputOf(kafka, ['topics', 'list'])).not.to.include(target);

    await createTopic(kafka, target, { partitions: 3, config: keepsOldRecords });
    // The second time, the partition has more records than the export.
    for (const present of [1, 21]) {
      const others = numbered(0, present === 1 ? 1 : 20).map((record) => ({ ...record, partition: 2 }));
      await produceRaw(kafka, target, others);
      const refusal = await failureOf(kafka, ['import', '--topic', target], bytes);
      expect(refusal).to.include('not from this export').and.include('(0 records written)');
      expect(await contents(target)).to.have.length(present);
    }
    expect((await importTo(target, '--append', file)).code).to.equal(0);
    expect(await contents(target)).to.have.length(31);
  });

  it('say that the disk is full, and keep the earlier file', async function () {
    await needsFileSizeLimits(this);
    await produceRaw(kafka, source, numbered(0, 3_000));
    const full = (command: string) =>
      run('sh', ['-c', command, 'sh', process.execPath, program, source, file], {
        env: { BROKER_LIST: kafka.brokerList },
      });
    await writeFile(file, 'the last good backup');
    const toFile = await full('ulimit -f 50; exec "$1" "$2" export --topic "$3" "$4"');
    expect([toFile.exitCode, toFile.stderr]).to.deep.equal([
      1,
      `bitacora: cannot write to ${file}: EFBIG: file too large, write\n`,
    ]);
    expect(await readFile(file, 'utf8')).to.equal('the last good backup');
    expect((await readdir(folder)).filter((name) => name.endsWith('.part'))).to.deep.equal([]);
    const piped = await full('"$1" "$2" export --topic "$3" /dev/stdout | wc -l');
    expect(Number(piped.stdout)).to.equal(3_002);
    const toOutput = await full('exec "$1" "$2" export --topic "$3" > /dev/full');
    expect([toOutput.exitCode, toOutput.stderr]).to.deep.equal([
      1,
      'bitacora: cannot write to standard output: ENOSPC: no space left on device, write\n',
    ]);
    const following = await full('ulimit -f 50; exec "$1" "$2" export --follow --topic "$3" "$4"');
    expect([following.exitCode, following.stderr]).to.deep.equal([toFile.exitCode, toFile.stderr]);

    await outputOf(kafka, ['export', '--topic', source, file]);
    expect((await importTo(target, '--verify', file)).code).to.equal(0);
  });

  it('follow the topic through a pipe until Ctrl-C', async () => {
    await produceRaw(kafka, source, numbered(0, 100));
    const reader = new CliProcess(kafka, ['export', '--topic', source, '--follow']);
    const writer = new CliProcess(kafka, ['import', '--topic', target, '--verify']);
    reader.child.stdout!.pipe(writer.child.stdin!);
    await isCreated(target);
    await reader.shows('"value":"99"');
    await produceRaw(kafka, source, numbered(100, 100));
    await reader.shows('"value":"199"');
    // Fills the pipe, so that Ctrl-C comes before all records are read.
    writer.child.kill('SIGSTOP');
    await produceRaw(
      kafka,
      source,
      numbered(200, 1_500).map((record) => ({ ...record, value: record.value.padEnd(1_000) })),
    );
    // A terminal sends it to both.
    for (const { child } of [writer, reader]) child.kill('SIGINT');
    writer.child.kill('SIGCONT');
    expect((await reader.result()).code).to.equal(0);
    const { code, stderr } = await writer.result();
    expect(code, stderr).to.equal(0);
    expect(stderr).to.include(`verified: all 1700 records in ${target}`);
    expect(await contents(target)).to.deep.equal(await contents(source));
  });
});
