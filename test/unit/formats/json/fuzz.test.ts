import { deepStrictEqual, ok, strictEqual } from 'node:assert';
import { isUtf8 } from 'node:buffer';
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { attempt, jsonText } from '../../../../src/formats/codec.ts';
import { Path } from '../../../../src/formats/documents/path.ts';
import { Projection } from '../../../../src/formats/documents/projection.ts';
import { textAt } from '../../../../src/formats/documents/value-text.ts';
import { type Document, documentOf, isValid, skipSpace } from '../../../../src/formats/json/bytes.ts';
import { compact, itemsOf, membersOf, parseNumbersAsText } from '../../../../src/formats/json/text.ts';
import { FieldOrders, keySortText, sortedValue } from '../../../../src/formats/sort-text.ts';
import { Order } from '../../../../src/query/order.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../../support/generators/fuzz.ts';
import { damaged, parsed, randomJson } from '../../../support/generators/random-json.ts';
import { metered } from '../../../support/judges/metered.ts';
import type { Random } from '../../../support/protocol/mutations.ts';

const paths = ['a', 'a.a', 'a.0.b'].map((name) => Path.of(name));
const order = new Order(['a']);
const projection = new Projection(['a.a', 'b']);

function meteredDocument(json: string, readsPerByte: number): Document {
  const bytes = Buffer.from(json);
  return { bytes: metered(bytes, readsPerByte * bytes.length), start: 0, end: bytes.length, isTyped: false };
}

/** What filters, indexes and sorts do with a value before anybody has checked it. */
const examinations: readonly ((document: Document) => unknown)[] = [
  ...paths.map((path) => (document: Document) => path.some(document, (_, at) => textAt(document, at) === '')),
  (document) => order.placeOf(document, ''),
];

/** One damaged part many times, side by side or one inside the other. A fault that doubles the work shows so. */
function repeated(random: Random): string {
  const part = damaged(randomJson(random, 1), random);
  const count = 1 + random.below(10);
  return random.below(4) === 0 ? `[${part},`.repeat(count) + ']'.repeat(count) : `[${Array(count).fill(part)}]`;
}

