import { allOfLog, type LogAnswer, logAnswerOf } from '../clients/log-lines.ts';
import type { Doors } from './doors.ts';
import type { World } from './world.ts';

export function logAt(doors: Doors, query: object): Promise<LogAnswer> {
  return allOfLog(async (body) => {
    const { status, text } = await doors.http('POST', '/rpc/log', { body });
    return logAnswerOf(status, text);
  }, query);
}

/** A query over the log must find each row's value by its number, at the place of a record of that row. */
export async function compareLog(world: World, number: number): Promise<void> {
  // The broker may still be removing records.
  if (world.isCompacted) return;
  const { entries, code } = await logAt(world.cluster.doors(number), { limit: 500, fields: ['n', 'after.n'] });
  if (world.strayFieldsAt(number, { unkept: 1 }).length > 0) {
    if (code !== 'topic_unreadable') world.model.disagree('all', 'log', 'a table with keepFields has not refused');
    return;
  }
  const byPlace = new Map(entries.map(({ key, value }) => [key, ((value.after ?? value) as { n?: number }).n]));
  for (const row of world.keys.rows) {
    for (const { partition, offset, value } of world.recordsOf(row)) {
      const place = `${partition}:${offset}`;
      const n = world.model.get(row).value?.n;
      const isCurrent = value !== null && n !== undefined && world.values.decode(value).n === n;
      if (!byPlace.has(place)) world.model.disagree(row.name, 'log', `it lacks ${place} (${code})`);
      else if (isCurrent && byPlace.get(place) !== n) world.model.disagree(row.name, 'log', `${place} lacks n=${n}`);
    }
  }
}
