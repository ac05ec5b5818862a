import { expect } from 'chai';
import { FieldType, type TypeName } from '../../../../src/formats/documents/types/field-type.ts';
import { textAt } from '../../../../src/formats/documents/value-text.ts';
import { documentOf } from '../../../../src/formats/json/bytes.ts';
import { protobufCodec } from '../../../../src/formats/protobuf/codec.ts';
import { readableText, timeForms } from '../../../../src/formats/times/time.ts';
import { Filter } from '../../../../src/query/filter.ts';
import { jsonOfValue } from '../../../../src/query/groups/value-texts.ts';

function read(type: TypeName, json: string): string | undefined {
  const converted = new FieldType(type).convert(documentOf(json), 0);
  const text = converted?.bytes.toString('latin1', 1, converted.end - 1);
  return text && readableText(text.slice(1), timeForms[text.charCodeAt(0) - 1]!);
}

describe('the spellings that a type reads', () => {
  it('are those of usual programs for a time', () => {
    for (const text of [
      '01/Mar/2026:11:00:00 +0100',
      '2026-03-01T10:00Z[Europe/London]',
      '2026-03-01T11:00:00+01:00[Europe/Madrid]',
      '2026-03-01 11:00:00 +0100 CET m=+0.000012',
      '2026/3/1 10:00:00 UTC',
      '20260301T100000Z',
      'Mar 1, 2026 12:00:00 PM +0200',
      'Sun, 01 Mar 2026 10:00:00 GMT',
      'Sun Mar 01 2026 05:00:00 GMT-0500 (Eastern Standard Time)',
      'Sun Mar  1 10:00:00 UTC 2026',
      'Sun Mar 01 10:00:00 +0000 2026',
      '2026-03-01T10:00:00.0000000009Z',
    ]) {
      expect(read('time', JSON.stringify(text)), text).to.equal('2026-03-01T10:00:00.000Z');
    }
    expect(read('time', '"2026\\/03\\/01"')).to.equal('2026-03-01');
    expect(read('time', '"0044-03-15 10:00:00+00:00 BC"')).to.equal('-000043-03-15T10:00:00.000Z');
    expect(read('epoch_ms', '1772359200000.1234567')).to.equal('2026-03-01T10:00:00.000123456Z');
  });

  it('are none whose meaning depends on the country', () => {
    for (const text of [
      '03/01/2026',
      'Sun Mar 01 10:00:00 CST 2026',
      '2026-03-01 10:00:00 CST',
      '30/Feb/2026',
      'Mar 1',
    ]) {
      expect(read('time', JSON.stringify(text)), text).to.equal(undefined);
    }
  });

  it('are those of Go, Java, .NET, Python and Protobuf for a duration', () => {
    for (const [text, seconds] of [
      ['1h2m3.5s', '3723.500s'],
      ['250µs', '0.000250s'],
      ['-1.5s', '-1.500s'],
      ['PT-0.5S', '-0.500s'],
      ['P0Y0M1DT1M', '86460s'],
      ['1.00:00:01.5', '86401.500s'],
      ['-1 day, 23:00:00', '-3600s'],
      ['P1M', undefined],
      ['5', undefined],
      ['P', undefined],
      ['999999999999999h', undefined],
    ]) {
      expect(read('duration', JSON.stringify(text)), text).to.equal(seconds);
    }
  });

  it('leave the durations inside an array or object as they are written', () => {
    const schema =
      'syntax = "proto3"; import "google/protobuf/duration.proto"; message M { repeated google.protobuf.Duration ds = 1; }';
    const codec = protobufCodec(schema, []);
    const row = documentOf(codec.queried!(codec.write('{"ds":["9s","-1.500s"]}')), true);
    const finds = (ds: unknown) => Filter.parse(JSON.stringify({ ds })).matches(row);
    expect([['9s', '-1.500s'], { $in: [['9s', '-1.500s'], 1] }, { $gt: '10s' }, ['9s']].map(finds)).to.deep.equal([
      true,
      true,
      false,
      false,
    ]);
    expect(jsonOfValue(`${textAt(row, 0)}\0`)).to.equal('{"ds":["9s","-1.500s"]}');
  });

  it('are still found by their own text', () => {
    const types = new Map([
      ['at', new FieldType('time')],
      ['took', new FieldType('duration')],
    ]);
    const row = { ...documentOf('{"at":"01/Mar/2026:11:00:00 +0100","took":"00:01:30"}'), types };
    for (const filter of [
      { at: '01/Mar/2026:11:00:00 +0100' },
      { took: '00:01:30' },
      { took: { $gt: '9s', $lt: '2m' } },
    ]) {
      expect(Filter.parse(JSON.stringify(filter)).typed(types).matches(row), JSON.stringify(filter)).to.equal(true);
    }
  });
});
