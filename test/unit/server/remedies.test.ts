import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { wishesFor, wishFlags } from '../../../src/cli/data/wish-flags.ts';
import type { TypeList } from '../../../src/formats/documents/types/types.ts';
import { SchemaFiles, type TableFormatOptions, tableFormat } from '../../../src/formats/formats.ts';
import { recordsFormat } from '../../../src/formats/records/record-format.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import type { TopicDescription } from '../../../src/kafka/log.ts';
import { type Hint, hintCodes } from '../../../src/query/hints/field-check.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { readOptions } from '../../../src/runtime/options/read-options.ts';
import { type GuessOptions, guessTopic } from '../../../src/server/guess/guess-topic.ts';
import { ask } from '../../support/clients/http-client.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { HeldLog, startReadyNode } from '../../support/nodes/http-node.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { wrapped } from '../../support/samples/connect-records.ts';

const J = JSON.stringify;
const hex = (digits: string): Buffer => Buffer.from(digits, 'hex');
const long = (number: bigint): Buffer => hex(number.toString(16).padStart(16, '0'));
/** Returns what the first group of the pattern finds in a message. */
const taken = (message: string, pattern: RegExp): string =>
  pattern.exec(message)?.[1] ?? expect.fail(`${pattern} is not in: ${message}`);
const flagsIn = (message: string) =>
  wishesFor(readOptions(wishFlags, taken(message, /(--(?:rows|\w+-format) [^\s)]+)\)/).split(' '), {}).values, 'test');

const ends: (() => unknown)[] = [];

