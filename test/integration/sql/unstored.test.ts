import type { ServerResponse } from 'node:http';
import { mock } from 'node:test';
import { expect } from 'chai';
import type { CliContext } from '../../../src/cli/command.ts';
import { noteLogger, readerOptions, readerSetUp } from '../../../src/cli/data/explore-command.ts';
import { readOptions } from '../../../src/runtime/options/read-options.ts';
import { type LocalSql, startLocalSql, type Wishes } from '../../../src/server/explore/local-sql.ts';
import { unstoredMin } from '../../../src/server/explore/unstored-topics.ts';
import { LogLimits } from '../../../src/table/log/log-query.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { createTopic, keepsOldRecords, produceRaw } from '../../support/kafka/topics.ts';
import { runCli } from '../../support/nodes/cli-process.ts';

const count = 3_000;
const batchRecords = 300;
const msAt = (i: number): number => Date.UTC(2026, 0, 1, 0, i);
const at = (i: number): string => new Date(msAt(i)).toISOString();
const wishes: Readonly<Record<string, Wishes>> = {
  later: { since: { text: '', timeMs: msAt(500) } },
  recent: { since: { text: '', ms: Date.now() - msAt(500) } },
  unfilled: { newestSchema: false },
  avro_unfilled: { newestSchema: false },
  forbidden: { newestSchema: true },
  changes: { rows: 'records', valueFormat: 'debezium' },
  number_keys: { keyFormat: 'json' },
  earlier: { until: { text: '', timeMs: msAt(500) } },
};

/** The odd records come after the first batch of a read, and before the sample from which settings are guessed. */
function recordOf(i: number) {
  const value = {
    id: i,
    n: i === 2_100 ? 2.5 : i % 17,
    level: ['info', 'warn', 'error'][i % 3],
    customer: `c${i % 7}`,
    code: i === 2_200 ? 'none' : i % 13,
    amount: `${i % 100}.5`,
    data: { user: { plan: i % 4 === 0 ? 'pro' : 'free' } },
    late: i === 2_300 ? true : undefined,
    pad: 'x'.repeat(1_000),
  };
  const json = i === 2_400 ? '{"broken' : JSON.stringify(value);
  return { key: `k${i}`, value: json, partition: 0, timestamp: String(msAt(i)) };
}

/** Returns a value of Connect's converter. Its schema gains the field `tier` with the version 2. */
function connectValue(version: number, isEvent = false): string {
  const fields = [
    { field: 'id', type: 'int32' },
    { field: 'tier', type: 'string', default: 'old' },
  ].slice(0, version);
  const schema = { type: 'struct', name: 'Row', version, fields };
  const payload = { id: 1, tier: version === 2 ? 'new' : undefined };
  if (!isEvent) return JSON.stringify({ schema, payload });
  const parts = [
    { ...schema, field: 'after' },
    { field: 'source', type: 'struct', fields: [] },
    { field: 'op', type: 'string' },
  ];
  return JSON.stringify({
    schema: { type: 'struct', name: 'db.Envelope', fields: parts },
    payload: { after: payload, source: {}, op: 'c' },
  });
}

const avroValue = (i: number) => ({ value: i === 2_000 ? '\0\0\0\0\x01\x02' : '\0\0\0\0\x02\x02\x06new' });
const oddTopics = {
  nul_key: (i: number) => ({ key: i === 400 ? 'a\0' : 'a' }),
  late_key: (i: number) => ({ key: i === 2_500 ? 'a\0' : 'a' }),
  number_keys: (i: number) => ({ key: i === 2_000 ? '1'.repeat(50) : `${i}` }),
  filled: (i: number) => ({ value: connectValue(i < 1_000 ? 1 : 2) }),
  unfilled: (i: number) => ({ value: connectValue(i === 2_000 ? 1 : 2) }),
  changes: (i: number) => ({ value: connectValue(i < 1_000 ? 1 : 2, true) }),
  rolled_back: (i: number) => ({ value: connectValue(i === 1_000 ? 2 : 1) }),
  avro_unfilled: avroValue,
  forbidden: avroValue,
};

/** Returns the columns, positions, notices and rows of a statement, or its error. */
async function outcomeOf(sql: LocalSql, text: string): Promise<string> {
  let json = '';
  try {
    for await (const piece of sql.run({ text }, new AbortController().signal)) json += piece;
    return json;
  } catch (error) {
    return sql.problemOf(error) ?? Promise.reject(error);
  }
}