/** Builds the value from the parts that the scanner of text finds. */
function rebuilt(json: string): unknown {
  if (/^\s*\[/.test(json)) return itemsOf(json).map(rebuilt);
  if (!/^\s*\{/.test(json)) return JSON.parse(json);
  return Object.fromEntries(membersOf(json).map(([name, value]) => [name, rebuilt(value)]));
}

describe('the scanner of bytes', function () {
  this.timeout(fuzzTimeoutMs);
  it('takes for JSON what JSON.parse takes, also between other bytes [limits]', () =>
    eachSeed(fuzzCount(20_000), (random) => {
      const value = Buffer.from(damaged(randomJson(random), random));
      if (value.length > 0 && random.below(10) === 0) value[random.below(value.length)] = random.below(256);
      const isJson = isUtf8(value) && parsed(value.toString()) !== undefined;
      const bytes = Buffer.concat([Buffer.from('['), value, Buffer.from(random.pick(['"', ']', '}', '1', ':1}']))]);
      const end = 1 + value.length;
      strictEqual(isValid({ bytes, start: skipSpace(bytes, 1, end), end, isTyped: false }), isJson, `${value}`);
      strictEqual(attempt(() => jsonText(value)) !== undefined, isJson, `${value}`);
    }));

  it('finds the fields that JSON.parse finds [limits]', () =>
    eachSeed(fuzzCount(10_000), (random) => {
      // JSON.parse would round the long number, and put the name "0" first.
      const json = `{"b":${randomJson(random, 2)},"a":${randomJson(random, 2)}}`.replace(
        /9007199254740993|"0"/g,
        '"z"',
      );
      const { a } = JSON.parse(json);
      const found: string[] = [];
      const document = documentOf(json);
      paths[0]!.some(document, (_, at) => found.push(textAt(document, at)) < 0);
      const expected = (Array.isArray(a) ? [...a, a] : [a]).map((each) => textAt(documentOf(JSON.stringify(each)), 0));
      deepStrictEqual(found, expected, json);
    }));

  it('reads each byte only a few times, whatever the bytes are [limits]', () =>
    eachSeed(fuzzCount(10_000), (random) => {
      random.pick(examinations)(meteredDocument(`{"a":${repeated(random)}}`, 20));
    }));

  for (const item of ['[0,]', '{a}']) {
    it(`does linear work for 200 items such as ${item}`, () => {
      const json = `{"a":[${Array(200).fill(item)}]}`;
      for (const examine of examinations) expect(() => examine(meteredDocument(json, 20))).not.to.throw();
    });
  }

  it('reads a deep value once for its sort text', () => {
    const document = meteredDocument(`${'['.repeat(99)}${' '.repeat(5_000)}1${']'.repeat(99)}`, 5);
    expect(textAt(document, 0)).to.equal(textAt(documentOf(`${'['.repeat(99)}1${']'.repeat(99)}`), 0));
  });

  it('searches an array once for each part of a path, although a number may mean an item or a field', () => {
    const document = meteredDocument(`{"a":${'[{"0":'.repeat(15)}"${'x'.repeat(2_000)}"${'}]'.repeat(15)}}`, 200);
    expect(Path.of(`a${'.0'.repeat(15)}`).some(document, () => false)).to.equal(false);
  });

  it('has the same depth limit as the scanner of text', () => {
    const verdicts = [100, 101].map((levels) => {
      const json = `${'['.repeat(levels)}${']'.repeat(levels)}`;
      const sortText = attempt(() => sortedValue(json, new FieldOrders(), false));
      return [isValid(documentOf(json)), attempt(() => jsonText(Buffer.from(json))) === json, sortText !== undefined];
    });
    expect(verdicts).to.deep.equal([Array(3).fill(true), Array(3).fill(false)]);
  });
});

describe('the scanner of text', function () {
  this.timeout(fuzzTimeoutMs);
  it('finds the parts that JSON.parse finds [limits]', () =>
    eachSeed(fuzzCount(10_000), (random) => {
      const json = randomJson(random);
      const value = JSON.parse(json);
      deepStrictEqual(rebuilt(json), value, json);
      deepStrictEqual(JSON.parse(compact(json)), value, json);
      ok(!/\n/.test(compact(json)), json);
      deepStrictEqual(
        parseNumbersAsText(json, (number) => number.length > 15),
        JSON.parse(json.replaceAll('9007199254740993', '"$&"')),
        json,
      );
    }));

  it('reads each character only a few times, whatever the text is [limits]', () =>
    eachSeed(fuzzCount(10_000), (random) => {
      const json = `{"a":${repeated(random)}}`;
      const read = random.pick([itemsOf, membersOf, compact, (text: string) => projection.of(text)]);
      try {
        read(metered(json, 12 * json.length));
      } catch (error) {
        ok(error instanceof SyntaxError && parsed(json) === undefined, `${error}: ${json}`);
      }
    }));

  it('reads a deep value once for the fields of a query', () => {
    const json = `{"a":${'['.repeat(99)}${'1,'.repeat(2_000)}{"a":1,"c":2}${']'.repeat(99)}}`;
    expect(projection.of(metered(json, 12 * json.length))).to.equal(`{"a":${'['.repeat(99)}{"a":1}${']'.repeat(99)}}`);
  });
});

describe('the sort text of a key', function () {
  this.timeout(fuzzTimeoutMs);
  const textOf = (json: string): string => keySortText(sortedValue(json, new FieldOrders(), false));
  const withoutMinusZero = (_: string, value: unknown): unknown => (value === 0 ? 0 : value);
  const reversed = (_: string, value: unknown): unknown =>
    value?.constructor === Object ? Object.fromEntries(Object.entries(value).reverse()) : value;

  it('is equal where JSON.parse returns equal values, and has the order of numbers and of strings [limits]', () =>
    eachSeed(fuzzCount(5_000), (random) => {
      const jsons = [3, 2].map((levels) =>
        randomJson(random, random.below(levels)).replaceAll('9007199254740993', '7'),
      );
      const [a, b] = jsons;
      const [x, y] = jsons.map((json): unknown => JSON.parse(json, withoutMinusZero));
      const [first, second] = jsons.map(textOf);
      strictEqual(textOf(JSON.stringify(x, reversed)), first, a);
      strictEqual(first === second, isDeepStrictEqual(x, y), `${a} ${b}`);
      if (typeof x === typeof y && typeof x !== 'object') strictEqual(first! < second!, x! < y!, `${a} ${b}`);
    }));
});
