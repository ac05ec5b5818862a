import type { Random } from '../protocol/mutations.ts';

/** A number with its digits as JSON has them. */
export class Digits {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Objects are maps, because the order of their members counts, even if the names are numbers. */
export type Value = null | boolean | string | Digits | Value[] | Members;
export type Members = Map<string, Value>;

const long = 'x'.repeat(300);
const anyNumbers: readonly string[] = [
  ...'0 -0 0.0 1 1.0 10e-1 2 3 -1 -2.5 1.5 1E2 100 0.1 0.10000000000000000001 0.3 0.30000000000000004'.split(' '),
  ...'999999999999999 9007199254740992 9007199254740993 -9007199254740993 9223372036854775807'.split(' '),
  ...'9223372036854775808 123456789012345678901234567890.5 1e400 -1e400 1e-400'.split(' '),
];
/** UTF-16 puts U+1F600 before U+FFFD. An index cuts the long ones before they differ. */
const texts: readonly string[] = [
  '',
  'a',
  'ab',
  'a b',
  'b',
  'A',
  '1',
  '10',
  'é',
  'ÿ',
  '\u{fffd}',
  '\u{1f600}',
  'a\u{1f600}',
  '\u{10ffff}',
  'a"',
  'a\\',
  'a/',
  'a\n',
  'a\0',
  'a\0b',
  'a\x01',
  '{"a":1}',
  '],',
  long,
  `${long}a`,
  `${long}b`,
  ...[252, 253, 254, 255, 256].map((length) => long.slice(0, length)),
];
const names: readonly string[] = ['a', 'a', 'a', 'b', 'b', 'b', 'c', '0', '1', 'ab', 'é"', '\u{1f600}'];
const comparisons: readonly string[] = ['$eq', '$ne', '$gt', '$gte', '$lt', '$lte'];

/** Documents and parts of queries from so few names and values that they often meet. */
export class RandomQueries {
  readonly #random: Random;
  readonly #scalars: readonly Value[];
  readonly #names: readonly string[];
  /** In percent of all values. */
  readonly #arrays: number;
  readonly #paths: readonly string[];

  constructor(random: Random, numbers = anyNumbers) {
    this.#random = random;
    const someNumbers = this.some(2, 6, () => new Digits(random.pick(numbers)));
    this.#scalars = [
      null,
      random.pick([true, false]),
      true,
      ...someNumbers,
      ...this.some(2, 6, () => random.pick(texts)),
    ];
    this.#names = ['a', 'b', ...this.some(0, 2, () => random.pick(names))];
    this.#arrays = random.pick([3, 20, 35]);
    const part = (): string => random.pick(random.below(5) === 0 ? ['0', '1'] : this.#names);
    const inner = this.some(2, 4, () => [random.pick(this.#names), ...this.some(1, random.pick([1, 1, 3]), part)]);
    this.#paths = ['a', 'b', ...inner.map((parts) => parts.join('.'))];
  }

  some<T>(least: number, most: number, make: () => T): T[] {
    return Array.from({ length: least + this.#random.below(most - least + 1) }, make);
  }

  /** Each comes once. */
  paths(most: number): string[] {
    return [...new Set(this.some(1, most, () => this.#random.pick(this.#paths)))];
  }

  document(depth = 3): Members {
    return new Map(this.some(0, depth + 2, () => [this.#random.pick(this.#names), this.#value(depth)] as const));
  }

  filter(depth = 2): Members {
    const random = this.#random;
    const member = (): [string, Value] => {
      if (depth > 0 && random.below(5) === 0) {
        return [random.pick(['$and', '$or', '$or']), this.some(1, 3, () => this.filter(depth - 1))];
      }
      return [random.pick(this.#paths), random.below(4) === 0 ? this.#constant() : this.#operators()];
    };
    return new Map(this.some(1, random.pick([1, 1, 3]), member));
  }

  /** JSON with spaces and escapes here and there. */
  json(value: Value): string {
    const random = this.#random;
    const spaced = (text: string): string => (random.below(10) === 0 ? ` ${text}\n\t` : text);
    if (value instanceof Digits) return spaced(value.text);
    if (Array.isArray(value)) return spaced(`[${spaced(value.map((item) => this.json(item)).join())}]`);
    if (value instanceof Map) {
      return spaced(`{${spaced([...value].map(([name, each]) => `${this.json(name)}:${this.json(each)}`).join())}}`);
    }
    if (typeof value !== 'string' || random.below(8) > 0) return spaced(JSON.stringify(value));
    const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
    return `"${value.replace(/[^ax]/g, escaped)}"`;
  }

  #value(depth: number): Value {
    const percent = depth === 0 ? 100 : this.#random.below(100);
    if (percent < this.#arrays) return this.some(0, 3, () => this.#value(depth - 1));
    return percent < this.#arrays + 30 ? this.document(depth - 1) : this.#random.pick(this.#scalars);
  }

  #constant(): Value {
    return this.#value(this.#random.pick([0, 0, 1, 2]));
  }

  /** It may have other letter case and no accents. */
  #partOf(text: string): string {
    const random = this.#random;
    const letters = [...text];
    const part = letters
      .slice(random.below(letters.length + 1) - 1)
      .slice(0, random.pick([1, 2, 240]))
      .join('');
    return random.pick([part, part.toUpperCase(), part.replace('é', 'e').replace('ÿ', 'Y')]) || 'a';
  }

  #operators(): Members {
    const random = this.#random;
    // MongoDB has `$regex` for both, so they cannot stand side by side.
    const isSearch = random.below(2) === 0;
    const operator = (): [string, Value] => {
      const choice = random.below(14);
      if (choice === 12) return ['$elemMatch', this.#operators()];
      if (choice === 13) return ['$elemMatch', this.filter(random.pick([0, 0, 1]))];
      if (choice < 6) return [random.pick(comparisons), this.#constant()];
      if (choice < 9) return [random.pick(['$in', '$in', '$nin']), this.some(0, 4, () => this.#constant())];
      if (choice === 9) return ['$exists', random.pick([true, false])];
      if (choice === 10) return ['$not', this.#operators()];
      const text = random.pick(this.#scalars.filter((each) => typeof each === 'string'));
      if (isSearch) return ['$contains', this.#partOf(text)];
      return ['$prefix', [...text].slice(0, random.pick([0, 1, 2, 255, 400])).join('')];
    };
    return new Map(this.some(1, random.pick([1, 2]), operator));
  }
}
