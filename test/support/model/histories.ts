import type { Doors, Query } from './doors.ts';
import type { World } from './world.ts';

export interface VersionJson {
  readonly partition: number;
  readonly offset: number;
  readonly [member: string]: unknown;
}

/** Reads all pages of a history. */
export async function historyAt(
  doors: Doors,
  query: Query,
): Promise<{ versions: VersionJson[]; mayBeCompacted: boolean }> {
  const versions: VersionJson[] = [];
  for (let pages = 0, after: string | undefined; pages < 1_000; pages += 1) {
    type Page = { versions: VersionJson[]; after?: string; mayBeCompacted: boolean };
    const page = await doors.ok<Page>('GET', '/rpc/history', { query: { ...query, after } });
    versions.push(...page.versions);
    after = page.after;
    if (after === undefined) return { versions, mayBeCompacted: page.mayBeCompacted };
  }
  throw new Error('the history does not end');
}

/** The history of each row that has a value must be its records in the log, and begin with that value. */
export async function compareHistories(world: World, number: number): Promise<void> {
  const doors = world.cluster.doors(number);
  // The broker may still be removing records.
  if (world.isCompacted) return;
  const placesOf = (records: readonly Pick<VersionJson, 'partition' | 'offset'>[]): string =>
    String(
      records.toSorted((a, b) => a.partition - b.partition).map(({ partition, offset }) => `${partition}:${offset}`),
    );
  for (const row of world.keys.rows) {
    const { value } = world.model.get(row);
    if (value === undefined) continue;
    const { versions } = await historyAt(doors, { key: row.texts[0], limit: 5 });
    const found = placesOf(versions);
    const expected = placesOf(world.recordsOf(row).toReversed());
    if (found !== expected) world.model.disagree(row.name, 'history', `${found} instead of ${expected}`);
    const stray = versions.flatMap((version) => world.strayFieldsAt(number, version.value as object | undefined));
    if (stray.length > 0) world.model.disagree(row.name, 'history', `it has ${stray}, which is not in keepFields`);
    if (!versions[0]?.current || (versions[0].value as typeof value | undefined)?.n !== value.n) {
      world.model.disagree(row.name, 'history', `it begins with ${JSON.stringify(versions[0])}`);
    }
  }
}
