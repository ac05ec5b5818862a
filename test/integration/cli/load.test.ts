import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { loadCommand } from '../../../src/cli/data/load/load-command.ts';
import { dispatch } from '../../../src/cli/dispatch.ts';
import { Output } from '../../../src/cli/print/output.ts';
import { packedRowsType } from '../../../src/formats/packed-rows.ts';
import { partitioners } from '../../../src/kafka/partitioner.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords, withAdmin } from '../../support/kafka/topics.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';
import { until } from '../../support/until.ts';

const compact = { 'cleanup.policy': 'compact' };
const stock = {
  type: 'record',
  name: 'Stock',
  fields: [
    { name: 'id', type: 'string' },
    { name: 'n', type: 'int' },
  ],
};
const lines = (rows: readonly object[]): string => rows.map((row) => `${JSON.stringify(row)}\n`).join('');
const numbered = (count: number) => Array.from({ length: count }, (_, n) => ({ id: `k${n}`, n }));

describe(`bitacora load with ${kafkaName}`, function () {
  this.timeout(120_000);
  const names = [
    'plain',
    'synced',
    'large',
    'longs',
    'pairs',
    'ids',
    'texts',
    'avro',
    'flaky',
    'guarded',
    'many',
    'repeats',
    'ranges',
    'expiring',
    'binary',
    'misfits',
  ] as const;
  const tables = Object.fromEntries(names.map((name) => [name, freshTopicName(name)])) as Record<
    (typeof names)[number],
    string
  >;
  let kafka: Kafka;
  let registry: ScriptedRegistry;
  let node: NodeProcess;

  before(async function () {
    kafka = await sharedKafka(this);
    registry = await scriptedRegistry({ 'schemas/ids/7': registered(stock) });
    withSchema(tables.avro);
    node = await NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: Object.values(tables).join(),
      KEY_FORMAT: `auto,${tables.repeats}:json,${tables.longs}:long,${tables.misfits}:long,${tables.pairs}:json,${tables.ids}:connect,${tables.texts}:connect`,
      VALUE_FORMAT: `json,${tables.avro}:auto`,
      VALUE_BYTES_MAX: '1100000',
      SCHEMA_REGISTRY_URL: registry.url,
    });
    await node.ready();
    await node.until(async () => (await node.tables()).every(({ ready }) => ready));
  });

  after(() => Promise.all([node?.kill(), registry?.stop()]));

  function withSchema(topic: string): void {
    registry.answers[`subjects/${topic}-value/versions/latest`] = registered(stock, { id: 7 });
  }

  async function load(input: string, argv: readonly string[], environment: Record<string, string> = {}) {
    const { code, stdout, stderr } = await runCli(kafka, ['load', '-', ...argv], input, {
      BITACORA_URL: node.url,
      ...environment,
    });
    return { code, said: stderr + stdout.toString() };
  }

  async function contentOf(table: string): Promise<Record<string, unknown>> {
    const response = await node.fetch(`/rpc/scan?table=${table}&limit=10000&consistency=linearizable`);
    const { entries } = (await response.json()) as { entries: { key: string; value: unknown }[] };
    return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
  }

  async function loadStates(topic: string): Promise<unknown[]> {
    const records = await rawRecords(kafka, `${topic}-members`);
    return records.map(({ key, value }) => `${key} ${JSON.parse(String(value)).state}`);
  }

  const exists = async (topic: string) => (await withAdmin(kafka, (admin) => admin.listTopics())).includes(topic);

  it('gives the rows an expiry, through a node and with --topic', async () => {
    for (const [id, target] of Object.entries({ a: '--table', b: '--topic' })) {
      const startMs = Date.now();
      const { code, said } = await load(lines([{ id }]), ['--key', 'id', '--ttl', '1h', target, tables.expiring]);
      expect(code, said).to.equal(0);
      const response = await node.fetch(`/rpc?table=${tables.expiring}&key=${id}&consistency=linearizable`);
      const { expiresAt } = (await response.json()) as { expiresAt: number };
      expect(expiresAt - 3_600_000, target).to.be.within(startMs, Date.now());
    }
  });

  it('leaves out rows whose keys are equal only in the format of the table', async () => {
    const argv = ['--key', 'id', '--table', tables.repeats, '--skip-missing-keys', '--sync', '--max-deletes', '1'];
    const input = lines(['1', '', '1', '2', '1.0'].map((id, n) => ({ id, n })));
    await load(lines([{ id: '1' }, { id: '9' }]), argv);
    const { said } = await load(input, [...argv, '--repeated-keys', 'last']);
    expect(said).to.match(/Wrote 2 rows .* deleted 1 key, leaving out 2 rows with a repeated key and 1 row without/);
    expect(Object.values(await contentOf(tables.repeats))).to.deep.equal([
      { id: '1.0', n: 4 },
      { id: '2', n: 3 },
    ]);
  });

  it('warns that number keys sort as text, as a scan of a range does', async () => {
    const { said } = await load('id\n90\n850\n', ['--key', 'id', '--table', tables.ranges]);
    expect(said).to.include('KEY_FORMAT=TABLE:json');
    const scan = async (...argv: string[]) =>
      (await runCli(kafka, ['scan', '--table', tables.ranges, '--node', node.url, ...argv])).stderr;
    expect(await scan('--from', '87', '--to', '100')).to.include('KEY_FORMAT=TABLE:json');
    expect(await scan('--from', '87', '--order', 'bytes')).to.equal('');
  });

  it('has commands that name a binary key in base64', async () => {
    const flags = ['--key-encoding', 'base64', '--table', tables.binary, '--node', node.url];
    const run = async (...argv: string[]) => (await runCli(kafka, [...argv, ...flags])).stdout.toString();
    await run('set', '+/8=', '7');
    expect(await contentOf(tables.binary)).to.deep.equal({ '+/8=': 7 });
    const [got, past, history, scan] = await Promise.all([
      run('get', '+/8='),
      run('get', '+/8=', '--as-of', '0:1'),
      run('history', '+/8='),
      run('scan', '+w==', '--json'),
    ]);
    expect([got, past]).to.deep.equal(['7', '7']);
    expect(history).to.include('current\t7');
    expect(scan).to.include('"key":"+/8="');
    await run('delete', '+/8=');
    expect(await contentOf(tables.binary)).to.deep.equal({});
  });

  it('gives the base64 of a key that is named with the escapes of a scan', async () => {
    const run = (...argv: string[]) => runCli(kafka, [...argv, '--table', tables.binary, '--node', node.url]);
    await run('set', 'AAAKKg==', '7', '--key-encoding', 'base64');
    const listed = String((await run('scan')).stdout).trim();
    for (const command of ['get', 'delete']) {
      expect((await run(command, listed)).stderr).to.include('AAAKKg== --key-encoding base64');
    }
    expect((await run('get', '\\xfb\\xff')).stderr).to.include('+/8= --key-encoding base64');
    expect((await run('get', '{\\u0000\\u0001')).stderr).to.include('ewAB --key-encoding base64');
    expect((await run('delete', 'a\\nb')).stderr).to.include('YQpi --key-encoding base64');
    // A shell would pass the byte 0xC8 of the key 00 00 00 C8 in this way.
    const { stderr } = await run('delete', '\\u0000\\u0000\\u0000\ufffd');
    expect(stderr).to.include('take the base64 from "scan --json"').and.not.include('AAAA');
    expect((await run('delete', 'AAAKKg==', '--key-encoding', 'base64')).stderr).to.equal('');
  });

  it('gives the base64 of a listed key that looks like a key of the format, but is none', async () => {
    const run = (...argv: string[]) => runCli(kafka, [...argv, '--table', tables.misfits, '--node', node.url]);
    const scan = async () => {
      const { stdout, stderr } = await run('scan');
      return [String(stdout), ...stderr.matchAll(/\S+ --key-encoding base64/g)].map(String);
    };
    await run('set', '42', '1');
    expect(await scan()).to.deep.equal(['42\n']);
    // These are the texts 42 and 43, where the format has eight bytes.
    await produceRaw(
      kafka,
      tables.misfits,
      ['42', '43'].map((key) => ({ key, value: '2' })),
    );
    await until(async () => (await scan())[0]!.includes('43'));
    expect(await scan()).to.deep.equal(['42\n42\n43\n', 'NDI= --key-encoding base64']);
    expect((await run('query')).stderr).to.include('NDI= --key-encoding base64');
  });

  describe('through a node', () => {
    it('writes every row, after a dry run that writes none', async () => {
      const rows = numbered(2_500);
      const argv = ['--key', 'id', '--table', tables.plain];
      const dry = await load(lines(rows), [...argv, '--dry-run']);
      expect(dry.said).to.include('{"key":"k0","value":{"id":"k0","n":0}}').and.include('would write 2,500 rows');
      expect(await contentOf(tables.plain)).to.deep.equal({});
      expect(await load(lines(rows), argv)).to.deep.equal({
        code: 0,
        said: `Wrote 2,500 rows to table "${tables.plain}".\n`,
      });
      expect(await contentOf(tables.plain)).to.deep.equal(Object.fromEntries(rows.map((row) => [row.id, row])));
    });

    it('deletes the keys that the file lacks, binary ones too, but not for an empty file', async () => {
      const old = ['k0', 'gone', Buffer.from([0xff, 0xfe])];
      await produceRaw(
        kafka,
        tables.synced,
        old.map((key) => ({ key, value: '1' })),
      );
      const argv = ['--key', 'id', '--table', tables.synced, '--sync', '--max-deletes', '3'];
      expect((await load('id,n\n', argv)).code).to.equal(1);
      const { said } = await load(lines(numbered(2)), argv);
      expect(said).to.match(/^Going to write 2 rows .* and delete 2 keys\.\nWrote/);
      expect(await contentOf(tables.synced)).to.have.all.keys('k0', 'k1');
    });

    it('deletes more than a tenth only after a yes on a terminal, or with --max-deletes', async () => {
      const argv = ['--row-numbers', '--table', tables.guarded, '--sync'];
      const stored = async (): Promise<number> => Object.keys(await contentOf(tables.guarded)).length;
      const folder = await mkdtemp(join(tmpdir(), 'load-'));
      async function atTerminal(count: number, typed: string, ...more: string[]): Promise<[number, string, number]> {
        const path = join(folder, 'rows.jsonl');
        await writeFile(path, lines(numbered(count)));
        const terminal = () => Object.assign(new PassThrough(), { isTTY: true });
        const screen = terminal();
        const code = await dispatch([loadCommand], ['load', path, ...argv, ...more], {
          environment: { BITACORA_URL: node.url },
          stdin: terminal().end(typed),
          output: new Output(screen),
          note: () => {},
          interrupted: () => new AbortController().signal,
        });
        const question = /delete (.*) keys in .*\[y\/N\]/.exec(await text(screen.end()));
        return [code, question?.[1] ?? 'no question', await stored()];
      }
      try {
        await load(lines(numbered(20)), argv);
        expect(await atTerminal(18, '')).to.deep.equal([0, 'no question', 18]);
        for (const typed of ['\n', 'no\n', '']) expect(await atTerminal(16, typed)).to.deep.equal([1, '2 of 18', 18]);
        expect(await atTerminal(16, 'y\n')).to.deep.equal([0, '2 of 18', 16]);
        expect(await atTerminal(10, '', '--max-deletes', '6')).to.deep.equal([0, 'no question', 10]);
      } finally {
        await rm(folder, { recursive: true });
      }
      const before = await contentOf(tables.guarded);
      const refused = await load('n\n7\n', [...argv, '--max-deletes', '8']);
      expect(refused.code).to.equal(1);
      expect(refused.said).to.match(/would delete 9 of 10 keys .* --max-deletes allows 8/);
      const unasked = await load('n\n7\n', argv);
      expect([unasked.code, unasked.said.includes('allow it with --max-deletes 9')]).to.deep.equal([1, true]);
      expect(await contentOf(tables.guarded)).to.deep.equal(before);
      expect((await load('n\n7\n', ['--row-numbers', '--max-deletes', '8'])).said).to.include('without --sync');
      await load('n\n-999\n', [...argv, '--null-value', '-999', '--max-deletes', '9']);
      expect(await contentOf(tables.guarded)).to.deep.equal({ 1: { n: null } });
    });

    it('compares keys by value', async () => {
      const old = ['{ "b": 2, "a": 1 }', '{"a":9,"b":9}'];
      await produceRaw(
        kafka,
        tables.pairs,
        old.map((key) => ({ key, value: '1' })),
      );
      const { said } = await load('{"a":1,"b":2}\n', [
        '--key',
        'a',
        '--key',
        'b',
        '--table',
        tables.pairs,
        '--sync',
        '--max-deletes',
        '1',
      ]);
      expect(said).to.include('deleted 1 key.');
      expect(Object.values(await contentOf(tables.pairs))).to.deep.equal([{ a: 1, b: 2 }]);
    });

    it('writes a value that is too large for a batch, and nothing if one is too large for the table', async () => {
      const argv = ['--key', 'id', '--table', tables.large];
      const rows = (length: number) => [{ id: 'small' }, { id: 'large', text: 'x'.repeat(length) }];
      expect((await load(lines(rows(1_100_000)), argv)).said).to.match(/line 2: The value has 1100024 bytes/);
      expect(await contentOf(tables.large)).to.deep.equal({});
      expect((await load(lines(rows(1_060_000)), argv)).code).to.equal(0);
      const large = await node.fetch(`/rpc?table=${tables.large}&key=large`);
      expect(((await large.json()) as { value: unknown }).value).to.deep.equal(rows(1_060_000)[1]);
    });

    it('names the line of a key that does not fit or is repeated by value, and writes nothing', async () => {
      const argv = ['--key', 'id', '--table', tables.longs];
      const withLast = (id: string) => lines([...numbered(1_500).map(({ n }) => ({ id: String(n) })), { id }]);
      expect((await load(withLast('x'), argv)).said).to.include('line 1501: The key does not fit');
      expect((await load(withLast(' 7'), argv)).said).to.match(/line 1501: .* same as that of line 8/);
      expect(await contentOf(tables.longs)).to.deep.equal({});
    });

    it('finds two spellings of a new JSON key, also with --topic', async () => {
      const topic = freshTopicName('json-keys');
      const topics = ['json', 'connect'].map((format) => `--topic ${topic} --key-format ${format}`);
      for (const target of [`--table ${tables.pairs}`, `--table ${tables.ids}`, ...topics]) {
        // With connect, a node shows a string without its quotes.
        const other = target.endsWith(tables.ids) ? 'x' : '"1"';
        const rows = lines([{ id: '1' }, { id: other }, { id: '2' }, { id: '1.0' }]);
        const { said } = await load(rows, ['--key', 'id', ...target.split(' ')]);
        expect(said, target).to.match(/line 4: .* same as that of line 1/);
      }
    });

    it('keeps 1.1 and 1.10 apart where the keys of Connect are strings', async () => {
      await produceRaw(kafka, tables.texts, [{ key: '"x"', value: '1' }]);
      await contentOf(tables.texts);
      await load(lines([{ id: '1.1' }, { id: '1.10' }]), ['--key', 'id', '--table', tables.texts]);
      expect(await contentOf(tables.texts)).to.have.all.keys('x', '1.1', '1.10');
    });

    it('writes with the schema of the table, and nothing if a row does not fit it', async () => {
      const argv = ['--key', 'id', '--table', tables.avro];
      const { said } = await load(lines([...numbered(1_200), { id: 'bad', n: 'many' }]), argv);
      expect(said).to.include('line 1201: The value does not fit');
      expect(await rawRecords(kafka, tables.avro)).to.deep.equal([]);
      await load(lines(numbered(1)), argv);
      expect((await rawRecords(kafka, tables.avro))[0]!.value!.toString('hex')).to.equal('0000000007046b3000');
    });

    for (const isFiltered of [false, true]) {
      const what = isFiltered ? 'a batch for a proxy that takes only JSON' : 'a batch';
      it(`repeats ${what} if its response is lost, and does not call it failed if it has to give up`, async () => {
        let types: string[] = [];
        let refusesRepeats = false;
        const proxy = createServer(async (request, response) => {
          const body = request.method === 'POST' ? await text(request) : null;
          const type = request.headers['content-type'] ?? '';
          if (isFiltered && type === packedRowsType) {
            return void response.writeHead(415).end('Send JSON.');
          }
          const isWrite = type === packedRowsType || body?.startsWith('{"writes"');
          if (isWrite && types.push(type) === 2 && refusesRepeats) {
            return void response.writeHead(403).end('{"code":"read_only","detail":"No writes."}');
          }
          const headers = { 'content-type': type };
          const answer = await node.fetch(request.url!, { method: request.method!, body, headers });
          if (isWrite && types.length === 1) request.socket.destroy();
          else response.writeHead(answer.status).end(await answer.text());
        });
        await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
        try {
          const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
          const argv = ['--key', 'id', '--table', tables.flaky, '--node', url];
          expect((await load(lines(numbered(3)), argv)).code).to.equal(0);
          expect(types).to.deep.equal([isFiltered ? 'application/json' : packedRowsType, 'application/json']);
          types = [];
          refusesRepeats = true;
          const { code, said } = await load(lines(numbered(3)), argv);
          expect(code).to.equal(1);
          expect(said).to.include('0 of 3 rows written; the outcome of 3 more writes is unknown');
        } finally {
          proxy.closeAllConnections();
          proxy.close();
        }
      });
    }

    it('sends more rows than a batch of JSON takes, also if their values are texts', async () => {
      const rows = Array.from({ length: 5_000 }, (_, n) => ({ key: `k${n}`, value: n < 4_000 ? `é${n}` : { n } }));
      expect((await load(lines(rows), ['--table', tables.many])).code).to.equal(0);
      expect(await contentOf(tables.many)).to.deep.equal(
        Object.fromEntries(rows.map(({ key, value }) => [key, value])),
      );
    });

    it('refuses an option that counts only with --topic', async () => {
      const { code, said } = await load('', ['--key', 'id', '--value-format', 'json']);
      expect(code).to.equal(2);
      expect(said).to.include('--value-format has no effect without --topic');
    });
  });

  describe('with --topic', () => {
    it('fills a new topic with the settings of a table in CONFIG_FILE, between two records in the side topic', async () => {
      const topic = freshTopicName('new');
      const folder = await mkdtemp(join(tmpdir(), 'bitacora-load-'));
      const CONFIG_FILE = join(folder, 'bitacora.yaml');
      const settings = '{ keyFormat: int, kafkaPartitions: 3, partitioner: crc32 }';
      await writeFile(CONFIG_FILE, `tables:\n  other: {}\n  stock: ${settings}\n`);
      const rows = numbered(1_500);
      const argv = ['--key', 'n', '--table', 'stock', '--topic', topic];
      try {
        expect((await load(lines(rows), [...argv, '--dry-run'], { CONFIG_FILE })).code).to.equal(0);
        expect([await exists(topic), await exists(`${topic}-members`)]).to.deep.equal([false, false]);
        expect((await load(lines(rows), argv, { CONFIG_FILE })).said).to.equal(
          `Wrote 1,500 rows to topic "${topic}".\n`,
        );
      } finally {
        await rm(folder, { recursive: true });
      }
      const records = (await rawRecords(kafka, topic)).sort((a, b) => a.key!.compare(b.key!));
      expect(records.map(({ key, value }) => [key!.readInt32BE(), JSON.parse(String(value))])).to.deep.equal(
        rows.map((row) => [row.n, row]),
      );
      expect(records.map(({ partition }) => partition)).to.deep.equal(
        records.map(({ key }) => partitioners.crc32(key!, 3)),
      );
      expect(await loadStates(topic)).to.deep.equal(['bitacora/load started', 'bitacora/load finished']);
    });

    it('follows the partitioner and the spellings of the records in the topic, and syncs by value', async () => {
      const topic = freshTopicName('used');
      await createTopic(kafka, topic, { partitions: 4, config: compact });
      const home = (key: Buffer | string): number => partitioners.fnv1a(Buffer.from(key), 4);
      const old = numbered(200).map(({ n }) => `{ "b": 0, "a": ${n} }`);
      await produceRaw(
        kafka,
        topic,
        old.map((key) => ({ key, value: '1', partition: home(key) })),
      );
      const rows = numbered(200).map(({ n }) => ({ a: n + 10, b: 0 }));
      const argv = ['--key', 'a', '--key', 'b', '--topic', topic, '--key-format', 'json', '--sync'];
      expect((await load(lines(rows), argv)).said).to.include('and deleted 10 keys.');
      const records = await rawRecords(kafka, topic);
      expect(records.filter(({ key, partition }) => partition !== home(key!))).to.deep.equal([]);
      const last = new Map(records.map(({ key, value }) => [String(key), value && JSON.parse(String(value))]));
      expect(old.map((key) => last.get(key))).to.deep.equal([...Array(10).fill(null), ...rows.slice(0, 190)]);
      expect(last.size).to.equal(210);
    });

    it('writes each row to the partition of its key, in batches that the topic takes', async () => {
      const topic = freshTopicName('spread');
      await createTopic(kafka, topic, { partitions: 3, config: { ...compact, 'max.message.bytes': '4000' } });
      const rows = numbered(500);
      const csv = `id,n\n${rows.map(({ id, n }) => `${id},"${n}"\n`).join('')}`;
      expect((await load(csv, ['--key', 'id', '--topic', topic])).code).to.equal(0);
      const found = (await rawRecords(kafka, topic)).map(({ partition, key, value }) => `${partition} ${key} ${value}`);
      const homeOf = (id: string): number => partitioners.murmur2(Buffer.from(id), 3);
      expect(found).to.have.members(rows.map((row) => `${homeOf(row.id)} ${row.id} ${JSON.stringify(row)}`));
    });

    it('creates nothing if a row does not fit the schema', async () => {
      const topic = freshTopicName('avro');
      withSchema(topic);
      const run = (rows: readonly object[]) =>
        load(lines(rows), ['--key', 'id', '--topic', topic], { SCHEMA_REGISTRY_URL: registry.url });
      expect((await run([...numbered(2), { id: 'bad' }])).said).to.include('line 3: The value does not fit');
      expect([await exists(topic), await exists(`${topic}-members`)]).to.deep.equal([false, false]);
      await run(numbered(1));
      expect((await rawRecords(kafka, topic))[0]!.value!.toString('hex')).to.equal('0000000007046b3000');
    });

    it('leaves a load unfinished if Kafka refuses a row, and finishes it when run again', async () => {
      const topic = freshTopicName('refused');
      await createTopic(kafka, topic, { config: { ...compact, 'max.message.bytes': '2000' } });
      // The value alone fits, so that only Kafka finds the fault.
      const rows = [{ id: 'k'.repeat(1_500) }];
      const argv = ['--key', 'id', '--topic', topic];
      expect((await load(lines(rows), argv)).said).to.include('the load stopped at line 1');
      expect(await loadStates(topic)).to.deep.equal(['bitacora/load started']);
      expect((await load(lines(numbered(1)), argv)).code).to.equal(0);
      expect((await loadStates(topic)).at(-1)).to.equal('bitacora/load finished');
    });

    it('refuses if the side topic belongs to another program', async () => {
      const topic = freshTopicName('club');
      await createTopic(kafka, `${topic}-members`, { config: compact });
      await produceRaw(kafka, `${topic}-members`, [{ key: 'ana', value: 'paid' }]);
      const { code, said } = await load(lines(numbered(1)), ['--key', 'id', '--topic', topic]);
      expect(code).to.equal(1);
      expect(said).to.include('has records of another program. Rename that topic');
      expect(await exists(topic)).to.equal(false);
      expect(await rawRecords(kafka, `${topic}-members`)).to.have.length(1);
    });
  });
});
