import type { Random } from '../protocol/mutations.ts';

// Draws rows, and statements of the kind that the node may answer itself.

interface Choices {
  readonly tables: readonly string[];
  /** The select lists. */
  readonly lists: readonly string[];
  readonly keys: readonly string[];
}

export const indexes = [['n', 'at'], ['price'], ['s'], ['at'], ['ok']];

export const zones = ['UTC', 'Europe/Madrid', 'America/St_Johns', '<+05:45>-05:45'];

const samples: Record<string, string[]> = {
  n: ['0', '-0', '1', '2', '3', '-4', '70000'],
  price: ['0', '1.5', '1.50', '-0.25', '2', '99.9'],
  s: ['""', '"a"', '"A"', '"it\'s"', '"é"', '"\\u0001x"', '"😀"', '"\uffee"', '"5"', '"2026-01-01"', '"b c"'],
  at: ['"2026-01-01"', '"2026-01-01T00:00:00Z"', '"2026-01-01T00:00:00.0000005Z"', '"2026-01-02T03:04:05.12+02:00"'],
  ok: ['true', 'false'],
  doc: ['{"a": [1, null]}', '[]'],
};
const fieldOperands: Record<string, string[]> = {
  n: ['0', '1', '2', '-4', '3000000000'],
  price: ['1.5', '2', '0', '-0.250', '50.123'],
  s: ['', 'a', "it's", 'é', '😀', '\uffee', '5', '2026-01-01'],
  at: ['2026-01-01', '2026-01-01 00:00:00.000001+00', '2026-01-02T01:04:05.12Z'],
  ok: ['true', 'f'],
};

/** Returns the JSON of a row whose field `at` needs the type `time`. */
export function drawRow(random: Random): string {
  const fields = Object.entries(samples).filter(() => random.below(8) > 0);
  return `{${fields.map(([name, all]) => `"${name}":${random.below(9) === 0 ? 'null' : random.pick(all)}`)}}`;
}

export function drawLookUp(random: Random, { tables, lists, keys }: Choices) {
  const operands: Record<string, readonly string[]> = { ...fieldOperands, _key: keys };
  const parameters: (string | null)[] = [];
  const operand = (name: string): string => {
    const value = random.below(25) === 0 ? null : random.pick(operands[name]!);
    if (random.below(2) === 0 && value !== '3000000000') return `$${parameters.push(value)}`;
    return value === null || /^(n|price)$/.test(name) ? `${value}` : `'${value.replaceAll("'", "''")}'`;
  };
  const test = (names: string[], forms: number): string => {
    const name = random.pick(names);
    const form = random.below(forms);
    if (form < 2) return `${name} = ${operand(name)}`;
    if (form === 2) return `${name} in (${operand(name)}, ${operand(name)})`;
    if (form === 3) return `${name} = any($${parameters.push(`{"${random.pick(operands[name]!)}"}`)})`;
    if (form < 7) return `${name} ${random.pick(['<', '<=', '>', '>='])} ${operand(name)}`;
    if (form === 7) return `${name} ${random.pick(['is null', 'is not null'])}`;
    if (form === 11) return `${name} not in (${operand(name)}, ${operand(name)})`;
    if (form === 12) return random.pick(['1=1', 'true', 'not 1 = 0', '1 <> 1']);
    if (form === 13) return `not (${test(names, 13)} and ${test(names, 13)})`;
    if (form > 13) return `not ${test(names, 14)}`;
    return form === 8 ? `${name} <> ${operand(name)}` : `(${test(names, 9)} or ${test(names, 9)})`;
  };
  const fields = ['n', 'price', 's', 'at', 'ok'];
  const tests = [random.below(5) === 0 ? test(['_key'], 4) : test(fields, 7)];
  if (random.below(2) === 0) tests.push(test([...fields, '_key'], 16));
  const way = (): string => random.pick(['', ' desc', ' nulls first', ' desc nulls last']);
  const order = `order by ${random.pick(fields)}${way()}, _key${way()}`;
  const rest = random.pick(['', order, `${order} limit ${random.below(4)}`, `${order} limit 2 offset 1`]);
  const list = random.pick(lists);
  const source = `from ${random.pick(tables)} where ${tests.join(' and ')}`;
  const rows = `select ${list} ${source} ${rest}`;
  const summaries = [
    `select count(${random.pick(['*', '1', 'price'])}) ${source}`,
    `select count(*) from (${rows}) counted`,
    `select exists(${rows})`,
    `select 1 as a ${source} limit 1`,
  ];
  return { text: random.below(4) === 0 ? random.pick(summaries) : rows, parameters };
}
