import { Worker } from 'node:worker_threads';
import { expect } from 'chai';
import { avroCodec } from '../../src/formats/avro/codec.ts';
import { fieldReading } from '../../src/formats/fields/row-fields.ts';
import { recordsFormat } from '../../src/formats/records/record-format.ts';
import { SchemaRegistry } from '../../src/formats/registry.ts';
import { framingOf, schemaHeader } from '../../src/formats/schema-id.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { getOrAdd } from '../../src/runtime/maps.ts';
import { newLogWorker, ThreadPool } from '../../src/runtime/thread-pool.ts';
import { BlockKernel } from '../../src/table/log/blocks/block-kernel.ts';
import { Allowance } from '../../src/table/memory/allowance.ts';
import { View } from '../../src/table/view.ts';
import { registered, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { silentLogger } from '../support/rigs/kafka-log.ts';
import { askLog, logLimits, recordOf, ScriptedTopic, startMs, withoutBlocks } from '../support/rigs/log-rig.ts';
import { until } from '../support/until.ts';

const group = { by: ['kind'], values: { sum: { $sum: 'n' } } };
const search = { where: { $search: 'zurich' }, limit: 1000, fields: ['n'] };

describe('the threads of a query over the log', () => {
  let topic: ScriptedTopic;
  let workers: Worker[] = [];
  let results = 0;
  /** The plain code is slow, so it answers each question only once. */
  const plainResults = new Map<string, ReturnType<typeof askLog>>();

  function limitsWith(newWorker = newLogWorker, usesMainThread = false) {
    const threads = new ThreadPool(() => {
      workers.push(
        newWorker().on('message', ({ block }) => {
          results += Number(block !== undefined);
        }),
      );
      return workers.at(-1)!;
    });
    threads.size = 2;
    return logLimits({ threads, usesMainThread, allowance: new Allowance(2 ** 30) });
  }

  async function expectAsPlain(
    texts: Parameters<typeof askLog>[1],
    limits: ReturnType<typeof logLimits>,
    asked = topic,
  ) {
    const essence = ({ lines, groups, report }: Awaited<ReturnType<typeof askLog>>) => [
      lines,
      groups,
      report.examined,
      report.tables,
    ];
    const result = await askLog([asked], texts, { limits });
    expect(result.report.matches).to.be.above(0);
    const question = JSON.stringify([asked.name, asked.source.view !== undefined, texts]);
    const plain = await getOrAdd(plainResults, question, () => askLog([withoutBlocks(asked)], texts));
    expect(essence(result)).to.deep.equal(essence(plain));
    expect(limits.unpacked.bytes).to.equal(0);
  }

  before(async () => {
    topic = await ScriptedTopic.start('large', 3);
    const padding = 'x'.repeat(4_000);
    for (let batch = 0, n = 0; batch < 180; batch += 1) {
      const records = Array.from({ length: batch === 20 ? 900 : 50 }, () => {
        n += 1;
        const value = { n, kind: `kind ${n % 7}`, city: n % 97 === 0 ? 'Zürich' : 'Lyon', padding };
        return recordOf(n % 1_001 === 0 ? 'no JSON' : value, startMs + n, n % 2 === 0 ? 'eu' : 'us');
      });
      await topic.append(batch % 3, { records }, ([undefined, 'lz4', 'snappy', 'gzip'] as const)[batch % 4]);
    }
    topic.cluster.partitions[0]!.batches[10]!.bytes[70]! ^= 1;
  });

  afterEach(async () => {
    await Promise.all(workers.map((worker) => worker.terminate()));
    workers = [];
    results = 0;
    topic.source = {};
  });

  after(() => topic.stop());

  it('do not start for a small read', async () => {
    const { entries } = await askLog([topic], { limit: 5 }, { limits: limitsWith() });
    expect([entries.length, workers.length]).to.deep.equal([5, 0]);
  });

  for (const usesMainThread of [false, true]) {
    it(`give the results of the plain code, with usesMainThread ${usesMainThread}`, async () => {
      const limits = limitsWith(newLogWorker, usesMainThread);
      await until(() => limits.options.threads!.seekRoom());
      await expectAsPlain(search, limits);
      await expectAsPlain({ group, since: new Date(startMs + 777).toISOString() }, limits);
      await expectAsPlain({ group, where: { kind: 'kind 3' } }, limits);
      expect(results).to.be.above(0);
    });
  }

  it('omit the records of a command, which still gets its matches, headers and declined rows', async () => {
    const traced = await ScriptedTopic.start('traced', 2);
    const { read } = BlockKernel.prototype;
    let rereads = 0;
    BlockKernel.prototype.read = function (batches, job, omitsRecords) {
      if (job.omitsRecords && !omitsRecords) rereads += 1;
      return read.call(this, batches, job, omitsRecords);
    };
    try {
      for (let batch = 0, n = 0; batch < 80; batch += 1) {
        const records = Array.from({ length: 50 }, () => {
          n += 1;
          const value = { n, kind: `kind ${n % 7}`, city: n % 47 === 0 ? 'Zürich' : 'Lyon', pad: 'x'.repeat(4_000) };
          const headers = [['trace', Buffer.from(`t${n % 43}`)] as const];
          return { ...recordOf(n % 49 === 0 ? '{"n":' : value, startMs + n, `k${n}`), headers };
        });
        await traced.append(batch % 2, { records }, batch % 3 === 0 ? undefined : 'lz4');
      }
      const limits = limitsWith(newLogWorker, true);
      await until(() => limits.options.threads!.seekRoom());
      await expectAsPlain({ count: true }, limits, traced);
      expect(rereads).to.equal(0);
      for (const texts of [
        { where: search.where, limit: 1000 },
        { where: { '$record.headers.trace': 't5' }, group },
        { where: { n: { $gt: 5 } }, sort: ['kind', 'n'], limit: 50 },
        { group },
      ]) {
        rereads = 0;
        await expectAsPlain(texts, limits, traced);
        expect(rereads, JSON.stringify(texts)).to.be.above(0);
      }
    } finally {
      BlockKernel.prototype.read = read;
      await traced.stop();
    }
  });

  it('decode records for the main thread', async () => {
    const before = fieldReading.taken;
    const { report } = await askLog([topic], { group }, { limits: limitsWith() });
    expect(fieldReading.taken - before).to.be.within(1, 0.8 * report.examined);
  });

  it('decode Avro, with schemas that come late or stand in headers, and with sieves', async () => {
    const fields = [
      { name: 'n', type: 'int' },
      { name: 'kind', type: { type: 'enum', name: 'Kind', symbols: ['even', 'odd'] } },
      { name: 'city', type: 'string' },
      { name: 'padding', type: 'string' },
    ];
    const schemas = [fields, fields.toReversed()].map((each) => ({ type: 'record', name: 'Row', fields: each }));
    const codecs = schemas.map((schema) => avroCodec(JSON.stringify(schema), []));
    const server = await scriptedRegistry({
      'schemas/ids/1': registered(schemas[0]),
      'schemas/ids/2': registered(schemas[1]),
    });
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    const avro = await ScriptedTopic.start('avro', 1);
    try {
      for (let batch = 0, n = 0; batch < 100; batch += 1) {
        const records = Array.from({ length: 100 }, () => {
          n += 1;
          const id = 1 + Number(batch > 40 && batch < 60 && n % 5 === 0);
          const row = { n, kind: n % 2 ? 'odd' : 'even', city: n % 3 ? 'Lyon' : 'Graz', padding: 'x'.repeat(5_000) };
          const data = codecs[id - 1]!.write(JSON.stringify(row)).subarray(0, n % 1_001 === 0 ? 50 : undefined);
          const named =
            n % 7 === 0
              ? { value: data, headers: [[schemaHeader, framingOf({ id })] as const] }
              : { value: Buffer.concat([framingOf({ id }), data]) };
          return { ...recordOf({}, startMs + n), ...named };
        });
        await avro.append(0, { records });
      }
      avro.source = { format: recordsFormat({ topic: 'avro', key: 'string', value: 'auto', registry }) };
      for (const where of [{}, { city: 'Lyon' }, { kind: 'odd' }]) {
        const before = fieldReading.taken;
        const found = await askLog([avro], { group, where }, { limits: limitsWith() });
        const between = fieldReading.taken;
        const { groups, report } = await askLog([withoutBlocks(avro)], { group, where });
        expect(report.matches).to.be.above(4_900);
        expect([found.groups, found.report.matches]).to.deep.equal([groups, report.matches]);
        expect(between - before, JSON.stringify(where)).to.be.within(
          1,
          0.85 * ('city' in where ? report.matches : report.examined),
        );
      }
    } finally {
      await Promise.all([avro.stop(), registry.stop(), server.stop()]);
    }
  });

  it('show a client only its own records', async () => {
    topic.source = { view: View.ofRecords([Buffer.from('eu')]) };
    await expectAsPlain({ group }, limitsWith());
  });

  it('lose nothing if they die with jobs at hand', async () => {
    const program = `const { parentPort } = require('node:worker_threads');
      parentPort.on('message', () => process.exit()).postMessage('ready');`;
    await expectAsPlain(
      search,
      limitsWith(() => (workers.length < 2 ? new Worker(program, { eval: true, execArgv: [] }) : newLogWorker())),
    );
    expect(workers.length).to.be.above(2);
  });

  it('leave the work to the main thread if they cannot start', async () => {
    await expectAsPlain(
      search,
      limitsWith(() => new Worker('throw 1', { eval: true, execArgv: [] })),
    );
    expect(results).to.equal(0);
  });
});