function storedIn(sql: LocalSql): string[] {
  return sql.opened().flatMap(({ table }) => table?.name ?? []);
}

describe('the only statement of "sql --broker-list"', function () {
  this.timeout(60_000);
  const usualBytesMin = unstoredMin.bytes;
  const started: LocalSql[] = [];
  let kafka: OwnKafka;
  let once: LocalSql;
  let storing: LocalSql;

  async function start(runsOnce: boolean, ...flags: string[]): Promise<LocalSql> {
    const { values } = readOptions(readerOptions, ['--broker-list', kafka.brokerList, ...flags], {});
    const environment: CliContext['environment'] = { SCHEMA_REGISTRY_URL: values.schemaRegistryUrl };
    const note: CliContext['note'] = console.error;
    const setUp = readerSetUp(values, { environment, note } as CliContext, noteLogger('error', console.error));
    const sql = await startLocalSql({ ...setUp, runsOnce, wishesFor: (topic) => wishes[topic] ?? {} });
    started.push(sql);
    return sql;
  }

  async function expectAsStored(text: string, part = '"rows":[\n[', sql = once): Promise<void> {
    const expected = await outcomeOf(storing, text);
    expect(expected).to.include(part);
    expect(await outcomeOf(sql, text)).to.equal(expected);
  }

  async function fill(topic: string, partsOf: (i: number) => { key?: string; value?: string } = () => ({})) {
    await createTopic(kafka, topic, { partitions: 2, config: keepsOldRecords });
    for (let first = 0; first < count; first += batchRecords) {
      const records = Array.from({ length: batchRecords }, (_, i) => ({
        ...recordOf(first + i),
        ...partsOf(first + i),
      }));
      await produceRaw(kafka, topic, records);
    }
  }

  before(async function () {
    kafka = await ownKafka(this);
    unstoredMin.bytes = 1;
    for (const topic of ['events', 'later', 'recent', 'earlier', 'misfit']) await fill(topic);
    for (const [topic, partsOf] of Object.entries(oddTopics)) await fill(topic, partsOf);
    await createTopic(kafka, 'customers', { config: { 'cleanup.policy': 'compact' } });
    await produceRaw(kafka, 'customers', [{ key: 'c1', value: '{"name":"Ana"}', partition: 0 }]);
    [once, storing] = await Promise.all([start(true), start(false)]);
  });
  afterEach(() => mock.restoreAll());
  after(async () => {
    unstoredMin.bytes = usualBytesMin;
    await Promise.all(started.map((sql) => sql.stop()));
    await kafka?.stop();
  });

  for (const text of [
    'select Level, count(*), sum("id"), max(_timestamp), min(_offset) from events group by 1 order by 1',
    "select count(*) from events e where e.data->'user'->>'plan' = 'pro'",
    'select name, count(*) from customers c join events e on c._key = e.customer group by 1',
    'select id from events order by _timestamp desc limit 2',
    'select max(amount) from events',
    'select min(id) from later',
  ]) {
    it(`reads the log once for: ${text}`, async () => {
      const reads = mock.method(LogLimits.prototype, 'run');
      await expectAsStored(text);
      expect(reads.mock.callCount()).to.equal(1);
      expect(storedIn(once).filter((name) => name !== 'customers')).to.deep.equal([]);
    });
  }

  for (const [text, part] of [
    ['select * from events limit 2', '"late"'],
    ['select * from events order by id desc limit 2', '"late"'],
    ['select sum(n), count(distinct code::text), max(_record_key) from events'],
    ['select id from events where late'],
    [`select n, code from events where _timestamp >= '${at(2_999)}'`, 'cannot be decoded'],
    ['select n from events where _offset = 3', 'numeric'],
    ["select n from events where _key = '0:3'"],
    ['select max(id), max(n) from earlier', '499'],
    [`select count(*) from later where _timestamp > '${at(600)}'`],
    ['select count(*) from nul_key', 'character NUL'],
    ['select id from nul_key limit 1', 'character NUL'],
    ['select count(*) from number_keys', 'no type of number'],
    ['select tier, count(*) from filled group by 1 order by 1', '["old",1000]'],
    ['select tier, count(*) from changes group by 1 order by 1', '["old",1000]'],
    ['select count(tier) from unfilled', 'older schema'],
    ["select *, data->'user'->>'plan' from events where data->'user'->>'plan' = 'pro' limit 2"],
    ['select levle from events', '42703'],
    ['select 1 / id from events', '22012'],
  ]) {
    it(`has the outcome that a table gives, and fills none, for: ${text}`, async () => {
      await expectAsStored(text!, part);
      expect(storedIn(once).filter((name) => name !== 'customers')).to.deep.equal([]);
    });
  }

  it('joins two topics of records', async () => {
    const outcome = await outcomeOf(once, 'select count(*) from events join later using (id)');
    expect(JSON.parse(outcome).rows).to.deep.equal([[2_499]]);
  });

  it('puts the notices of two topics in the order of tables', async () => {
    const text = 'select count(*) from number_keys join nul_key using (id)';
    const [found, expected] = [await outcomeOf(once, text), await outcomeOf(storing, text)];
    expect(JSON.parse(found)).to.deep.equal(JSON.parse(expected));
  });

  it('tells of a late key that widens its column', () =>
    expectAsStored('select count(*) from late_key', 'character NUL'));

  it('fills a table if the newest records lack the newest schema', async () => {
    await expectAsStored('select count(tier) from rolled_back', '[3000]');
    expect(storedIn(once)).to.include('rolled_back');
  });

  it("tells of the fields that a registry's older schemas lack, and fills no table", async () => {
    const fields = [
      { name: 'id', type: 'int' },
      { name: 'tier', type: 'string', default: 'old' },
    ];
    const schemaOf = (id: number) => registered({ type: 'record', name: 'R', fields: fields.slice(0, id) });
    const registry = await scriptedRegistry({ 'schemas/ids/1': schemaOf(1), 'schemas/ids/2': schemaOf(2) });
    const sql = await start(true, '--schema-registry-url', registry.url);
    registry.answers['subjects/forbidden-value/versions/latest'] = (response: ServerResponse) =>
      response.writeHead(403).end('{}');
    try {
      for (const topic of ['forbidden', 'avro_unfilled']) {
        const outcome = await outcomeOf(sql, `select count(tier) from ${topic}`);
        expect(outcome, topic).to.include('[2999]').and.to.include('Records of an older schema lack');
      }
    } finally {
      await registry.stop();
    }
    expect(storedIn(sql)).to.deep.equal([]);
  });

  it('fails as with a table if a late type does not fit', () =>
    expectAsStored('select sum(code) from misfit', '42883'));

  it('sees only memory with --sql-records memory', async () => {
    const sql = await start(true, '--memory-max', '4MiB', '--sql-records', 'memory');
    expect(await outcomeOf(sql, 'select count(*) from events'))
      .to.include('older_records_missing')
      .and.not.include('[3000]');
  });

  it('fills a table if the limit on bytes ends the read', async () => {
    const sql = await start(true, '--log-bytes-max', '1200KiB');
    await expectAsStored('select count(*) from events', '[3000]', sql);
    expect(storedIn(sql)).to.deep.equal(['events']);
    // A table that opens late must still reach back to the beginning of --since.
    const joined = await outcomeOf(sql, 'select max(id) from recent, customers');
    expect(joined).to.include('[2999]').and.not.to.include('only the records in memory');
  });

  it('takes the newest rows of a topic that is larger than memory from a table', async () => {
    const sql = await start(true, '--memory-max', '4MiB');
    expect(await outcomeOf(sql, 'select count(*) from events')).to.include('[3000]');
    expect(storedIn(sql)).to.deep.equal([]);
    expect(await outcomeOf(sql, 'select id from events order by _timestamp desc limit 1')).to.include('[2999]');
    expect(storedIn(sql)).to.deep.equal(['events']);
  });

  it('tells how the command has read the topic', async () => {
    const reads = mock.method(LogLimits.prototype, 'run');
    const { stdout, stderr } = await runCli(kafka, ['sql', '--json', 'select count(*) from events']);
    expect(String(stdout)).to.equal('{"count":3000}\n');
    expect(stderr).to.include('Read "events" as with --rows records');
    expect(reads.mock.callCount()).to.equal(1);
  });
});
