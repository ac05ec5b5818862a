import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { formatNamed } from '../../../src/embed/embed.ts';
import { patched } from '../../../src/formats/edit.ts';
import { valueReading } from '../../../src/formats/format.ts';
import { type FileFormatName, SchemaFiles, tableFormat } from '../../../src/formats/formats.ts';
import { chooseFormat } from '../../../src/formats/guess/choose.ts';
import { findKinds } from '../../../src/formats/guess/kinds.ts';
import { withoutTimeMarks } from '../../../src/formats/times/time.ts';
import { kindOf } from '../../../src/table/kind.ts';
import { patchOperation } from '../../../src/table/write/patch.ts';
import { fc } from '../../support/generators/fast-check.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { comparing } from '../../support/rigs/vectors.ts';
import { damagedSamples, sample, sampleSchemas } from '../../support/samples/encoded-samples.ts';

const [orderType, userType] = ['protobuf/shop.Order', 'avro/people.User'] as const;
const orderBytes = sample(orderType, 'order');
const userBytes = sample(userType, 'ana');
const order = {
  id: '9007199254740993',
  state: 'PAID',
  shipTo: 'Málaga 🌊',
  total: { currency: 'EUR', cents: '-1999' },
  placed: '2026-03-01T10:15:30.123Z',
  lines: [
    { sku: 'a', count: 2 },
    { sku: 'b', count: -1 },
  ],
  tags: { gift: 'yes' },
  weight: 1.5,
  seal: 'AP8=',
};
const user = { id: 7, name: 'Ana', home: { city: 'Málaga' }, joined: '2026-03-01T10:15:30.123Z', score: 2 };

const samples = new SchemaFiles(sampleSchemas);
const formatOf = (name: FileFormatName, schemaFiles = samples) =>
  tableFormat({ topic: 't', key: name, value: name, registry: undefined, schemaFiles });
const keptAs = (value: FileFormatName, schemaFiles: SchemaFiles) =>
  kindOf(tableFormat({ topic: 't', key: 'string', value, registry: undefined, schemaFiles, keep: {} }));
const shown = (name: FileFormatName, bytes: Buffer, files = samples, part: 'key' | 'value' = 'value') =>
  JSON.parse(`{${formatOf(name, files)[part].members(bytes.toString('latin1'))}}`);
const stored = (bytes: Buffer) => ({ latin1: bytes.toString('latin1'), contentType: undefined });
const record = (name: string, ...types: unknown[]) =>
  JSON.stringify({ type: 'record', name, fields: types.map((type, i) => ({ name: `f${i}`, type })) });

