// Makes tables whose fields have a few usual spellings each, and now and then an odd one.

import type { TypeList } from '../../../src/formats/documents/types/types.ts';
import type { Random } from '../protocol/mutations.ts';

const quoted = (...texts: string[]): string[] => texts.map((text) => `"${text}"`);
const integers = ['0', '-7', '2147483647', '2147483648', '-999999999999999', '9007199254740993', '1'.repeat(25)];
const decimals = ['1.5', '1.50', '15e-1', '-0.07', '1234567890123.45', '12', '0.000000001', '12345678901234567.891'];
const doubles = ['0.30000000000000004', '-122.41941550000001', '1e300', '5e-324', '1.0E2'];
const texts = quoted(
  '',
  'twelve bytes',
  'thirteen byte',
  'é€😀 is not ASCII',
  String.raw`é\n\"\\\/\b\f\r\té`,
  String.raw`\u0001\u00e9\u20AC\ud83d\ude00€`,
);
const times = quoted(
  '2026-03-01T10:15:30Z',
  '1969-12-31T23:59:59.123456789+02:00',
  '2500-01-01T00:00:00.000001Z',
  '2026-03-01 10:15:30',
  '2026-03-01',
  '0001-01-01',
  '2026/03/01 10:15',
);
const epochs = ['1796000000123456789', '"1796000000123456789"', '-1500', '1.796e18', '7'];
const nested = ['{"t":"2026-03-01","n":1.50}', '{ "t" : null }', '[1, {"t":"2026-03-01"}]', '{"u":"\\u0000"}', '{}'];
const odd = [
  ...['null', 'true', '1e99999', '1e40', `0.${'1'.repeat(45)}`, '[]', '{"t":"never"}', '{"t":"2026-03-01","t":1}'],
  ...quoted('\\u0000', '\\ud800', 'NA', '', '10:15:30', 'infinity', '9999-12-31', '0001-01-01T00:00:00+02:00', '1e50'),
];
const oddRows = [
  '{',
  '{"a":NaN}',
  '{}',
  '[1]',
  '"text"',
  'text',
  '{"int":1,"int":"x"}',
  '{"$record":{"key":1}}',
  '{"inner.t":"x","int":3}',
  '{"\\u0069nt":4}',
];

const spellings: Readonly<Record<string, readonly string[]>> = {
  int: integers,
  amount: decimals,
  float: doubles,
  text: texts,
  flag: ['true', 'false'],
  at: times,
  nanos: epochs,
  span: quoted('PT1.5S', '-PT2H'),
  price: [...decimals, ...quoted(...decimals)],
  size: [...integers, ...quoted('007', '1.25')],
  inner: nested,
  'a.b': ['1', '"x"', 'null'],
};

export const untidyFields = Object.keys(spellings);
export const untidyTypes: TypeList = {
  at: 'time',
  nanos: 'epoch_ns',
  span: 'duration',
  price: 'decimal',
  size: 'number',
  'inner.t': 'time',
};

export const fixedTypes: TypeList = {
  ...untidyTypes,
  at: 'timestamp',
  'inner.t': 'date',
  int: 'integer',
  amount: 'decimal(9,2)',
  text: 'text',
  flag: 'boolean',
};

/** The fields `oftenPlain` have their first spelling in about half of the rows. */
export function untidyRows(random: Random, count: number, oftenPlain: readonly string[] = []): string[] {
  const anything = [...odd, ...odd, ...Object.values(spellings).flat()];
  const fields = Object.entries(spellings).map(([name, all]) => ({
    name,
    // The later spellings of `inner` make a row travel whole.
    usual: name === 'inner' ? all.slice(0, 2) : [random.pick(all), random.pick(all)],
    rare: [random.pick(all), random.pick(random.below(3) === 0 ? anything : all)],
    rareEvery: random.pick([8, 100, count / 2, count / 2]),
    firstRow: random.below(6) === 0 ? random.below(count) : 0,
  }));
  for (const { name, usual } of fields) {
    if (oftenPlain.includes(name)) usual.push(...usual.map(() => spellings[name]![0]!));
  }
  return Array.from({ length: count }, (_, row) => {
    if (random.below(150) === 0) return random.pick(oddRows);
    const members = fields.flatMap(({ name, usual, rare, rareEvery, firstRow }) => {
      if (row < firstRow || random.below(10) === 0) return [];
      return `"${name}":${random.pick(random.below(rareEvery) === 0 ? rare : usual)}`;
    });
    return `{${random.below(2) === 0 ? members : members.reverse()}}`;
  });
}
