import { expect } from 'chai';
import { filterOf as filterOfFlags } from '../../../src/cli/data/where.ts';
import { addressOf, readAddress } from '../../../src/console/base/address.ts';
import { narrowed } from '../../../src/console/rows/filter/conditions.ts';
import { followsClock } from '../../../src/console/rows/query.ts';
import { attempt } from '../../../src/formats/codec.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { Filter } from '../../../src/query/filter.ts';
import {
  expressionOf,
  filterOf,
  splitConditions,
  termsOf,
  translated,
  withFixedTimes,
} from '../../../src/query/short-filter.ts';
import { fc } from '../../support/generators/fast-check.ts';

const refusal = (condition: string, why: string) => new Error(`${condition}: ${why}`);
const jsonOf = (text: string) => expressionOf(text, refusal);

describe('an expression in the filter bar or in --filter', () => {
  const rows = ['', 'a', 'b', 'c', 'ab', 'ac', 'bc', 'abc'];
  const found = (text: string) =>
    rows.filter((row) => {
      const value = Object.fromEntries([...row].map((name) => [name, 'x']));
      return Filter.parse(jsonOf(text)).matches(documentOf(JSON.stringify(value)));
    });

  it('binds "and" more tightly than "or", unless parentheses say otherwise', () => {
    expect(found('a=x or b=x c=x')).to.deep.equal(['a', 'ab', 'ac', 'bc', 'abc']);
    expect(found('(a=x OR b="x") and c=["x"]')).to.deep.equal(['ac', 'bc', 'abc']);
    expect(found('(({"a": "x"})or(b = x))c!=x')).to.deep.equal(['a', 'b', 'ab']);
  });

  it('keeps words and parentheses that belong to a value or a name', () => {
    const texts = { 'a=or': 'or', 'a=f(x)': 'f(x)', '(a=f(x))': 'f(x)', '(a=":)")': ':)', 'a=now': 'now' };
    for (const [text, value] of Object.entries(texts)) expect(JSON.parse(jsonOf(text))).to.eql({ a: { $eq: value } });
    expect(jsonOf('or = x')).to.equal('{"or":{"$eq":"x"}}');
  });

  it('takes relative times, and times that are pasted without quotes', () => {
    expect(jsonOf('t>now-1h t<=now')).to.equal('{"$and":[{"t":{"$gt":{"$now":"-1h"}}},{"t":{"$lte":{"$now":"0s"}}}]}');
    expect(jsonOf('t>"now"')).to.equal('{"t":{"$gt":"now"}}');
    expect(jsonOf('(t>=2026-10-25 02:30:00.5+01:00)')).to.equal('{"t":{"$gte":"2026-10-25 02:30:00.5+01:00"}}');
  });

  it('says what is wrong', () => {
    const whys = {
      '(a=1': 'is not closed',
      'a=1)': 'closes nothing',
      'a=1 or': 'on both sides',
      '()': 'between parentheses',
      'a=(1 or 2)': 'around whole conditions',
      't>now-1x': 'one of the units',
      [`${'('.repeat(100_000)}a=1`]: 'up to 6 levels',
    };
    for (const [text, why] of Object.entries(whys)) expect(() => jsonOf(text), text.slice(0, 20)).to.throw(why);
  });

  it('stays within the depth that a node takes, also beside a search', () => {
    const deepest = `${'a=1 or a=2 ('.repeat(6)}a=1 or a=2 a=3${')'.repeat(6)}`;
    expect(Filter.parse(`{"$and":[${jsonOf(deepest)},{"b":1}]}`).matches(documentOf('{"a":1,"b":1}'))).to.equal(true);
  });

  it('gets parentheses when a click narrows an "or"', () => {
    expect(narrowed('a=x or b=x', ['c=x'])).to.equal('(a=x or b=x) c=x');
    expect(termsOf('a=1 and (b=2 or (c=3)) d = 4')).to.deep.equal(['a=1', '(b=2 or (c=3))', 'd = 4']);
  });

  it('can have its relative times fixed, and no text that looks like one', () => {
    const fixed = withFixedTimes(
      '(t>now-1h or a=now) b>"now" c="x>now" {"t":{"$lt":{"$now":"0s"}}}',
      (at) => `<${at}>`,
    );
    expect(fixed).to.equal('(t><now-1h> or a=now) b>"now" c="x>now" {"t":{"$lt":"<now+0s>"}}');
  });

  it('makes the page follow the clock only if it has a relative time', () => {
    const follows = (text: string) => followsClock({ ...readAddress('').place, filter: encodeURIComponent(text) });
    const filters = ['a=unknown', 'a=now', 't>now-1h', '{"t":{"$gt":{"$now":"0s"}}}'];
    expect(filters.filter(follows)).to.deep.equal(filters.slice(2));
  });

  it('holds together with --where, whose value may have any words', () => {
    expect(filterOfFlags(['a=x or b>now'], ['c>now'])).to.equal(
      '{"$and":[{"a":{"$eq":"x or b>now"}},{"c":{"$gt":{"$now":"0s"}}}]}',
    );
    expect(() => filterOfFlags([], ['(a=1'])).to.throw('--filter has "(a=1". A ( is not closed.');
  });
});

describe("a saved link to the console's rows", () => {
  const filterIn = (old: string) => {
    const { place } = readAddress(`#/keys/t?filter=${encodeURIComponent(old)}`);
    return decodeURIComponent(readAddress(addressOf('keys', place)).place.filter);
  };

  it('keeps its text where that still means the same, and its times in UTC', () => {
    const olds = ['a=1 and state=now', 'name=foo)', '(a=1', 'state>now'];
    expect(olds.map(filterIn)).to.deep.equal([olds[0], '"name"="foo)"', '"(a"=[1,"1"]', '"state">"now"']);
    expect(readAddress('#/keys/t?filter=a=1').place.zone).to.equal('UTC');
  });

  it('has a filter that is equal to what it was', () => {
    const pieces = [
      ...'()"[]{}\\, \na1~^!',
      'or',
      'and',
      'now',
      'now-1h',
      '"a b"',
      '["x"]',
      '{"a":1}',
      '2026-01-01 10:00',
    ];
    const text = fc.array(fc.constantFrom(...pieces), { maxLength: 3 }).map((all) => all.join(''));
    const condition = fc.tuple(text, fc.constantFrom('=', '!=', '<', '>=', '^=', '~=', ' = '), text);
    const filter = fc.array(condition, { maxLength: 3 }).map((all) => all.map((each) => each.join('')).join(' '));
    let changed = 0;
    const isEqual = (old: string): void => {
      const meant = attempt(() => filterOf(splitConditions(old), refusal, true));
      if (meant === undefined) return;
      if (translated(old) !== old) changed += 1;
      expect(attempt(() => JSON.parse(jsonOf(filterIn(old))))).to.deep.equal(JSON.parse(meant));
    };
    fc.assert(fc.property(filter, isEqual), { numRuns: 3_000 });
    expect(changed).to.be.greaterThan(100);
  });
});