describe('schemas in files', () => {
  let top: string;
  beforeEach(() => {
    top = mkdtempSync(join(tmpdir(), 'schemas-'));
  });
  afterEach(() => rmSync(top, { recursive: true }));
  const folderWith = (files: Record<string, string | Buffer>): SchemaFiles => {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(join(top, name)), { recursive: true });
      writeFileSync(join(top, name), content);
    }
    return new SchemaFiles(top);
  };

  it("decodes an Any with any type of the folder, and keeps another payload's bytes through a patch", () => {
    const envelope =
      'syntax = "proto3"; import "google/protobuf/any.proto"; message E { string id = 1; google.protobuf.Any any = 2; }';
    const withOrder = (field: string) =>
      folderWith({ 'e.proto': envelope, 'o.proto': `syntax = "proto3"; message O { ${field} }` });
    const files = withOrder('int32 total = 1;');
    const format = formatOf('protobuf/E', files).value;
    const holding = (name: string, ...payload: number[]) =>
      Buffer.from([
        0x0a,
        1,
        0x65,
        0x12,
        7 + payload.length,
        0x0a,
        3,
        ...Buffer.from(`x/${name}`),
        0x12,
        payload.length,
        ...payload,
      ]);
    for (const [bytes, any] of [
      [holding('O', 8, 5), { '@type': 'x/O', total: 5 }],
      [holding('P', 8, 5), { '@type': 'x/P', '@bytes': 'CAU=' }],
    ] as const) {
      expect(shown('protobuf/E', bytes, files)).to.deep.equal({ value: { id: 'e', any } });
      expect(patched(format, stored(bytes), Buffer.from('{}'))).to.deep.equal(bytes);
    }
    const damaged = holding('O', 8);
    expect(shown('protobuf/E', damaged, files).value).to.deep.equal({
      id: 'e',
      any: { '@type': 'x/O', '@bytes': 'CA==' },
    });
    expect(() => patched(format, stored(damaged), Buffer.from('{}'))).to.throw('@bytes');
    expect(keptAs('protobuf/E', withOrder('int32 sum = 1;')).settings).not.to.deep.equal(
      keptAs('protobuf/E', files).settings,
    );
  });

  it('refuses a patch that would change the payload of an Any, wherever the Any is', () => {
    const files = folderWith({
      'e.proto': `syntax = "proto3"; import "google/protobuf/any.proto";
        message E { string id = 1; google.protobuf.Any any = 2; repeated E more = 3; }`,
      'o.proto': 'syntax = "proto3"; message O { int32 total = 1; double d = 3; int32 n = 4; }',
    });
    const field = (number: number, bytes: readonly number[]) => [8 * number + 2, bytes.length, ...bytes];
    const holding = (name: string, payload: readonly number[]) =>
      field(2, [...field(1, [...Buffer.from(name)]), ...field(2, payload)]);
    const patch = (bytes: readonly number[]) => () =>
      patched(formatOf('protobuf/E', files).value, stored(Buffer.from(bytes)), Buffer.from('{"id":"f"}'));
    const unknownField = holding('x/O', [8, 5, 18, 1, 69]);
    const negativeZero = holding('x/O', [25, 0, 0, 0, 0, 0, 0, 0, 128]);
    const nested = [field(3, unknownField), holding('x/E', unknownField)];
    for (const bytes of [unknownField, negativeZero, holding('', [8, 5]), ...nested]) {
      expect(patch(bytes), String(bytes)).to.throw('a patch would lose');
    }
    // A producer may write the fields in any order.
    expect([...patch(holding('x/O', [32, 1, 8, 5]))()]).to.deep.equal([10, 1, 102, ...holding('x/O', [8, 5, 32, 1])]);
  });

  for (const type of ['Any', 'Duration']) {
    it(`tells peers the fingerprint of earlier releases for a file with ${type}, but saves under another name`, () => {
      const text = `syntax = "proto3"; import "google/protobuf/${type.toLowerCase()}.proto"; message Job { google.protobuf.${type} a = 1; }`;
      const files = folderWith({ 'job.proto': text });
      const digest = createHash('sha256').update(JSON.stringify(['Job', [`${text}\n`]]));
      const reading = `protobuf/Job ${digest.digest('hex').slice(0, 16)}`;
      expect(valueReading(formatOf('protobuf/Job', files))).to.equal(reading);
      const { kept, settings } = keptAs('protobuf/Job', files);
      expect(kept).to.equal(`KEEP=rows (of ${reading}, rules 1)`);
      expect(settings).not.to.include(kept);
    });
  }

  const confluent = Buffer.of(0, 0, 0, 0, 7);
  for (const [name, framing, head, data, value] of [
    [userType, 'confluent', confluent, userBytes, user],
    [orderType, 'confluent', Buffer.of(...confluent, 2, 4), orderBytes, order],
    [orderType, 'delimited', Buffer.of(orderBytes.length), orderBytes, order],
  ] as const) {
    it(`${name} names the format for values with the framing ${framing}, which reads them and writes none wrongly`, () => {
      const bytes = Buffer.concat([head, data]);
      const remedy = /set the format (\S+)\.$/.exec(shown(name, bytes).decodeError)![1] as FileFormatName;
      expect(remedy).to.equal(`${name}+${framing}`);
      expect(shown(remedy, bytes)).to.deep.equal({ value });
      expect(shown(remedy, data).decodeError).to.include('it lacks');
      const { value: format, keyValues } = formatOf(remedy);
      expect(comparing(format, ['id'])(bytes)).to.equal(true);
      expect(keyValues!.members(bytes.toString('latin1'))).not.to.include('base64');
      const put = () => format.bytesOf(Buffer.from(JSON.stringify(value)), 'json');
      if (framing === 'confluent') expect(put).to.throw('only reads values');
      else expect([put(), patched(format, stored(bytes), Buffer.from('{}'))]).to.deep.equal([bytes, bytes]);
    });
  }

  for (const [name, bytes, value] of [
    [orderType, orderBytes, order],
    [userType, userBytes, user],
  ] as const) {
    it(`${name} reads and writes what its makers' library wrote`, () => {
      expect(shown(name, bytes)).to.deep.equal({ value });
      const likeness = { stored: stored(bytes), others: [] };
      expect(formatOf(name).value.bytesOf(Buffer.from(JSON.stringify(value)), 'json', likeness)).to.deep.equal(bytes);
      expect(patched(formatOf(name).value, stored(bytes), Buffer.from('{}'))).to.deep.equal(bytes);
      expect(() => formatOf(name).value.bytesOf(Buffer.from('{"nonsense":1}'), 'json')).to.throw(
        /does not fit.*nonsense/,
      );
    });

    it(`${name} shows damaged or oversized input as JSON or as bytes, and finds each key by the text that it shows`, () => {
      const property = fc.property(damagedSamples(name), (input) => {
        const { value: format, keyValues } = formatOf(name);
        const { decodeError } = shown(name, input);
        const queried = format.documents!.comparable(input.toString('latin1'), undefined);
        expect(queried === undefined).to.equal(decodeError !== undefined);
        if (queried !== undefined) JSON.parse(withoutTimeMarks(queried));
        const { key, keyEncoding } = shown(name, input, samples, 'key');
        if (keyEncoding !== undefined) return void expect(Buffer.from(key, 'base64')).to.deep.equal(input);
        const value = keyValues!.valueOf(input);
        expect(keyValues!.meanings(Buffer.from(key)).exact).to.include(value);
      });
      fc.assert(property, { numRuns: 300 });
      expect(shown(name, Buffer.concat([bytes, Buffer.alloc(2 ** 20)])).decodeError).to.include('larger than 1 MiB');
    });
  }

  it('reads a descriptor set of protoc, a single file with its imports, and files from Windows', () => {
    const fromWindows = (name: string) =>
      `\ufeff${readFileSync(join(sampleSchemas, name), 'utf8').replaceAll('\n', '\r\n')}`;
    const names = ['shop/order.proto', 'common/money.proto', 'avro/user.avsc', 'avro/address.avsc'];
    folderWith({
      'set.bin': sample('descriptor set', 'shop'),
      ...Object.fromEntries(names.map((name) => [`win/${name}`, fromWindows(name)])),
    });
    for (const path of [join(top, 'set.bin'), join(sampleSchemas, 'shop/order.proto'), top]) {
      expect(shown(orderType, orderBytes, new SchemaFiles(path))).to.deep.equal({ value: order });
    }
    expect(new SchemaFiles(join(top, 'set.bin')).names).to.deep.equal(
      samples.names.filter((name) => name.startsWith('protobuf')),
    );
    for (const name of [orderType, userType]) {
      expect(new SchemaFiles(top).typeOf(name).fingerprint).to.equal(samples.typeOf(name).fingerprint);
    }
  });

  it('writes a key from its only field', () => {
    for (const [name, text] of [
      ['protobuf/shop.OrderKey', '42'],
      ['avro/people.Address', 'Málaga'],
    ] as const) {
      expect(formatOf(name).key.bytesOf(Buffer.from(text), 'text')).to.deep.equal(sample(name, 'key'));
    }
  });

  it('does not take other messages for empty ones, nor lose unknown fields in a patch or a key', () => {
    expect(shown('protobuf/common.Money', Buffer.from('1801', 'hex')).decodeError).to.include(
      'not those of common.Money',
    );
    expect(shown('protobuf/common.Money', Buffer.alloc(0))).to.deep.equal({ value: {} });
    const newer = Buffer.concat([orderBytes, Buffer.from('7801', 'hex')]);
    expect(shown(orderType, newer)).to.deep.equal({ value: order });
    expect(() => patched(formatOf(orderType).value, stored(newer), Buffer.from('{}'))).to.throw('a patch would lose');
    expect(shown(orderType, newer, samples, 'key').keyEncoding).to.equal('base64');
    expect(formatOf(orderType).keyValues!.valueOf(newer)).to.equal(undefined);
  });

  it('names the file too where several files have different types of one name', () => {
    const files = folderWith({
      'v1/a.avsc': record('A', 'B'),
      'v1/b.avsc': record('B', 'int'),
      'v2/a.avsc': record('A', 'B'),
      'v2/b.avsc': record('B', 'boolean'),
      'c.avsc': record('C', 'int'),
      'copy/c.avsc': record('C', 'int'),
      'key.avsc': '"string"',
      'many.avsc': `[${record('D', 'int')},${record('E', 'D')}]`,
    });
    const names = ['C', 'D', 'E', 'key.avsc', 'many.avsc', 'v1/a.avsc#A', 'v1/b.avsc#B', 'v2/a.avsc#A', 'v2/b.avsc#B'];
    expect(files.names).to.deep.equal(names.map((name) => `avro/${name}`));
    expect(() => files.typeOf('avro/A')).to.throw('choose one of avro/v1/a.avsc#A, avro/v2/a.avsc#A');
    expect(shown('avro/v1/a.avsc#A', Buffer.of(1), files).value).to.deep.equal({ f0: { f0: -1 } });
    expect(shown('avro/v2/a.avsc#A', Buffer.of(1), files).value).to.deep.equal({ f0: { f0: true } });
    expect(shown('avro/E', Buffer.of(2), files).value).to.deep.equal({ f0: { f0: 1 } });
  });

  it('says which type, import or file is wrong, and uses the other files', () => {
    const proto = (body: string) => `syntax = "proto3"; import "validate/validate.proto"; ${body}`;
    const files = folderWith({
      'bad.avsc': '{',
      'bad.proto': 'message {',
      'data.pb': 'no descriptor',
      'a.proto': proto('message Good { int32 n = 1 [(validate.rules).int32.gt = 0]; }'),
      'b.proto': proto('message Lacking { validate.Rules n = 1; }'),
    });
    symlinkSync(top, join(top, 'circle'), 'junction');
    expect(new SchemaFiles(top).names).to.deep.equal(['protobuf/Good', 'protobuf/Lacking']);
    expect(files.check().map((problem) => problem.split(' ')[2])).to.deep.equal(['bad.avsc', 'bad.proto', 'data.pb']);
    expect(shown('protobuf/Good', Buffer.of(8, 1), files).value).to.deep.equal({ n: 1 });
    expect(() => files.typeOf('protobuf/Lacking')).to.throw(
      /b\.proto.*imports are missing or ambiguous: validate\/validate\.proto/,
    );
    expect(() => files.typeOf('protobuf/Bad')).to.throw(/no type for the format protobuf\/Bad.*bad\.proto/);
    expect(() => samples.typeOf('protobuf/Order')).to.throw('it has protobuf/shop.Order,');
    expect(() => new SchemaFiles(join(top, 'none'))).to.throw('cannot be read');
    expect(() => tableFormat({ topic: 't', key: 'auto', value: userType, registry: undefined })).to.throw(
      '--schema-path',
    );
  });

  it('finds the type of a field in the scopes around it, and not in those within', () => {
    const files = folderWith({
      'a.proto': `syntax = "proto3"; package a; enum Status { NONE = 0; PAID = 1; } message Item { string sku = 1; }
        message Order {
          message Line { enum Status { OPEN = 0; PACKED = 1; } message Item { int32 n = 2; } Status status = 1; }
          Status status = 1; Item item = 2; Line line = 3;
        }`,
    });
    expect(shown('protobuf/a.Order', Buffer.from('080112030a01611a020801', 'hex'), files)).to.deep.equal({
      value: { status: 'PAID', item: { sku: 'a' }, line: { status: 'PACKED' } },
    });
  });

  it('shows extensions, and keeps keys apart that differ only in them', () => {
    const files = folderWith({
      'k.proto':
        'syntax = "proto2"; package a; message K { optional int32 id = 1; extensions 9 to 15; } extend K { optional int32 n = 9; }',
      // protoc wrote this set from k.proto.
      'k.desc': Buffer.from(
        'CjsKB2sucHJvdG8SAWEiGQoBSxIOCgJpZBgBIAEoBVICaWQqBAgJEBA6EgoBbhIELmEuSxgJIAEoBVIBbg==',
        'base64',
      ),
    });
    const keys = [Buffer.of(8, 1), Buffer.of(8, 1, 72, 5), Buffer.of(8, 1, 72, 6)];
    for (const name of ['protobuf/k.proto#a.K', 'protobuf/k.desc#a.K'] as const) {
      expect(shown(name, keys[1]!, files).value).to.deep.equal({ id: 1, '[a.n]': 5 });
      const { keyValues } = formatOf(name, files);
      const values = keys.map((key) => keyValues!.valueOf(key));
      expect(new Set(values).size).to.equal(3);
      expect(keys.map((key) => keyValues!.meanings(Buffer.from(keyValues!.textOf(key))).exact[0])).to.deep.equal(
        values,
      );
    }
  });

  it('names an import that is broken, and does not choose among different files for one', () => {
    const files = folderWith({
      'a.proto': 'syntax = "proto3"; import "money.proto"; message A { Money m = 1; }',
      'v1/money.proto': 'syntax = "proto3"; message Money { int32 euros = 1; }',
      'v2/money.proto': 'syntax = "proto3"; message Money { int32 cents = 1; }',
      'b.proto': 'syntax = "proto3"; import "bad.proto"; message B {}',
      'bad.proto': 'message {',
    });
    expect(() => files.typeOf('protobuf/A')).to.throw('ambiguous: money.proto');
    expect(() => files.typeOf('protobuf/B')).to.throw('the import bad.proto cannot be parsed');
  });

  it('refuses a patch from a node that has other schema files', () => {
    const format = valueReading(formatOf('avro/A', folderWith({ 'a.avsc': record('A', 'int') })));
    const { run } = patchOperation(formatOf('avro/A', folderWith({ 'a.avsc': record('A', 'boolean') })));
    const patch = { key: Buffer.from('k'), patch: Buffer.from('{}'), format, expiresAtMs: undefined };
    expect(() => run(undefined as never, patch as never)).to.throw('other schema files');
  });

  it('keeps indexes and rows apart that were made before an import changed', () => {
    cpSync(sampleSchemas, top, { recursive: true });
    const changed = folderWith({
      'common/money.proto': 'syntax = "proto3"; package common; message Money { string unit = 1; }',
    });
    expect(valueReading(formatOf(orderType, changed))).not.to.equal(valueReading(formatOf(orderType)));
    const keptWith = (schemaFiles: SchemaFiles) =>
      tableFormat({ topic: 't', key: 'auto', value: orderType, registry: undefined, schemaFiles, keep: {} }).keep!
        .settings;
    expect(keptWith(changed)).not.to.equal(keptWith(samples));
  });

  it('is in the library', async () => {
    const format = formatNamed(orderType, { schemaPath: sampleSchemas })({
      topic: 't',
      part: 'value',
      logger: silentLogger,
    });
    expect(format.decode(orderBytes)).to.deep.equal(order);
    expect(await format.encode(order)).to.deep.equal(orderBytes);
    expect(() => formatNamed(orderType)).to.throw(TypeError, 'schemaPath');
  });

  describe('in a guess', () => {
    const guess = async (values: Buffer[], schemaFiles?: SchemaFiles, topic = 't') =>
      chooseFormat(
        'value',
        await findKinds({ topic, part: 'value', registry: undefined, schemaFiles }, values.map(stored)),
      );
    const many = (make: (n: number) => Buffer) => Array.from({ length: 30 }, (_, i) => make(i + 1));

    it('finds the type, also beside a stray value', async () => {
      expect(
        await guess(
          many(() => orderBytes),
          samples,
          'orders',
        ),
      ).to.deep.include({ format: orderType, notes: [] });
      expect(await guess([...many(() => userBytes), Buffer.from('test')], samples)).to.include({ format: userType });
    });

    it('doubts the only type that fits if it is not named like the topic', async () => {
      const files = folderWith({
        'a.proto': 'syntax = "proto3"; message Place { string island = 1; int32 year = 2; }',
      });
      const weights = many((n) => Buffer.from([0x0a, 6, ...Buffer.from('Adelie'), 0x10, n]));
      const choice = await guess(weights, files, 'weights');
      expect(choice.format).to.equal('protobuf/Place');
      expect(choice.notes.join()).to.include('fit protobuf/Place, perhaps by chance').and.include('--schema-path');
      expect((await guess(weights, files, 'places')).notes).to.deep.equal([]);
    });

    it('prefers the name of the topic, and names the other types that fit', async () => {
      const texts = many((n) => Buffer.from(`\n\x20${String(n).padStart(32, 'x')}`));
      for (const [topic, format, other] of [
        ['money', 'common.Money', 'shop.Order.Line'],
        ['order-lines', 'shop.Order.Line', 'common.Money'],
      ]) {
        const choice = await guess(texts, samples, topic);
        expect(choice.format).to.equal(`protobuf/${format}`);
        expect(choice.notes.join()).to.include(`also fit protobuf/${other}`);
      }
    });

    describe('of nested messages', () => {
      const hiding = `syntax = "proto2"; message Trip { optional string id = 1; optional string note = 2; }
        message TripStack { repeated int32 all = 1; } message TripLink { optional bytes id = 1; } message TripStop { optional Leg last = 1; }
        message Leg { optional string town = 1; optional float north = 2; }`;
      const feed = (leg: string) =>
        `syntax = "proto3"; package a; message Feed { repeated Leg legs = 1; } message Leg { ${leg} }`;
      const legs = many((n) =>
        Buffer.concat(
          [1, 2, 3].map((i) => Buffer.from(`\n\x0b\n\x04Vigo\x15${String.fromCharCode(n, i)}\xa8\x42`, 'latin1')),
        ),
      );

      it('prefers the type that decodes them to those that are named like the topic', async () => {
        const files = folderWith({ 'a.proto': hiding, 'b.proto': feed('string town = 1; float north = 2;') });
        const { format, notes } = await guess(legs, files, 'trips');
        expect(format).to.equal('protobuf/a.Feed');
        expect(notes.join()).not.to.include('Trip');
      });

      it('prefers it also if it lacks a field, and says so', async () => {
        const files = folderWith({ 'a.proto': hiding, 'b.proto': feed('string town = 1; float north = 2;') });
        const extended = legs.map((bytes) => Buffer.concat([bytes, Buffer.from('\n\x08\n\x04Vigo\x18\x01', 'latin1')]));
        const { format, notes } = await guess(extended, files, 'trips');
        expect(format).to.equal('protobuf/a.Feed');
        expect(notes.join()).to.include('fields that protobuf/a.Feed lacks');
      });

      it('keeps a type whose bytes hold a message that no other type decodes', async () => {
        const files = folderWith({
          'a.proto':
            'syntax = "proto3"; message Trip { repeated bytes legs = 1; } message Ints { repeated int32 all = 1; }',
        });
        const { format, notes } = await guess(legs, files, 'trips');
        expect(format).to.equal('protobuf/Trip');
        expect(notes.join()).to.include('seems to hold a message');
      });
    });

    it('shows Protobuf by field numbers if no type fits, and says which setting is missing', async () => {
      const others = folderWith({ 'a.avsc': record('A', 'boolean') });
      for (const [bytes, format] of [
        [orderBytes, 'protobuf'],
        [userBytes, 'bytes'],
      ] as const) {
        for (const [files, advice] of [
          [undefined, 'name the folder'],
          [others, 'no type there fits'],
        ] as const) {
          const choice = await guess(
            many(() => bytes),
            files,
          );
          expect(choice.format).to.equal(format);
          expect(choice.notes.join()).to.include(advice).and.include('--schema-path');
        }
      }
    });

    it('leaves ordinary numbers alone, although their zeros fit a schema', async () => {
      const files = folderWith({ 'a.avsc': record('A', 'int', 'int', 'int', 'int') });
      expect(
        await guess(
          many((n) => Buffer.of(0, 0, 0, n)),
          files,
        ),
      ).to.include({ format: 'int' });
      expect(await guess(many((n) => Buffer.of(8, n, 16, 1)))).to.include({ format: 'protobuf' });
    });
  });
});
