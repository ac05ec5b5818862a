// The two laws of docs/FORMATS.md, over random schemas and values that real serializers write and real deserializers
// read.
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../src/formats/formats.ts';
import { isJson, membersOf } from '../../src/formats/json/text.ts';
import { SchemaRegistry } from '../../src/formats/registry.ts';
import type { Appended, AppendRecord } from '../../src/kafka/log.ts';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { type Answer, ask } from '../support/clients/http-client.ts';
import { runCount, testCount } from '../support/generators/counts.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import {
  javaSerializers,
  pythonSerializers,
  type Serialized,
  type Serializers,
  type Source,
} from '../support/laws/serializers.ts';
import { HeldLog, startReadyNode, type TestNode } from '../support/nodes/http-node.ts';
import { silentLogger } from '../support/rigs/kafka-log.ts';

const runs = runCount(testCount(2));
const partitions = 3;
const maxMessageBytes = 1_000_000;

/** A way to write keys or values, and the formats that read it. */
interface Producer extends Omit<Source, 'part' | 'topic'> {
  readonly language: 'java' | 'python';
  readonly formats: readonly FormatName[];
}

const producers: readonly Producer[] = [
  { kind: 'int', language: 'java', formats: ['int'] },
  { kind: 'long', language: 'java', formats: ['long'] },
  { kind: 'json', language: 'python', formats: ['json'] },
  { kind: 'connect', language: 'java', formats: ['connect'] },
  { kind: 'connect without schemas', language: 'java', formats: ['connect', 'json'] },
  ...['avro', 'protobuf', 'json-schema'].flatMap((kind) =>
    ['topic', 'record', 'topic-record'].flatMap((strategy) =>
      ['prefix', 'header'].map(
        (place): Producer => ({ kind, strategy, place, language: 'python', formats: ['registry', 'auto', 'connect'] }),
      ),
    ),
  ),
];

/** Keeps what the node writes. */
class RecordingLog extends HeldLog {
  readonly written: AppendRecord[] = [];

  override append(record: AppendRecord): Promise<Appended> {
    this.written.push({ ...record, key: Buffer.from(record.key), value: record.value && Buffer.from(record.value) });
    return super.append(record);
  }
}

/** A node on a topic that has one record for each of `records`. Its other part is the record's index, as text. */
interface Trial {
  readonly node: TestNode;
  readonly log: RecordingLog;
  readonly records: readonly Serialized[];
  /** Of `records`. */
  readonly meanings: readonly string[];
  /** What the deserializer makes of the last record that the node wrote. */
  lastMeaning(): Promise<string>;
}

async function succeeding(request: Promise<Answer>, what: string): Promise<Answer> {
  const answer = await request;
  expect(answer.status, `${what}: ${answer.text}`).to.equal(200);
  return answer;
}

const pathOf = (key: string): string => `/rpc?key=${encodeURIComponent(key)}`;

function isShortFor(text: string, key: string): boolean {
  const members = key.startsWith('{') && isJson(key) ? membersOf(key) : [];
  const forms = [text, JSON.stringify(text)].filter(isJson).map((json) => JSON.parse(json));
  return members.length === 1 && forms.some((form) => isDeepStrictEqual(form, JSON.parse(members[0]![1])));
}

async function valueLaw({ node, log, meanings, lastMeaning }: Trial): Promise<void> {
  for (const [index, meaning] of meanings.entries()) {
    const path = pathOf(String(index));
    const read = await succeeding(ask(node, 'GET', path), `GET of ${meaning}`);
    expect(read.json(), read.text).to.not.have.any.keys('decodeError', 'encoding');
    const body = new Map(membersOf(read.text)).get('value')!;
    await succeeding(ask(node, 'PUT', path, { body, headers: { 'Content-Type': 'application/json' } }), `PUT ${body}`);
    expect(log.written).to.have.length(index + 1);
    expect(await lastMeaning(), `PUT ${body}`).to.equal(meaning);
  }
}

