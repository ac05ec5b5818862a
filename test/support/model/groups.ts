import type { Value } from './value-kinds.ts';

/** Each write has its own `n`, so these values differ if a row is missing, counts twice, or has an old value. */
export const colorGroups = {
  group: {
    by: ['color'],
    values: { rows: { $count: {} }, sum: { $sum: 'n' }, mean: { $avg: 'n' }, min: { $min: 'n' }, max: { $max: 'n' } },
  },
  sort: ['-rows'],
} as const;

/** Texts for `$contains`, each with the part of a color that it stands for. */
export const searches = [
  { text: 'RÉ', part: 're' },
  { text: 'Lü', part: 'lu' },
  { text: 'èe', part: 'ee' },
  { text: 'E', part: 'e' },
] as const;

/** Texts for `$search`, which no key and no other field has. */
export const rowSearches = [
  { text: 'RÉD', part: 'red' },
  { text: 'Blü', part: 'blu' },
  { text: 'grèe', part: 'gree' },
] as const;

/** The result of `colorGroups` for these values. */
export function groupsOf(values: readonly Value[]): object[] {
  const groups = [...new Set(values.map(({ color }) => color))].sort().map((color) => {
    const numbers = values.filter((value) => value.color === color).map(({ n }) => n);
    const rows = numbers.length;
    const sum = numbers.reduce((total, n) => total + n);
    return { color, rows, sum, mean: sum / rows, min: Math.min(...numbers), max: Math.max(...numbers) };
  });
  return groups.sort((a, b) => b.rows - a.rows);
}

/** Groups the rows whose color is a time by its day, and by ranges of `n`. */
export const rangeGroups = {
  where: { color: { $lt: { $now: '-1d' }, $gte: { $now: '-500y' } } },
  by: [
    { field: 'color', every: '1d', zone: 'Europe/Madrid' },
    { field: 'n', every: 7.5 },
  ],
  values: { rows: { $count: {} }, sum: { $sum: 'n' } },
} as const;

/** The result of `rangeGroups` for these values. */
export function rangeGroupsOf(values: readonly Value[]): object[] {
  const numbers = values.filter(({ color }) => color.startsWith('2001')).map(({ n }) => n);
  const startOf = (n: number): number => n - (n % 7.5);
  return [...new Set(numbers.sort((a, b) => a - b).map(startOf))].map((n) => {
    const own = numbers.filter((each) => startOf(each) === n);
    return { color: '2001-10-27T22:00:00.000Z', n, rows: own.length, sum: own.reduce((sum, each) => sum + each) };
  });
}
