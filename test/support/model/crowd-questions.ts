import type { Member, Question } from './crowd.ts';
import { colorGroups, groupsOf } from './groups.ts';

const byLabel = (a: Member, b: Member): number => (a.label < b.label ? -1 : 1);

export const countOfRed: Question = {
  name: 'the count of red members',
  body: { where: { color: 'red' }, count: true },
  answer: (members) => members.filter(({ color }) => color === 'red').length,
};

export const groupsByColor: Question = { name: 'the crowd by color', body: colorGroups, answer: groupsOf };

export const sumOfParts: Question = {
  name: 'the sum through an array',
  body: { group: { values: { sum: { $sum: 'parts.n' } } } },
  answer: (members) => [{ sum: members.flatMap(({ parts }) => parts).reduce((sum, { n }) => sum + n, 0) }],
};

/** An index or a column on `label` serves this. */
export function firstByLabel(limit: number): Question {
  return {
    name: `the first ${limit} members by label`,
    body: { sort: ['label'], fields: ['item', 'n'], limit },
    answer: (members) =>
      members
        .toSorted(byLabel)
        .slice(0, limit)
        .map(({ item, n }) => ({ item, n })),
  };
}

/** Each row is a group that takes about 5 KiB. The page has rows from all over the table, or else the latest writes. */
export function groupsByLabel(sort: 'label' | '-sum'): Question {
  const values = { rows: { $count: {} }, sum: { $sum: 'n' }, first: { $min: 'label' }, last: { $max: 'label' } };
  const limit = 40;
  return {
    name: `the groups by label, sorted by ${sort}`,
    body: { group: { by: ['label', 'item'], values }, sort: [sort], limit },
    answer: (members) =>
      members
        .toSorted(sort === 'label' ? byLabel : (a, b) => b.n - a.n)
        .slice(0, limit)
        .map(({ label, item, n }) => ({ label, item, rows: 1, sum: n, first: label, last: label })),
  };
}

export function columnInSql(field: keyof Member): Question {
  const sql = `SELECT ${field} FROM crowd ORDER BY item`;
  return {
    name: sql,
    body: { sql },
    answer: (members) => members.toSorted((a, b) => a.item - b.item).map((member) => [member[field]]),
  };
}

/** An empty text is NULL among times. */
export const timesSeen: Question = {
  name: 'the times in milliseconds',
  body: {
    sql: 'SELECT item, floor(1000 * extract(epoch FROM seen))::float8 FROM crowd WHERE seen IS NOT NULL ORDER BY item',
  },
  answer: (members) =>
    members
      .filter(({ seen }) => seen)
      .sort((a, b) => a.item - b.item)
      .map(({ item, seen }) => [item, Date.parse(seen!)]),
};
