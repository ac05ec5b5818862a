import { expect } from 'chai';
import { avroCodec } from '../../../src/formats/avro/codec.ts';
import { type Codec, MismatchError } from '../../../src/formats/codec.ts';
import { protobufCodec } from '../../../src/formats/protobuf/codec.ts';
import { fc } from '../../support/generators/fast-check.ts';

const avro = (type: unknown): Codec => avroCodec(JSON.stringify(type), []);
const again = (codec: Codec, json: string): string => codec.read(codec.write(json));

describe('numbers in Avro', () => {
  for (const [type, json, reason] of [
    ['double', '9007199254740993', 'would be rounded to 9007199254740992'],
    ['double', '0.1234567890123456789', 'would be rounded'],
    ['double', '1e400', 'is too large'],
    ['double', '1e-400', 'would be rounded to 0'],
    ['float', '16777217', 'would be rounded to 16777216'],
    ['float', '3.141592653589793', 'would be rounded to 3.1415927'],
    ['float', '1e39', 'is too large'],
    ['int', '1.0000000000000000001', 'would be rounded to 1'],
    ['long', '9007199254740990.5', 'would be rounded'],
    ['string', '"\\ud800"', 'half of a surrogate pair'],
  ] as const) {
    it(`refuses ${json} as ${type}`, () => {
      expect(() => avro(type).write(json)).to.throw(MismatchError, reason);
    });
  }

  for (const [type, json, shown] of [
    ['float', '0.1', '0.1'],
    ['float', '0.10000000149011612', '0.1'],
    ['double', '0.10000000000000001', '0.1'],
    ['double', '1.50E+2', '150'],
    ['double', '100000000000000000000000', '1e+23'],
    [['float', 'double'], '3.141592653589793', '3.141592653589793'],
    [['double', 'long'], '9007199254740993', '"9007199254740993"'],
  ] as const) {
    it(`takes ${json} as ${type}`, () => {
      expect(again(avro(type), json)).to.equal(shown);
    });
  }

  it('takes every float and double as it shows them', () => {
    for (const [type, numbers, write] of [
      ['float', fc.float({ noNaN: true }), 'writeFloatLE'],
      ['double', fc.double({ noNaN: true }), 'writeDoubleLE'],
    ] as const) {
      const codec = avro(type);
      const isKept = (number: number): void => {
        const bytes = Buffer.alloc(type === 'float' ? 4 : 8);
        bytes[write](number);
        const shown = codec.read(bytes);
        expect(again(codec, shown)).to.equal(shown);
      };
      fc.assert(fc.property(numbers, isKept), { numRuns: 2_000 });
    }
  });

  it('writes the defaults of a schema', () => {
    const fields =
      '{"name":"l","type":"long","default":9223372036854775807},{"name":"f","type":"float","default":3.141592653589793}';
    const codec = avroCodec(`{"type":"record","name":"R","fields":[${fields}]}`, []);
    expect(again(codec, '{}')).to.equal('{"l":"9223372036854775807","f":3.1415927}');
  });
});

describe('numbers in Protobuf', () => {
  const codec = protobufCodec(
    `syntax = "proto3";
    import "google/protobuf/any.proto";
    import "google/protobuf/wrappers.proto";
    message M {
      int64 id = 1; double d = 2; repeated float some_floats = 3; map<string, M> inner = 4;
      google.protobuf.FloatValue wrapped = 5; google.protobuf.Any any = 6; string text = 7;
    }`,
    [],
  );

  for (const json of [
    '{"id":9.007199254740993e15}',
    '{"id":"9007199254740993.0"}',
    '{"id":1.152921504606847e18}',
    '{"d":9007199254740993}',
    '{"d":"1e-400"}',
    '{"some_floats":[1,16777217]}',
    '{"inner":{"a":{"someFloats":[16777217]}}}',
    '{"wrapped":16777217}',
    '{"any":{"@type":"x/M","d":9007199254740993}}',
  ]) {
    it(`refuses ${json}`, () => {
      expect(() => codec.write(json)).to.throw(MismatchError, 'would be rounded');
    });
  }

  it('takes what it can keep', () => {
    const rest = '"d":"NaN","someFloats":[0.1],"wrapped":0.5,"text":"1e400"}';
    expect(again(codec, `{"id":1e18,${rest}`)).to.equal(`{"id":"1000000000000000000",${rest}`);
  });
});
