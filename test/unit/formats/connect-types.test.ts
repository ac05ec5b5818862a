import { expect } from 'chai';
import { avroCodec } from '../../../src/formats/avro/codec.ts';
import { MismatchError } from '../../../src/formats/codec.ts';
import { connectType } from '../../../src/formats/connect/types.ts';
import { jsonSchemaCodec } from '../../../src/formats/json-schema.ts';
import { protobufCodec } from '../../../src/formats/protobuf/codec.ts';

const proto = (text: string) => protobufCodec(`syntax = "proto3"; ${text}`, []);
const decimalName = 'org.apache.kafka.connect.data.Decimal';

describe("Connect's logical types", () => {
  describe('in Protobuf', () => {
    const plain = proto(`import "confluent/type/decimal.proto"; import "google/type/date.proto";
      message Sale { confluent.type.Decimal price = 1; repeated google.type.Date days = 2; google.type.TimeOfDay at = 3; }`);
    const codec = plain.forConnect!();

    it('are text, and are written from it', () => {
      const bytes = plain.write(
        '{"price":{"value":"B88=","precision":4,"scale":2},"days":[{"year":2026,"month":2,"day":3}],"at":{"hours":9,"nanos":5000000}}',
      );
      const shown = '{"price":"19.99","days":["2026-02-03"],"at":"09:00:00.005"}';
      expect(codec.read(bytes)).to.equal(shown);
      expect(codec.write(shown)).to.deep.equal(bytes);
      expect(codec.comparable!(bytes)).to.equal('{"price":19.99,"days":["2026-02-03"],"at":"09:00:00.005000000"}');
    });

    it('keep all digits of a decimal', () => {
      const digits = '-12345678901234567890.1234567890';
      expect(codec.read(codec.write(`{"price":${digits}}`))).to.equal(`{"price":"${digits}"}`);
    });

    it('stay objects where no text says the same', () => {
      const json = '{"days":[{"month":2,"day":3}],"at":{"hours":24}}';
      expect(codec.read(codec.write(json))).to.equal(json);
    });

    it('refuse other text', () => {
      for (const json of ['{"price":"1,5"}', '{"days":["2026-02-30"]}', '{"at":"25:00:00"}', '{"price":"1']) {
        expect(() => codec.write(json), json).to.throw(MismatchError, /is not/);
      }
    });
  });

  describe('in a JSON Schema', () => {
    const day = { type: 'integer', title: 'io.debezium.time.Date', 'connect.type': 'int32' };
    const price = { type: 'number', title: decimalName, 'connect.parameters': { scale: '2' } };
    const schema = { type: 'object', properties: { price, day: { oneOf: [{ type: 'null' }, day] } } };
    const codec = jsonSchemaCodec(JSON.stringify(schema), []).forConnect!();

    for (const stored of ['{"price":"B88=","day":1,"n":1.0}', '{"price":19.99,"day":1,"n":1.0}']) {
      it(`are text, and are written back as in ${stored}`, () => {
        const bytes = Buffer.from(stored);
        const shown = '{"price":"19.99","day":"1970-01-02","n":1.0}';
        expect(codec.read(bytes)).to.equal(shown);
        expect(String(codec.write(shown, { like: { codec, bytes } }))).to.equal(stored);
      });
    }
  });

  it('show a decimal with an exponent in plain digits, and write it as Java does', () => {
    for (const [scale, stored, shown] of [
      [-2, '4.2E+3', '"4200"'],
      [8, '0E-8', '"0.00000000"'],
    ] as const) {
      const type = connectType({ type: 'bytes', name: decimalName, parameters: { scale } });
      expect([type.show(stored, 'shown'), type.store(shown, '', { isNumeric: true })]).to.deep.equal([shown, stored]);
    }
  });
});

describe('what the laws of formats have found', () => {
  it('keeps the sign of a zero, the largest float, and a large number in a Struct', () => {
    const codec = proto(
      `import "google/protobuf/struct.proto"; message M { double a = 1; float b = 2; google.protobuf.Value c = 3; }`,
    );
    const json = '{"a":-0,"b":3.4028235e+38,"c":[100000000000000000000,-0]}';
    expect(codec.read(codec.write(json))).to.equal(json);
    const avro = avroCodec('"float"', []);
    expect(avro.read(avro.write('-0'))).to.equal('-0');
  });

  it('writes no field that JavaScript has in every object', () => {
    const codec = proto(
      'message M { repeated int32 constructor = 1; repeated M inner = 2; repeated int32 value_of = 3; }',
    );
    expect(codec.read(codec.write('{"inner":[{}]}'))).to.equal('{"inner":[{}]}');
  });

  it('finds a key by its text, though that fits an earlier type of a union', () => {
    const codec = avroCodec('["string","long"]', []);
    const bytes = codec.write('{"long":"9007199254740993"}');
    expect(codec.comparable!(codec.write(codec.read(bytes)))).to.equal(codec.comparable!(bytes));
  });

  it('takes a key for the same after a field was declared before its own', () => {
    const first = proto('message K { int32 id = 1; }');
    const later = proto('message K { string area = 2; int32 id = 1; }');
    const bytes = first.write('{"id":1}');
    expect(later.comparable!(bytes)).to.equal(first.comparable!(bytes));
  });
});