async function keyLaw({ node, log, records, meanings, lastMeaning }: Trial): Promise<void> {
  const scan = async (query = ''): Promise<Map<string, string>> => {
    const answer = await succeeding(ask(node, 'GET', `/rpc/scan?limit=1000${query}`), 'scan');
    const entries = answer.json().entries as { key: string; value: string }[];
    for (const entry of entries) expect(entry, JSON.stringify(entry)).to.not.have.property('keyEncoding');
    const listed = new Map(entries.map(({ key, value }) => [key, value]));
    expect(listed.size, `different keys among ${entries.map(({ key }) => key).join('  ')}`).to.equal(entries.length);
    return listed;
  };
  const listed = await scan();
  const latest = [...new Set(meanings)].map((meaning) => String(meanings.lastIndexOf(meaning)));
  expect([...listed.values()], `the records of ${[...listed.keys()].join('  ')}`).to.have.members(latest);
  expect(await scan('&order=key')).to.deep.equal(listed);

  const expected = new Map(listed);
  for (const [key, value] of listed) {
    const send = (method: string, body = '') =>
      succeeding(ask(node, method, pathOf(key), { body }), `${method} ${key}`);
    const overwrite = async (text: string): Promise<void> => {
      await send('PUT', text);
      expect(await lastMeaning(), `PUT ${key}`).to.equal(meanings[Number(value)]);
      expect((await send('GET')).json().value, key).to.equal(text);
      expect(await scan(), `after PUT ${key}`).to.deep.equal(expected.set(key, text));
    };
    expect((await send('GET')).json().value, key).to.equal(value);
    await overwrite('new');
    await send('DELETE');
    expected.delete(key);
    // Now that no key is exactly the text, it may be short for a record with one field.
    const longer = [...expected].filter(([other]) => isShortFor(key, other)).map(([, each]) => each);
    const gone = await ask(node, 'GET', pathOf(key));
    if (longer.length === 0) expect(gone.status, `GET ${key} after DELETE`).to.equal(404);
    else expect(gone.json().value).to.be.oneOf([...longer, undefined]);
    expect(await scan(), `after DELETE ${key}`).to.deep.equal(expected);
  }

  // Other consumers go by bytes, so each spelling needs its tombstone.
  const alive = new Set(records.map(({ hex }) => hex));
  for (const { key, value } of log.written) alive[value === null ? 'delete' : 'add'](key.toString('hex'));
  expect([...alive], 'keys without a tombstone').to.deep.equal([]);
}

describe('the laws of formats', function () {
  this.timeout(60_000 + runs * 5_000);
  const serializers: Partial<Record<Producer['language'], Serializers>> = {};
  let registryUrl: string;
  let topics = 0;

  before(async function () {
    this.timeout(300_000);
    serializers.java = await orSkip(this, javaSerializers());
    const python = await orSkip(this, pythonSerializers());
    serializers.python = python;
    registryUrl = python.registryUrl;
  });

  after(() => Promise.all(Object.values(serializers).map((each) => each.stop())));

  async function check(law: typeof keyLaw, part: Source['part'], producer: Producer, seed: number): Promise<void> {
    topics += 1;
    const source = { ...producer, part, topic: `laws${topics}` };
    const peer = serializers[producer.language]!;
    const records = await peer.write(source, seed * producers.length + producers.indexOf(producer));
    const headerName = `__${part}_schema_id`;
    const log = new RecordingLog('test');
    await log.create({ partitions, maxMessageBytes });
    for (const [index, { hex, header }] of records.entries()) {
      const bytes = Buffer.from(hex, 'hex');
      const other = Buffer.from(String(index));
      const [key, value] = part === 'key' ? [bytes, other] : [other, bytes];
      const headers = header === undefined ? undefined : new Map([[headerName, Buffer.from(header, 'hex')]]);
      log.appendForeign(partitioners.murmur2(key, partitions), key, value, 1_600_000_000_000 + index, headers);
    }
    const lastMeaning = async (): Promise<string> => {
      const record = log.written.at(-1)!;
      const header = new Map(record.headers).get(headerName)?.toString('hex');
      const [meaning] = await peer.meanings(source, [
        { hex: record[part]!.toString('hex'), ...(header && { header }) },
      ]);
      return meaning!;
    };
    const meanings = await peer.meanings(source, records);
    const registry = new SchemaRegistry({ url: registryUrl }, { clock: systemClock, logger: silentLogger });
    const names = part === 'key' && producer.place === 'header' ? ['registry'] : producer.formats;
    const name = names[(seed + producers.indexOf(producer)) % names.length]!;
    const format = tableFormat({ topic: source.topic, key: 'string', value: 'string', [part]: name, registry });
    const node = await startReadyNode({ log, format, partitions, valueBytesMax: maxMessageBytes });
    try {
      await law({ node, log, records, meanings, lastMeaning });
    } finally {
      await node.stop();
      registry.stop();
    }
  }

  for (const [part, law, title] of [
    ['key', keyLaw, 'a key that a scan lists is listed once, and is read, overwritten and deleted by that text'],
    ['value', valueLaw, 'a value that is read and written again means the same to its deserializer'],
  ] as const) {
    describe(title, () => {
      for (const producer of producers) {
        const { kind, strategy, place } = producer;
        // Such keys are read with the subject of the topic, and not at all in Protobuf.
        if (part === 'key' && place === 'header' && (strategy !== 'topic' || kind === 'protobuf')) continue;
        it(strategy === undefined ? kind : `${kind}, subject by ${strategy}, id in the ${place}`, async () => {
          // Formats without a registry have one test each, not six, so they get more seeds.
          const count = strategy === undefined && runs > 1 ? runs * 2 : runs;
          for (let seed = testSeed; seed < testSeed + count; seed += 1) {
            await check(law, part, producer, seed).catch((error: Error) => {
              error.message = `with TEST_SEED=${seed} TEST_RUNS=1: ${error.message}`;
              throw error;
            });
          }
        });
      }
    });
  }
});
