import { runInNewContext } from 'node:vm';
import { expect } from 'chai';
import { type Where, whereJson } from '../../../src/query/javascript.ts';

describe('a filter in JavaScript', () => {
  it('keeps the digits of a bigint, and writes a Date in UTC', () => {
    expect(whereJson({ id: { $in: [2n ** 63n - 1n, 1.5, null] }, at: new Date(5), 'a"': 'b' })).to.equal(
      '{"id":{"$in":[9223372036854775807,1.5,null]},"at":"1970-01-01T00:00:00.005Z","a\\"":"b"}',
    );
  });

  it('may come from JSON.parse or another realm', () => {
    expect(whereJson(JSON.parse('{"__proto__":1}'))).to.equal('{"__proto__":1}');
    expect(whereJson(runInNewContext('({ a: [new Date(0)] })'))).to.equal('{"a":["1970-01-01T00:00:00.000Z"]}');
  });

  it('is refused if JSON would lose a part of it', () => {
    const circle: Record<string, unknown> = {};
    circle.$not = circle;
    const refused: [unknown, string][] = [
      [{ owner: undefined }, 'where.owner is undefined'],
      [{ a: { $lt: Number.NaN } }, 'where.a.$lt is NaN'],
      [{ a: Number.POSITIVE_INFINITY }, 'where.a is Infinity'],
      [{ $or: [{ a: /x/ }] }, 'where.$or[0].a is of the class RegExp'],
      [{ a: { $in: new Array(1) } }, 'where.a.$in[0] is undefined'],
      [{ a: { $in: new Set([1]) } }, 'of the class Set'],
      [{ a: Buffer.from('x') }, 'of the class Buffer'],
      [{ a: new Date('never') }, 'an invalid Date'],
      [{ a: () => true }, 'a function'],
      [{ a: { [Symbol('gt')]: 1 } }, 'a symbol as a name'],
      [circle, 'contains itself'],
      [null, 'where must be an object'],
      ['price<5', 'where must be an object'],
    ];
    for (const [where, message] of refused) expect(() => whereJson(where as Where)).to.throw(TypeError, message);
  });
});