function folderWith(files: Record<string, string>): SchemaFiles {
  const folder = mkdtempSync(join(tmpdir(), 'remedies-'));
  ends.push(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return new SchemaFiles(folder);
}

interface Asking {
  /** A value that is neither text nor bytes is stored as JSON. */
  readonly values: readonly unknown[];
  readonly keys?: readonly (string | Buffer | null)[];
  readonly format?: () => Partial<TableFormatOptions>;
  readonly types?: TypeList;
  readonly rows?: 'keys' | 'records';
  readonly where?: object;
  readonly group?: object;
}

function recordsOf({ values, keys }: Pick<Asking, 'values' | 'keys'>) {
  return values.map((value, i) => ({
    key: keys?.[i] === null ? null : Buffer.from(keys?.[i] ?? `k${i}`),
    value: Buffer.isBuffer(value) ? value : Buffer.from(typeof value === 'string' ? value : J(value)),
  }));
}

/** Returns the count or the groups, and the hints. */
async function answerTo(asking: Asking): Promise<{ result: unknown; hints: Hint[] }> {
  const { types, rows, where, group } = asking;
  const log = new HeldLog('test');
  await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
  for (const { key, value } of recordsOf(asking)) log.appendForeign(0, key, value, 1);
  const options = { topic: 'test', key: 'auto', value: 'json', registry: undefined, types } as const;
  const format = (rows === 'records' ? recordsFormat : tableFormat)({ ...options, ...asking.format?.() });
  const node = await startReadyNode({ log, format });
  try {
    const answer = await ask(node, 'POST', '/rpc/query', { body: J({ where, group, count: !group }) });
    expect(answer.status, answer.text).to.equal(200);
    const { count, groups, hints = [] } = answer.json();
    return { result: groups ?? count, hints: hints as Hint[] };
  } finally {
    await node.stop();
  }
}

/** Changes a question as the message says. */
type Follow<T> = (message: string) => Partial<T>;
type HintCase = readonly [code: Hint['code'], asking: Asking, follow: Follow<Asking>, right: unknown];

const useFilter: Follow<Asking> = (message) => ({ where: JSON.parse(taken(message, /[Tt]he filter (\{.*\})/)) });
const useFormat: Follow<Asking> = (message) => ({ format: () => ({ value: flagsIn(message).valueFormat! }) });
const giveType =
  (pattern = /the type (\w+) in/): Follow<Asking> =>
  (message) => ({ types: { a: taken(message, pattern) } as TypeList });
const write =
  (operator: string): Follow<Asking> =>
  (message) => ({ where: { a: { [operator]: JSON.parse(taken(message, /[Ww]rite (?:one like )?("[^"]*"|\d+)/)) } } });
/** Stands for a connector that has copied its table again, with the setting that the message names. */
const connector =
  (setting: string, ...values: unknown[]) =>
  (message: string) => {
    expect(message).to.include(setting);
    return { values };
  };

const each = (...all: unknown[]) => all.map((a) => ({ a }));
const sum = (field = 'a') => ({ values: { s: { $sum: field } } });
const every = (width: unknown, field = 'a') => ({ by: [{ field, every: width }] });
const day = [{ a: '2026-03-01T00:00:00.000Z' }];
const connect = () => ({ value: 'connect' as const });
const withSchema = (name: string, type: string, a: unknown, more = {}) =>
  wrapped([{ field: 'a', type, name, ...more }], J({ a }));
const decimal = withSchema('org.apache.kafka.connect.data.Decimal', 'bytes', 'B88=', { parameters: { scale: '2' } });
const date = withSchema('io.debezium.time.Date', 'int32', 20_514);
const jobs = () => ({
  value: 'protobuf/Job' as const,
  schemaFiles: folderWith({
    'a.proto': 'syntax = "proto3"; message Job { bytes a = 1; State state = 2; } enum State { WAITING = 0; DONE = 1; }',
  }),
});
const orders = [
  { id: 7, order: { status: 'Failed' }, price: 19.9, at: 1_772_359_200_000 },
  { id: 8, price: 1 },
];
const epochs = [1_772_359_200, 1_772_359_200e3, 1_772_359_200e6, 1_772_359_200e9];

const hintCases: readonly HintCase[] = [
  [
    'field_unknown',
    { values: [{ plane: { seats: 9 } }], where: { seats: 9 } },
    (message) => ({ where: { [taken(message, /mean "(.*)"/)]: 9 } }),
    1,
  ],
  [
    'conditions_joined',
    { values: [{ a: 'x', n: 2 }], where: { a: 'x n>1' } },
    (message) => ({ where: { a: 'x', [taken(message, /condition on "(.*)"/)]: { $gt: 1 } } }),
    1,
  ],
  ['kind_differs', { values: each('5'), where: { a: 5 } }, write('$eq'), 1],
  ['kind_differs', { values: each('error', 'info'), where: { a: "'error'" } }, write('$eq'), 1],
  ['kind_differs', { values: each('NA', '9', '10'), where: { a: { $gt: 5 } } }, giveType(), 2],
  ['kind_differs', { values: each(7), where: { a: '007' } }, write('$eq'), 1],
  [
    'kind_differs',
    { values: each(7), where: { a: '7' } },
    (message) => ({ where: { a: taken(message, /(quotes out)/) && 7 } }),
    1,
  ],
  [
    'kind_differs',
    { values: each(true), where: { a: 'true' } },
    (message) => ({ where: { a: !!taken(message, /(quotes out)/) } }),
    1,
  ],
  [
    'kind_differs',
    { values: each({ b: 1 }), where: { a: 1 } },
    (message) => ({ where: { 'a.b': taken(message, /(after a dot)/) && 1 } }),
    1,
  ],
  ...epochs.flatMap((number): HintCase[] => [
    ['kind_differs', { values: each(number), where: { a: { $gte: '2026-03-01', $lt: '2026-03-02' } } }, giveType(), 1],
    [
      'kind_differs',
      { values: each(number), where: { a: { $gte: { $now: '-50y' }, $lt: { $now: '+50y' } } } },
      giveType(),
      1,
    ],
  ]),
  ['kind_differs', { values: each(20_513, 20_514), where: { a: { $gte: '2026-03-02' } } }, write('$gte'), 1],
  [
    'kind_differs',
    { values: each(20_514), format: connect, where: { a: '2026-03-02' } },
    connector('schemas.enable=true', date),
    1,
  ],
  [
    'kind_differs',
    { values: each('B88='), format: connect, where: { a: 19.99 } },
    connector('schemas.enable=true', decimal),
    1,
  ],
  [
    'kind_differs',
    { values: each('AYag'), format: connect, where: { a: 1_000 } },
    connector('mode=double', { a: 1_000 }),
    1,
  ],
  [
    'kind_differs',
    { values: [hex('0a08fff067aa0ba902b7')], format: jobs, where: { a: 'FFF067AA0BA902B7' } },
    write('$eq'),
    1,
  ],
  [
    'time_invalid',
    { values: each('2026-03-02'), types: { a: 'time' }, where: { a: { $gt: '1/3/2026' } } },
    write('$gt'),
    1,
  ],
  [
    'time_as_text',
    { values: each('2026-03-01 11:00:00'), where: { a: { $gt: '2026-03-01T10:00:00' } } },
    giveType(),
    1,
  ],
  [
    'type_unfit',
    { values: each(1_772_359_201), types: { a: 'epoch_ms' }, where: { a: { $gt: '2026' } } },
    giveType(/look like (\w+)/),
    1,
  ],
  ['time_as_text', { values: each('01/Mar/2026:10:00:00 +0000'), where: { a: { $gt: '2026-02' } } }, giveType(), 1],
  ['time_as_text', { values: each('unknown', '10s', '2s'), where: { a: { $gt: '9s', $lt: '99s' } } }, giveType(), 1],
  ['time_as_text', { values: each('10s', '2s'), where: { a: { $gt: '9s' } } }, giveType(), 1],
  [
    'field_unfilled',
    {
      values: [wrapped([], '{}'), wrapped([{ field: 'a', type: 'boolean', default: false }], '{"a":false}')],
      format: connect,
      where: { a: false },
    },
    (message) => ({ format: () => ({ ...connect(), [taken(message, /set "(\w+): true"/)]: true }) }),
    2,
  ],
  ['not_a_number', { values: each('1', 2), group: sum() }, giveType(), [{ s: 3 }]],
  [
    'not_a_number',
    { values: [{ prices: [3] }], group: sum('prices') },
    (message) => ({ group: sum(taken(message, /such as "(.*)"/)) }),
    [{ s: 3 }],
  ],
  ['not_a_number', { values: each('12'), group: every(10) }, giveType(/calls the field a (\w+)/), [{ a: 10 }]],
  [
    'not_a_number',
    { values: each('2026-03-01T00:30:00Z'), types: { a: 'time' }, group: every(10) },
    (message) => ({ group: every(taken(message, /such as "(.*)"/)) }),
    day,
  ],
  ['not_a_time', { values: each(epochs[0]), group: every('1d') }, giveType(/such as (\w+)/), day],
  ['values_undecoded', { values: [{ a: 1 }, '{"a":NaN}'], rows: 'records', where: { a: 1 } }, useFilter, 1],
  ['name_repeated', { values: ['{"a":1,"a":2}'], where: { a: 2 } }, useFormat, 1],
  ['name_repeated', { values: ['{"a":{"b":1,"b":2}}'], rows: 'records', where: { 'a.b': 1 } }, useFormat, 0],
  ['field_unknown', { values: each('{"b":1}'), where: { 'a.b': 1 } }, useFormat, 1],
  [
    'key_shadowed',
    { values: [{}, { $record: { key: 'k0' } }], where: { '$record.key': 'k0' } },
    (message) => ({ where: { '$record.key': JSON.parse(`{"$eq":"k0",${taken(message, /Add (\S+)/)}}`) } }),
    1,
  ],
  ['records_without_key', { values: each(1, 2, 3), keys: [null, 'k', ''] }, flagsIn as Follow<Asking>, 3],
  ...[
    ['"status":"Failed"'],
    ['{"id": 7, "price": 19.9},'],
    ['"id": 7,'],
    ['status:Failed'],
    ['status=Failed'],
    ["'status': 'Failed'"],
    ['price>5'],
    // A shell and the console's search box split a pasted text into these words.
    ['status:', 'Failed'],
    ['status', ':"Failed"'],
    ['2026-03-01T11:00:00+01:00'],
    ['2026-03-01', '10:00:00'],
    ['2026-03-01'],
    ['19.90'],
  ].map((words): HintCase => {
    const where = { $and: words.map(($search) => ({ $search })) };
    return ['search_misses', { values: orders, types: { at: 'epoch_ms' }, where }, useFilter, 1];
  }),
  [
    'search_misses',
    { values: orders, where: { $search: '19.90', id: 7 } },
    (message) => ({ where: { $search: taken(message, /for "(.*)"/) } }),
    1,
  ],
  [
    'search_misses',
    { values: [hex('0a04ff010203'), hex('1001')], format: jobs, where: { $search: 'WAITING' } },
    useFilter,
    1,
  ],
  [
    'search_misses',
    { values: [hex('0a04ff010203'), hex('1001')], format: jobs, where: { $search: 'ff010203' } },
    useFilter,
    1,
  ],
];

interface Guessing extends Pick<Asking, 'values' | 'keys'>, Pick<GuessOptions, 'settings'> {
  readonly files?: Record<string, string>;
  /** The responses of a schema registry, if there is one. */
  readonly answers?: Record<string, object>;
  readonly isPolicyHidden?: boolean;
}

/** Returns the notes, and the keys and values of the preview from the oldest on. */
async function guessOf(guessing: Guessing) {
  const { settings = {}, files, answers, isPolicyHidden } = guessing;
  const server = answers && (await scriptedRegistry(answers));
  const registry = server && new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
  ends.push(
    () => registry?.stop(),
    () => server?.stop(),
  );
  const records = recordsOf(guessing).map((record, offset) => ({
    ...record,
    partition: 0,
    offset,
    timestampMs: 0,
    headers: undefined,
  }));
  const description = { topic: 'test', cleanupPolicy: isPolicyHidden ? undefined : 'compact' } as TopicDescription;
  const sample = async () => ({ description, records: records.toReversed(), problem: undefined });
  const kafka = { sample, hiddenOffsets: async () => 0 };
  const guess = await guessTopic({ kafka, topic: 'test', registry, schemaFiles: files && folderWith(files), settings });
  const entries = guess.preview.map((json) => JSON.parse(json)).reverse();
  return { notes: guess.notes, keys: entries.map(({ key }) => key), values: entries.map(({ value }) => value) };
}

type NoteCase = readonly [words: string, guessing: Guessing, follow: Follow<Guessing>, right: object];

const useFlag: Follow<Guessing> = (message) => ({ settings: flagsIn(message) });
const supply =
  (option: string, more: Partial<Guessing>): Follow<Guessing> =>
  (message) => {
    expect(message).to.include(option);
    return more;
  };
const avro = {
  type: 'record',
  name: 'Test',
  fields: [
    { name: 'name', type: 'string' },
    { name: 'n', type: 'int' },
  ],
};
const proto = (fields: string, name = 'Test') => `syntax = "proto3"; message ${name} { ${fields} }`;
const testProto = proto('string name = 1; int32 n = 2;');
const avroAna = hex('06416e610e');
const protoAna = hex('0a03416e611007');
const ana = { values: [{ name: 'Ana', n: 7 }] };
const schemaPath = (text: string, name = 'a.proto') => supply('--schema-path', { files: { [name]: text } });
const subject = (schema: unknown, more = {}) => ({
  'subjects/test-value/versions/latest': registered(schema, { id: 1, ...more }),
});
const event = (a: unknown) => ({ after: { order_date: a }, source: { connector: 'postgresql' }, op: 'c' });

const noteCases: readonly NoteCase[] = [
  ['fractions', { keys: [long(1_078_530_011n).subarray(4)], values: [1] }, useFlag, { keys: ['3.1415927'] }],
  ['enormous integers', { values: [long(1_078_530_011n).subarray(4)] }, useFlag, { values: [1_078_530_011] }],
  ['other bytes of this length', { values: [hex('07011001')] }, useFlag, { values: ['BwEQAQ=='] }],
  ['have 4 bytes', { values: [hex('08011001')] }, useFlag, { values: [134_287_361] }],
  ['JSON null', { values: [{ id: 1 }, 'null'] }, useFlag, { values: [{ id: 1 }] }],
  ['DescribeConfigs', { values: [1, 2], keys: ['a', 'a'], isPolicyHidden: true }, useFlag, { values: [2] }],
  ['without a key', { values: [1, 2], keys: ['a', null] }, useFlag, { keys: ['0:0', '0:1'] }],
  [
    'name a schema',
    { values: [Buffer.concat([hex('0000000001'), avroAna])] },
    supply('--schema-registry-url', { answers: { 'schemas/ids/1': registered(avro) } }),
    ana,
  ],
  ['Avro or Protobuf', { values: [avroAna] }, schemaPath(J(avro), 'a.avsc'), ana],
  ['shown by number', { values: [protoAna] }, schemaPath(testProto), ana],
  [
    'do not fit the latest schema',
    { values: [avroAna], answers: subject('"boolean"') },
    schemaPath(J(avro), 'a.avsc'),
    ana,
  ],
  [
    'perhaps by chance',
    { values: [protoAna], files: { 'a.proto': proto('string x = 1; int32 y = 2;', 'Other') } },
    schemaPath(testProto),
    ana,
  ],
  [
    'also fit',
    {
      values: [protoAna],
      files: { 'a.proto': proto('string x = 1; int32 y = 2;'), 'b.proto': testProto.replace('Test', 'User') },
    },
    useFlag,
    ana,
  ],
  [
    'hold a message',
    { values: [Buffer.concat([hex('0a07'), protoAna])], files: { 'a.proto': proto('bytes all = 1;') } },
    useFlag,
    { values: [{ 1: { 1: 'Ana', 2: 7 } }] },
  ],
  [
    'a.proto cannot be used: illegal',
    { values: [protoAna], files: { 'a.proto': testProto.slice(0, -1) } },
    schemaPath(testProto),
    ana,
  ],
  [
    'imports are missing or ambiguous: b.proto',
    { values: [protoAna], files: { 'a.proto': `${proto('string name = 1; B b = 3;')} import "b.proto";` } },
    schemaPath(testProto),
    ana,
  ],
  [
    'a.avsc cannot be used',
    { values: [avroAna], files: { 'a.avsc': J(avro).replace('"int"', '"Int"') } },
    schemaPath(J(avro), 'a.avsc'),
    ana,
  ],
  [
    'days since 1970',
    { values: [event(20_514)] },
    connector('schemas.enable=true', date),
    { values: [{ a: '2026-03-02' }] },
  ],
  [
    'decimals in base64',
    { values: [event('B88=')] },
    connector('schemas.enable=true', decimal),
    { values: [{ a: '19.99' }] },
  ],
];

describe('following a remedy', () => {
  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
  });

  for (const [code, asking, follow, right] of hintCases) {
    it(`ends ${code} for ${J(asking.where ?? asking.group ?? {})} on ${J(asking.values[0]).slice(0, 40)}`, async () => {
      const { hints } = await answerTo(asking);
      const { message } = hints.find((hint) => hint.code === code) ?? expect.fail(`the hints are ${J(hints)}`);
      const after = await answerTo({ ...asking, ...follow(message) });
      expect(after.result, message).to.deep.equal(right);
      if (code !== 'values_undecoded') {
        expect(
          after.hints.map((hint) => hint.code),
          message,
        ).not.to.include(code);
      }
    });
  }

  it('ends the hint keys_as_text of a scan', async () => {
    async function scanWith(key: string): Promise<{ entries: { key: string }[]; hints?: Hint[] }> {
      const log = new HeldLog('test');
      await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
      for (const text of ['90', '850', '999']) log.appendForeign(0, Buffer.from(text), Buffer.from('1'), 1);
      const options = { topic: 'test', key, value: 'json', registry: undefined } as TableFormatOptions;
      const node = await startReadyNode({ log, format: tableFormat(options) });
      ends.push(() => node.stop());
      return JSON.parse((await ask(node, 'GET', '/rpc/scan?from=860')).text);
    }
    const [hint] = (await scanWith('auto')).hints ?? [];
    expect(hint?.code).to.equal('keys_as_text');
    const { entries, hints } = await scanWith(taken(hint!.message, /KEY_FORMAT=TABLE:(\w+)/));
    expect([entries.map(({ key }) => key), hints]).to.deep.equal([['999'], undefined]);
  });

  it('is tried for each code of a hint', () => {
    // An include needs two tables, and only the database can supply a value that Debezium lacks.
    // The hint of scans has its own test.
    const others = ['include_unmatched', 'value_unavailable', 'keys_as_text'];
    expect([...new Set(hintCases.map(([code]) => code)), ...others]).to.have.members([...hintCodes]);
  });

  for (const [words, guessing, follow, right] of noteCases) {
    it(`ends the note "${words}"`, async () => {
      const { notes } = await guessOf(guessing);
      const note = notes.find((text) => text.includes(words)) ?? expect.fail(`the notes are ${J(notes)}`);
      expect(await guessOf({ ...guessing, ...follow(note) }), note).to.deep.include({ ...right, notes: [] });
    });
  }

  it("is not needed for values without framing that fit their subject's latest schema", async () => {
    for (const [value, answers] of [
      [avroAna, subject(avro)],
      [protoAna, subject(testProto, { schemaType: 'PROTOBUF' })],
    ] as const) {
      const { values, notes } = await guessOf({ values: [value, value, 'test'], answers });
      expect(values.slice(0, 2)).to.deep.equal([...ana.values, ...ana.values]);
      expect(notes.join()).to.include('the latest schema of the subject "test-value"');
    }
    const answers = { 'subjects/test-key/versions/latest': registered(avro, { id: 1 }) };
    expect((await guessOf({ keys: [avroAna], values: [1], answers })).keys).to.deep.equal([J(ana.values[0])]);
  });
});
