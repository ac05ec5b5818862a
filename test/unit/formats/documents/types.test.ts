import { expect } from 'chai';
import { FieldType, type TypeName } from '../../../../src/formats/documents/types/field-type.ts';
import { TypeGuess } from '../../../../src/formats/guess/field-types.ts';
import { documentOf } from '../../../../src/formats/json/bytes.ts';
import { comparableTimeJson, timeTextJson } from '../../../../src/formats/times/time.ts';
import { fc } from '../../../support/generators/fast-check.ts';

const J = JSON.stringify;

function converted(type: TypeName, json: string): string | undefined {
  const value = new FieldType(type).convert(documentOf(`[${json},1]`), 1);
  return value?.bytes.toString('latin1', 0, value.end);
}

describe('the type of a field', () => {
  it('reads a time as that of a schema is read, also if it is damaged', () => {
    const zones = fc.constantFrom('', 'Z', '+01:00', '-2359', '+05', ' UTC', '+24:00', '+1');
    const dates = fc.date({ min: new Date('0000-01-01'), max: new Date('9999-12-31'), noInvalidDate: true });
    const lengths = fc.constantFrom(10, 16, 19, 20, 23, 29, 30);
    const damages = fc.tuple(fc.nat(60), fc.constantFrom(...'0239 :-x'));
    const property = fc.property(dates, lengths, zones, damages, (date, length, zone, [at, character]) => {
      const text = `${date.toISOString().slice(0, -1)}4567891`.slice(0, length) + zone;
      const json = J(at < text.length ? text.slice(0, at) + character + text.slice(at + 1) : text);
      // Unlike a schema, the type cuts what is finer than a nanosecond.
      const [cut, whole] = [json.replace(/(\.\d{9})\d+/, '$1'), json].map((each) => timeTextJson(each, 'queried'));
      expect(converted('time', json) ?? json).to.be.oneOf(json.includes('.') ? [cut, whole] : [whole]);
    });
    fc.assert(property, { numRuns: 3_000 });
    const leapDays = ['1900', '2000', '2024', '2026'].map((year) => converted('time', `"${year}-02-29"`) !== undefined);
    expect(leapDays).to.deep.equal([false, true, true, false]);
    expect(converted('time', '"2026-03-01T11:00:00\\u002B01:00"')).to.equal(converted('epoch_s', '1772359200'));
  });

  it("makes a mere text of a schema's time that does not fit a fixed type, so that ranges leave it out", () => {
    for (const [type, text] of [
      ['date', '2026-03-01T10:00:00.000Z'],
      ['timestamp', '10:00:00.000'],
      ['timestamptz', '+010000-01-01T00:00:00.000Z'],
    ] as const) {
      expect(converted(type, timeTextJson(J(text), 'queried'))).to.equal(J(text));
    }
    expect(converted('date', timeTextJson('"2026-03-01T00:00Z"', 'queried'))).to.equal('"\x012026-03-01"');
  });

  it('leaves damaged JSON alone that begins like a decoded time', () => {
    for (const json of ['"\x01abc"', '"\x03:x"', '"\x062026-x"', '"\x02"']) {
      expect(converted('date', json)).to.equal(undefined);
    }
  });

  it('keeps each digit of an epoch number', () => {
    const units = fc.constantFrom<[TypeName, number]>(
      ['epoch_s', 9],
      ['epoch_ms', 6],
      ['epoch_us', 3],
      ['epoch_ns', 0],
    );
    const property = fc.property(fc.bigInt(-(10n ** 19n), 25n * 10n ** 19n), units, (nanos, [type, decimals]) => {
      const digits = String(nanos < 0n ? -nanos : nanos).padStart(10, '0');
      const plain = digits.replace(new RegExp(`\\d{${decimals}}$`), (end) => end && `.${end}`).replace(/^0+(?=\d)/, '');
      const number = (nanos < 0n ? '-' : '') + plain;
      for (const json of [number, `"${number}"`, `${nanos}e-${decimals}`]) {
        expect(converted(type, json), json).to.equal(comparableTimeJson({ form: 'zoned', nanos }, 'queried'));
      }
    });
    fc.assert(property, { numRuns: 500 });
  });

  it('reads numbers in quotes, and leaves alone what does not fit', () => {
    const numbers = ['"-12.50"', '"+007"', '"0"', '"1E3"', '"9007199254740993"'];
    expect(numbers.map((json) => converted('number', json)).join()).to.equal('-12.50,7,0,1E3,9007199254740993');
    const never = ['null', 'true', '{}', '[1]', '""', '"n/a"', '"-"', '"1."', '"1.2.3"', '"1,5"', J('1'.repeat(300))];
    const unfit = {
      number: ['"0x10"', '" 5"', '"NaN"'],
      time: ['1772359200', '"2026-02-30"', '"\\"2026-03-01"'],
      epoch_s: ['1772359200000', '1e9999', '"2026-03-01"'],
    };
    for (const [type, values] of Object.entries(unfit)) {
      for (const json of [...never, ...values]) expect(converted(type as TypeName, json), json).to.equal(undefined);
    }
  });
});

