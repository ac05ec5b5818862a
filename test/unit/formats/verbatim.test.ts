import { deepStrictEqual, ok } from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { attempt } from '../../../src/formats/codec.ts';
import { folded } from '../../../src/formats/documents/fold.ts';
import { Sought } from '../../../src/formats/documents/sought.ts';
import type { Format } from '../../../src/formats/format.ts';
import { type FormatName, type SchemaFiles, tableFormat } from '../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { withoutTimeMarks } from '../../../src/formats/times/time.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { runCount, testCount } from '../../support/generators/counts.ts';
import { Draws } from '../../support/generators/drawn/draws.ts';
import { type DrawnValue, type Source, sources } from '../../support/generators/drawn/topics.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';

const runs = runCount(testCount(30));
const valuesPerTopic = 12;
/** A search gives up at the first invalid byte, which most binary values have. This matches runs of valid UTF-8. */
const validRuns = /[^\ufffd]+/g;

/** Returns the texts, numbers and booleans in JSON. With `opensTexts`, it adds those of the JSON within texts. */
function valuesIn(json: string, opensTexts: boolean): string[] {
  return [...json.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|true|false|-?\d[\d.e+-]*/gis)].flatMap(
    ([all, quoted, colon]) => {
      if (quoted === undefined) return all;
      if (colon !== undefined) return [];
      const text = JSON.parse(withoutTimeMarks(quoted)) as string;
      const holdsJson = opensTexts && /^\s*[[{]/.test(text) && attempt(() => JSON.parse(text)) !== undefined;
      return holdsJson ? [text, ...valuesIn(text, true)] : text;
    },
  );
}

function wordsIn(draws: Draws, value: string): string[] {
  const characters = [...folded(value.slice(0, 200))];
  const cut = (start: number): string => characters.slice(start, start + 1 + draws.below(12)).join('');
  return [characters.join(''), cut(draws.below(characters.length)), cut(draws.below(characters.length))];
}

function bytesHave(bytes: Buffer, sought: Sought): boolean {
  return (bytes.toString('utf8').match(validRuns) ?? []).some((run) => {
    if (folded(run).includes(sought.text)) return true;
    const own = Buffer.from(run);
    return run.includes('\\') && sought.mayBeIn(own, 0, own.length);
  });
}

describe('the test whether a search may read stored bytes', function () {
  this.timeout(60_000 + 1_000 * runs);
  let server: ScriptedRegistry;
  let folder: string;
  const registries: SchemaRegistry[] = [];
  before(async () => {
    server = await scriptedRegistry();
    folder = mkdtempSync(join(tmpdir(), 'verbatim-'));
  });
  afterEach(() => {
    for (const registry of registries.splice(0)) registry.stop();
  });
  after(async () => {
    rmSync(folder, { recursive: true });
    await server.stop();
  });

  function formatOf(value: FormatName, url: string | undefined, schemaFiles?: SchemaFiles): Format {
    const registry =
      url === undefined ? undefined : new SchemaRegistry({ url }, { clock: systemClock, logger: silentLogger });
    if (registry !== undefined) registries.push(registry);
    return tableFormat({ topic: 't', key: 'string', value, registry, schemaFiles }).value;
  }

  /** Checks the words of one drawn topic, and returns how many of them have passed the test. */
  async function check(source: Source, seed: number): Promise<number> {
    const random = new Random(seed);
    const usual = new Draws(random);
    const odd = new Draws(random, seed % 2 === 0 ? 20 : 6);
    const topic = source(odd, { registry: server, folder });
    const format = formatOf(topic.format, topic.registryUrl, topic.schemaFiles);
    const documents = format.documents!;
    const values = Array.from({ length: valuesPerTopic }, (): DrawnValue => {
      const value = topic.value(usual.pick([usual, odd]));
      return usual.oneIn(6) ? { ...value, bytes: usual.damaged(value.bytes, value.headLength) } : value;
    });
    for (const { bytes, contentType } of values) await format.prepare?.(bytes, contentType);
    let passed = 0;
    for (const { bytes: latin1, contentType } of values) {
      const bytes = Buffer.from(latin1, 'latin1');
      for (const isInField of [false, true]) {
        const json = documents[isInField ? 'comparable' : 'shown'](latin1, contentType) ?? '';
        for (const word of new Set(valuesIn(json, isInField).flatMap((value) => wordsIn(usual, value)))) {
          const sought = new Sought(word, isInField);
          const test = documents.verbatimTest!(sought);
          // The verdict for another value, which may have another schema, must not be reused by mistake.
          const other = usual.pick(values);
          test?.(Buffer.from(other.bytes, 'latin1'), 0, other.bytes.length, other.contentType);
          if (!test?.(bytes, 0, bytes.length, contentType)) continue;
          passed += 1;
          const problem = `the bytes lack ${JSON.stringify(word)} of ${json.slice(0, 2_000)}`;
          ok(bytesHave(bytes, sought), `with TEST_SEED=${seed} TEST_RUNS=1, ${problem}`);
        }
      }
    }
    return passed;
  }

  for (const [name, source] of Object.entries(sources).filter(([each]) => each !== 'JSON')) {
    it(`passes a word of ${name} only if the bytes have it`, async () => {
      let passed = 0;
      for (let seed = testSeed; seed < testSeed + runs; seed += 1) passed += await check(source, seed);
      ok(runs < 10 || passed >= runs, `only ${passed} words have passed`);
    });
  }

  /** Returns the words for which a value of the schema passes the test. */
  async function passing(schemaType: string, schema: string, words: string[], name: FormatName = 'registry') {
    for (const path in server.answers) delete server.answers[path];
    server.answers['schemas/ids/1'] = registered(schema, { id: 1, schemaType });
    const format = formatOf(name, server.url);
    const bytes = Buffer.of(0, 0, 0, 0, 1, 0);
    await format.prepare!(bytes.toString('latin1'));
    return words.filter((word) => format.documents!.verbatimTest!(new Sought(word))?.(bytes, 0, 6, undefined));
  }

  const avro = (...types: unknown[]): string =>
    JSON.stringify({ type: 'record', name: 'Row', fields: types.map((type, i) => ({ name: `field${i}`, type })) });
  const proto = (fields: string): string => `syntax = "proto3"; message Row { ${fields} }`;
  const likeBase64 = ['timeout', '4bf92f3577b34da6a3ce929d0e0e4736'];
  const unlikeBase64 = [
    'ord-00012345',
    'connection refused',
    'ana@example.com',
    '550e8400-e29b-41d4-a716-446655440000',
    '10.0.0.1',
  ];
  const usualWords = [...likeBase64, ...unlikeBase64];
  const madeUp = ['fail', '12.5', '1e+21', '03-01t10', '2026-03-01 10:15:30+01:00', '1.5s', 'inf', 'rue', 'a\ufffd'];

  it('passes usual words in an ordinary Avro schema', async () => {
    const status = { type: 'enum', name: 'Status', symbols: ['PAID', 'FAILED'] };
    const at = { type: 'long', logicalType: 'timestamp-millis' };
    const price = { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 };
    const types = [{ type: 'string', logicalType: 'uuid' }, status, at, price, 'double', ['null', 'Row']];
    deepStrictEqual(await passing('AVRO', avro(...types), [...usualWords, ...madeUp]), usualWords);
    deepStrictEqual(await passing('AVRO', avro(...types, 'bytes'), usualWords), unlikeBase64);
  });

  it('passes usual words in an ordinary Protobuf schema', async () => {
    const fields = `enum Status { PAID = 0; FAILED = 1; } string id = 1; Status status = 2; double price = 3;
      google.protobuf.Timestamp at = 4; google.protobuf.Struct more = 5; Row parent = 6;`;
    deepStrictEqual(await passing('PROTOBUF', proto(fields), [...usualWords, ...madeUp]), usualWords);
    const withBytes = proto(`${fields} map<string, google.protobuf.BytesValue> raw = 7;`);
    deepStrictEqual(await passing('PROTOBUF', withBytes, usualWords), unlikeBase64);
  });

  it('passes no word if a message has an Any or a FieldMask', async () => {
    for (const type of ['Any', 'FieldMask']) {
      deepStrictEqual(await passing('PROTOBUF', proto(`google.protobuf.${type} a = 1;`), usualWords), []);
    }
  });

  it("expects base64 in Connect's decimals, which are shown so if they are too long", async () => {
    const price = { type: 'bytes', 'connect.name': 'org.apache.kafka.connect.data.Decimal', scale: 2 };
    deepStrictEqual(await passing('AVRO', avro(price), usualWords, 'connect'), unlikeBase64);
  });

  it('declines an event in JSON whose document of MongoDB spells the word with an escape', () => {
    const documents = formatOf('debezium', undefined).documents!;
    const after = String.raw`{"note":"caf\u00e9 closed"}`;
    const event = Buffer.from(JSON.stringify({ after, source: { connector: 'mongodb' }, op: 'c' }));
    deepStrictEqual(JSON.parse(documents.shown(event.toString('latin1'), undefined)!), { note: 'café closed' });
    deepStrictEqual(documents.verbatimTest!(new Sought('cafe closed'))!(event, 0, event.length, undefined), false);
  });
});
