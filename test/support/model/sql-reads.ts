import { isShortForm } from '../generators/counts.ts';
import { Comparison } from './comparison.ts';
import type { Doors } from './doors.ts';
import { tableAt } from './readers.ts';
import type { Value } from './value-kinds.ts';
import { colors, type World } from './world.ts';

/** Returns each row as its key and its fields. */
async function rowsOf(doors: Doors, rest = '', ...parameters: string[]): Promise<[string, Value][]> {
  type Result = { columns: { name: string; type: string }[]; rows: unknown[][] };
  const body = { sql: `SELECT * FROM "${(await tableAt(doors)).table}" ${rest}`, parameters };
  const { columns, rows } = await doors.ok<Result>('POST', '/rpc/sql', {
    query: { consistency: 'linearizable' },
    body,
  });
  // With `types`, the colors that are times are shown in UTC, and the others are in `_unfit`.
  const asWritten = (cell: unknown, type: string): unknown =>
    type.startsWith('timestamp') ? colors.find((color) => Date.parse(color) === Date.parse(`${cell}`)) : cell;
  return rows.map((row) => {
    const cells = columns.map(({ name, type }, i) => [name, asWritten(row[i], type)] as const);
    const fields = cells.filter(([name]) => !name.startsWith('_'));
    const { _key, _unfit } = Object.fromEntries(cells);
    return [_key as string, { ...Object.fromEntries(fields), ...(_unfit as object | null) } as unknown as Value];
  });
}

/**
 * Compares SQL with the model. Each node and token takes a process of its own, so only the last node is asked, and the
 * short form asks only with one token, in the scenario that has nearly all features.
 */
export async function compareSql(world: World): Promise<void> {
  const { cluster, scenario, keys, model } = world;
  if (scenario.viewsOnly) return;
  if (isShortForm && (!scenario.swap || !scenario.tokens || world.isCompacted)) return;
  const number = cluster.numbers.at(-1)!;
  const reader = `SQL at ${number}`;
  const doors = cluster.doors(number);
  const compare = Comparison.of(world, reader, number);
  try {
    const rows = await rowsOf(doors);
    compare.rows(rows);
    const [key] = rows.reduce((newest, row) => (row[1].n > newest[1].n ? row : newest));
    compare.equal(
      'a look-up',
      await rowsOf(doors, 'WHERE _key = $1', key),
      rows.filter(([each]) => each === key),
    );
    if (scenario.tokens && !isShortForm) {
      compare.rows(await rowsOf(cluster.doors(number, 'part')), { prefix: keys.prefix });
    }
  } catch (error) {
    model.disagree('a read', reader, `${error}`);
  }
}