describe('the guess of types', () => {
  function guess(...rows: (object | string)[]) {
    const all = new TypeGuess();
    for (const row of rows) all.add(typeof row === 'string' ? documentOf(row, true) : documentOf(J(row)));
    return all.result;
  }

  it('finds times and amounts', () => {
    const row = {
      ts: '2026-03-01 10:00:00',
      a: [{ createdAt: 1772359200000 }],
      exp: '1772359200',
      price: '5',
      x: '1.50',
    };
    const amounts = [2, 3, 4, 5].map((whole) => ({ x: `${whole}.00`, python: `3.1${whole - 2}` }));
    const types = { ts: 'time', 'a.createdAt': 'epoch_ms', exp: 'epoch_s', price: 'number', x: 'number' };
    expect(guess(row, { ts: null, a: [{ createdAt: 0 }], price: 7 }, {}, ...amounts)).to.deep.equal({
      types,
      notes: [],
    });
  });

  it('gives no type to times with an escape that the type cannot read', () => {
    const json = String.raw`"Jan 3, 2026 1:00:00\u202fPM"`;
    expect(converted('time', json)).to.equal(undefined);
    const local = J('Sun Mar 01 2026 10:00:00 GMT+0100 (Mitteleuropäische Normalzeit)');
    expect(guess(`{"a":${json},"b":"2026\\/01\\/03","c":${local}}`).types).to.deep.equal({ b: 'time', c: 'time' });
  });

  it("gives no type to times whose zone's name has an escape that the type cannot read", () => {
    const inZone = (name: string) => `"Sun Mar 01 2026 10:00:00 GMT+0100 (${name})"`;
    const [read, unread] = [inZone(String.raw`heure d\u0027Europe`), inZone(String.raw`heure\u0009normale`)];
    expect([read, unread].map((json) => converted('time', json) !== undefined)).to.deep.equal([true, false]);
    expect(guess(`{"a":${read},"b":${unread}}`).types).to.deep.equal({ a: 'time' });
  });

  it('leaves ids, codes, durations and the times of a schema alone', () => {
    const numbers = { id: 1772359200, phone: 2125550100, created_by: 1772359200, response_time: 1772359200, time: 12 };
    const texts = { zip: '41001', amount: '007', version: '1.10', order: '42', date: 'today', opens: '10:00' };
    const marked = '{"at":"\x032026-03-01T10:00:00.000000000Z"}';
    expect(guess({ ...numbers, ...texts }, marked)).to.deep.equal({ types: {}, notes: [] });
  });

  it('tells of mixed units and of values that do not fit', () => {
    const many = (row: object): object[] => Array.from({ length: 50 }, () => row);
    for (const other of [1772359200, '2026-03-01']) {
      const { types, notes } = guess(...many({ ts: 1772359200000 }), { ts: other });
      expect([types, notes.length]).to.deep.equal([{}, 1]);
    }
    const { types, notes } = guess(...many({ ts: '2026-03-01' }), { ts: 'n/a' });
    expect(types).to.deep.equal({ ts: 'time' });
    expect(notes.join()).to.include('1 of its sampled values');
  });
});
