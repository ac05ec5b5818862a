import type { Comparison, Selection } from './comparison.ts';
import type { Doors } from './doors.ts';
import type { Row } from './key-kinds.ts';
import { includingQueries, linksOf, listLimit, paints } from './links.ts';
import type { NodeReader } from './readers.ts';
import type { Value } from './value-kinds.ts';
import type { World } from './world.ts';

/** The members that includes add to an entry. */
interface Including {
  readonly included?: Readonly<Record<string, unknown>> | undefined;
  readonly cut?: readonly string[] | undefined;
}

type Entry = Including & { readonly key: string; readonly value: Value };

type Asked = { readonly table: string; readonly [member: string]: unknown };
type Tables = { tables: { table: string }[] };

const pagesMax = 100;

/** Reads all pages of a query. */
async function entriesOf(compare: Comparison, doors: Doors, { table, ...body }: Asked): Promise<Entry[]> {
  const all: Entry[] = [];
  const query = { table, consistency: 'linearizable' };
  for (let pages = 0, next = {}; pages < pagesMax; pages += 1) {
    type Page = { entries: Entry[]; positions: object; after?: string };
    const { entries, positions, after } = await doors.ok<Page>('POST', '/rpc/query', {
      query,
      body: { ...body, ...next },
    });
    compare.equal('the tables with a position', Object.keys(positions).sort(), ['links', 'rows']);
    all.push(...entries);
    if (after === undefined) return all;
    next = { after };
  }
  throw new Error(`the query has more than ${pagesMax} pages`);
}

function paintOf(color: string): object | null {
  return paints.includes(color) ? { color } : null;
}

/** The model's join. It knows only the rows that `selection` lets the client see. */
function joinOf(compare: Comparison, selection: Selection) {
  const listOf = (color: string) => {
    const all = compare.valuesOf({ ...selection, where: { color } }).sort((a, b) => b.n - a.n);
    return { rows: all.slice(0, listLimit), isCut: all.length > listLimit };
  };
  return {
    ofRow({ color }: Value): Including {
      const paint = paintOf(color);
      if (paint === null) return { included: { paint }, cut: undefined };
      const { rows, isCut } = listOf(color);
      return { included: { paint: { ...paint, $included: { rows } } }, cut: isCut ? ['paint.rows'] : undefined };
    },
    ofPaint(color: string): Including {
      const { rows, isCut } = listOf(color);
      const included = { rows: rows.map((row) => ({ ...row, $included: { paint: paintOf(color) } })) };
      return { included, cut: isCut ? ['rows'] : undefined };
    },
  };
}

/** Includes these rows by each text of their keys, and by the parts of their keys. */
export async function compareIncludedKeys(world: World, compare: Comparison, doors: Doors, rows: readonly Row[]) {
  const entries = await entriesOf(compare, doors, includingQueries(world.keys).ofLinks);
  await world.topic.read();
  for (const { key, row, text, hasParts } of linksOf(world.keys)) {
    if (!rows.includes(row) || !compare.textsOf(row).includes(text)) continue;
    const { byText, byParts } = entries.find((entry) => entry.key === key)!.included!;
    for (const value of hasParts ? [byText, byParts] : [byText]) compare.byText(row, (value ?? undefined) as Value);
  }
  for (const { key, included } of entries.filter((entry) => entry.key.startsWith('link/none/'))) {
    compare.equal(key, [included!.byText, included!.byParts ?? null], [null, null]);
  }
}

async function compareJoins(world: World, compare: Comparison, doors: Doors, selection: Selection): Promise<void> {
  const { ofRows, ofPaints } = includingQueries(world.keys);
  const join = joinOf(compare, selection);
  const entries = await entriesOf(compare, doors, { ...ofRows, sort: ['n'], limit: 3 });
  compare.rows(
    entries.map(({ key, value }) => [key, value]),
    selection,
  );
  for (const { key, value, included, cut } of entries) compare.equal(key, { included, cut }, join.ofRow(value));
  for (const { key, value } of entries.slice(0, 2)) {
    const include = JSON.stringify(ofRows.include);
    const { included, cut } = await doors.ok<Entry>('GET', '/rpc', { query: { key, include } });
    compare.equal(`the look-up of ${key}`, { included, cut }, join.ofRow(value));
    const named = await doors.ok<Entry>('GET', '/rpc', { query: { key, include: 'paint' } });
    compare.equal(`the relation of ${key}`, named.included, { paint: paintOf(value.color) });
  }
  const client = await doors.avro();
  let count = 0;
  for await (const { value, included, cut } of client.query({ include: ofRows.include, sort: ['n'] })) {
    count += 1;
    compare.equal('an entry on the Avro port', { included, cut }, join.ofRow(value as Value));
  }
  compare.count(count, selection);
  const lists = (await entriesOf(compare, doors, ofPaints)).map(({ included, cut }) => ({ included, cut }));
  compare.equal('the rows of each color', lists, paints.map(join.ofPaint));
}

/** The table includes itself, so this needs no links. */
async function compareRefusal(world: World, compare: Comparison, doors: Doors, self: object, reason: RegExp) {
  const include = { self: { table: (await doors.ok<Tables>('GET', '/tables')).tables[0]!.table, ...self } };
  const answers = [
    await doors.http('GET', '/rpc', { query: { key: world.anchor.texts[0], include: JSON.stringify(include) } }),
    await doors.http('POST', '/rpc/query', { body: { include } }),
  ];
  for (const { status, text } of answers) {
    if (status >= 500 || !reason.test(text)) compare.equal('an include', text, `a refusal with ${reason}`);
  }
}

export const includeReaders: Readonly<Record<string, NodeReader>> = {
  'refused include': async ({ world, compare, doors }) => {
    if (!world.scenario.indexes) await compareRefusal(world, compare, doors, { on: { n: 'n' } }, /index_missing/);
  },
  include: async ({ world, compare, doors }) => {
    if (!world.scenario.include) return;
    await compareIncludedKeys(world, compare, doors, world.keys.rows);
    await compareJoins(world, compare, doors, {});
  },
  'include with a token for a prefix': async ({ world, compare, number }) => {
    if (!world.scenario.include || !world.scenario.tokens) return;
    const doors = world.cluster.doors(number, 'part');
    const { prefix } = world.keys;
    await compareJoins(world, compare, doors, { prefix });
    const entries = await entriesOf(compare, doors, includingQueries(world.keys).ofLinks);
    // The short form of a key, and a key that a schema fills in, may name another row for this token.
    for (const { key, row, text } of linksOf(world.keys)) {
      if (text === row.shortText || row.filledIn !== undefined) continue;
      const value = entries.find((entry) => entry.key === key)!.included!.byText as Value | null;
      compare.equal(row.name, value?.n, compare.valuesOf({ prefix }, [row])[0]?.n);
    }
  },
};
