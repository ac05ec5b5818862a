import type { Login } from './cluster.ts';
import { Comparison } from './comparison.ts';
import type { Doors } from './doors.ts';
import type { Row } from './key-kinds.ts';
import { paints } from './links.ts';
import type { NodeReader } from './readers.ts';
import { pages } from './rights-responses.ts';
import type { Scenario } from './scenarios.ts';
import type { Value } from './value-kinds.ts';
import type { World } from './world.ts';

// Nodes have views of the model's table if they have a file and tokens, and keep the whole table.

/** The colors that the claims of the token `viewer` name. */
export const ownColor = 'red';
const ownColors = ['green', 'blue'];

/** All rows of the model fit into this, and `rowBytesMax` allows a row that does not. */
export const viewBytesMax = 16_000;

export function hasViews({ file, tokens }: Scenario): boolean {
  return file && tokens;
}

/** A view may only include a relation that lists its fields. */
export const viewRelations = { shade: { table: 'links', key: 'color', fields: ['color'] } };

/** A node refuses a configuration with inserts into a table that has other keys. */
export function takesInserts({ keys }: Scenario): boolean {
  return !/window|float|double|avro|protobuf|connect/.test(keys);
}

/** Without `sharedTables`, the views take no writes, as those of a table with `keep: rows` must. */
export function viewsOf(scenario: Scenario, sharedTables?: readonly string[]): object {
  const { include } = scenario;
  const rules = (field: string) =>
    sharedTables && {
      // The model also writes fields that have no type.
      update: { fields: [field], nested: [field] },
      delete: {},
      bytesMax: viewBytesMax,
      ...(sharedTables.length > 0 && { sharedTables }),
    };
  const insert = { fields: ['n'], nested: ['n'], set: { color: { $claim: 'paint.color' } } };
  const ownRules = sharedTables && { ...rules('n'), ...(takesInserts(scenario) && { insert }) };
  const relations = include && { relations: Object.keys(viewRelations) };
  return {
    mine: { table: 'rows', where: { color: { $claim: 'paint.color' } }, fields: ['n'], ...ownRules },
    ours: {
      table: 'rows',
      where: { color: { $in: { $claim: 'colors' } } },
      fields: ['n', 'color'],
      ...relations,
      ...rules('n'),
    },
    hues: { table: 'rows', fields: ['color'], ...rules('color') },
  };
}

export const viewer: Login = {
  claims: { paint: { color: ownColor }, colors: ownColors },
  rights: ['mine', 'ours', 'hues'].flatMap((view) => [`read:${view}`, `write:${view}`]),
};

/** The user of the token `viewer`, logged in for another company. */
export const viewerElsewhere: Login = { ...viewer, claims: { sub: 'viewer', paint: { color: 'green' } } };

/** The filter and the projection of each view. A row outside the view is undefined. */
export const shownBy: Readonly<Record<string, (value: Value) => object | undefined>> = {
  mine: ({ n, color }) => (color === ownColor ? { n } : undefined),
  ours: ({ n, color }) => (ownColors.includes(color) ? { n, color } : undefined),
  hues: ({ color }) => ({ color }),
};

/** Each write has a new `n`, so a live result of `hues` must stay silent for some of them. */
export const liveViewQueries = {
  mine: { table: 'mine', sort: ['-n'], limit: 2 },
  ours: { table: 'ours', group: { by: ['color'], values: { sum: { $sum: 'n' } } } },
  hues: { table: 'hues' },
};

interface Entry {
  readonly key: string;
  readonly value?: object;
  readonly included?: object;
  readonly status?: number;
}

async function listed(doors: Doors, query: Record<string, string | number>): Promise<Entry[]> {
  const all = await pages(doors, '/rpc/query', { limit: 4, ...query });
  const failed = all.find(({ status }) => status !== 200);
  if (failed !== undefined) throw new Error(JSON.stringify(failed.body));
  return all.flatMap(({ body }) => body.entries!);
}

function compareShown(compare: Comparison, what: string, found: [string, unknown][], expected: [string, unknown][]) {
  compare.equal(what, [found.length, Object.fromEntries(found)], [expected.length, Object.fromEntries(expected)]);
}

/** Reads these rows through each view, by each of their texts. */
export async function lookUpInViews(world: World, number: number, rows: readonly Row[]): Promise<void> {
  const compare = Comparison.of(world, `look-ups in views at ${number}`, number);
  const doors = world.cluster.doors(number, 'viewer');
  // A key that a schema fills in may name another row.
  const certain = rows.filter(({ filledIn }) => filledIn === undefined);
  const asked = certain.flatMap((row) => compare.textsOf(row).map((text) => ({ row, text })));
  const body = { keys: asked.map(({ text }) => text) };
  for (const [table, show] of Object.entries(shownBy)) {
    const { values } = await doors.ok<{ values: Entry[] }>('POST', '/rpc/batch', { query: { table }, body });
    for (const [i, { row, text }] of asked.entries()) {
      const { value } = world.model.get(row);
      const found = values[i]!.value ?? values[i]!.status;
      compare.equal(row.name, [table, text, found], [table, text, (value && show(value)) ?? 404]);
    }
  }
}

/** Reads each view by look-ups, pages, a count, a search and an include. */
export const readViews: NodeReader = async ({ world, compare, number }) => {
  const { scenario, cluster, keys, model } = world;
  if (!hasViews(scenario)) return;
  const doors = cluster.doors(number, 'viewer');
  await lookUpInViews(world, number, keys.rows);
  for (const [table, show] of Object.entries(shownBy)) {
    const shownOf = (row: Row) => model.get(row).value && show(model.get(row).value!);
    const expected = keys.rows.flatMap((row): [string, object][] => (shownOf(row) ? [[row.name, shownOf(row)!]] : []));
    const named = (all: Entry[]) => all.map(({ key, value }): [string, unknown] => [keys.nameOfText(key), value]);
    compareShown(compare, `the rows of ${table}`, named(await listed(doors, { table })), expected);
    // Only `hues` shows this text. `mine` has it in a hidden field.
    const found = named(await listed(doors, { table, where: '{"$search":"RÉD"}' }));
    const red = expected.filter(([, shown]) => (shown as Value).color === 'red');
    compareShown(compare, `a search in ${table}`, found, red);
    const { count } = await doors.ok<{ count: number }>('GET', '/rpc/query', { query: { table, count: true } });
    compare.equal(`the count of ${table}`, count, expected.length);
  }
  if (!scenario.include) return;
  for (const { key, value, included } of await listed(doors, { table: 'ours', include: 'shade' })) {
    const { color } = value as Value;
    compare.equal(`the include of ${key}`, included, { shade: paints.includes(color) ? { color } : null });
  }
};
