import type { Message } from 'kafkajs';
import type { KeyKind, Row } from './key-kinds.ts';

// The table `links` has a row for each way to name a row of the model, and one for some colors. The model's rows name
// these by their color.

/** A row of `links` that names a row of the model. */
export interface Link {
  readonly key: string;
  readonly row: Row;
  readonly text: string;
  /** Whether it also has the parts of the key as its own fields. */
  readonly hasParts: boolean;
  readonly value: object;
}

/** The settings in which `links` differs from the model's table. */
export const linkTable = { keyFormat: 'string', valueFormat: 'json' };

/** The relations of the model's table. */
export const relations = { paint: { table: 'links', key: 'color' } };

/** No link is blue, and no row of the model is grey. */
export const paints = ['green', 'grey', 'red'];

/** A list of the rows of one color has at most this many, so some lists are cut. */
export const listLimit = 2;

/** These foreign keys name no row. */
const dangling = [{}, { ref: null }, { ref: 'nobody' }, { ref: 404 }, { ref: true }];

function membersOf(text: string): object {
  return text.startsWith('{') ? JSON.parse(text) : {};
}

/** The fields of the first row's key. A key that is text has none. */
function partsOf(keys: KeyKind): string[] {
  return Object.keys(membersOf(keys.rows[0]!.texts[0]!)).sort();
}

/** A foreign key is the value of a key, or its text. Where keys are JSON, a text would name a key that is a string. */
function refOf({ format }: KeyKind, text: string, place: number): unknown {
  const isText = /^[a-z]/.test(text) || (format !== 'json' && place % 2 === 1);
  return isText ? text : JSON.parse(text);
}

export function linksOf(keys: KeyKind): Link[] {
  const parts = partsOf(keys).join();
  return keys.rows.flatMap((row, i) =>
    [...row.texts, ...(row.shortText === undefined ? [] : [row.shortText])].map((text, j) => {
      const hasParts = parts !== '' && Object.keys(membersOf(text)).sort().join() === parts;
      const value = { ref: refOf(keys, text, j), ...(hasParts && membersOf(text)) };
      return { key: `link/${i}/${j}`, row, text, hasParts, value };
    }),
  );
}

export function recordsOfLinks(keys: KeyKind): Message[] {
  return [
    ...linksOf(keys),
    ...dangling.map((value, i) => ({ key: `link/none/${i}`, value })),
    ...paints.map((color) => ({ key: color, value: { color } })),
  ].map(({ key, value }) => ({ key, value: JSON.stringify(value) }));
}

/** Queries with includes, each with its table. */
export function includingQueries(keys: KeyKind) {
  const parts = Object.fromEntries(partsOf(keys).map((part) => [part, part]));
  const byParts = partsOf(keys).length > 0 && { byParts: { table: 'rows', key: parts } };
  const rows = { table: 'rows', on: { color: 'color' }, sort: ['-n'], limit: listLimit, fields: ['n', 'color'] };
  return {
    ofRows: { table: 'rows', include: { paint: { include: { rows } } } },
    ofLinks: { table: 'links', prefix: 'link/', include: { byText: { table: 'rows', key: 'ref' }, ...byParts } },
    ofPaints: {
      table: 'links',
      where: { color: { $in: paints } },
      include: { rows: { ...rows, include: { paint: {} } } },
    },
  };
}
