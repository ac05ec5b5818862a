import type { UndoSummary, WritesOverTime } from '../../../src/query/past.ts';
import type { Doors } from './doors.ts';
import type { World } from './world.ts';

interface Side {
  readonly value: { readonly n?: number };
  readonly [member: string]: unknown;
}

export interface PastRow {
  readonly key: string;
  readonly change: string;
  readonly action?: string;
  readonly unproven?: true;
  readonly before?: Side;
  readonly after?: Side;
  readonly [member: string]: unknown;
}

export interface PastAnswer {
  readonly rows: PastRow[];
  readonly writes?: WritesOverTime;
  /** The result is undefined after an error, which `code` names. */
  readonly result: UndoSummary;
  readonly code?: string;
  readonly detail?: string;
}

export async function pastAt(doors: Doors, what: 'diff' | 'undo', body: object, table?: string): Promise<PastAnswer> {
  const request = { query: { table }, body: { limit: 1_000_000, ...body } };
  const { status, text } = await doors.http('POST', `/rpc/${what}`, request);
  const lines =
    status === 200
      ? text
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line))
      : [{ error: JSON.parse(text) }];
  const { writes, result, error } = Object.assign({}, ...lines);
  return { rows: lines.flatMap(({ row }) => row ?? []), writes, result, code: error?.code, detail: error?.detail };
}

/** The past at the end of the log must be the present. */
export async function comparePast(world: World, number: number): Promise<void> {
  const doors = world.cluster.doors(number);
  // The broker may still be removing records.
  if (world.isCompacted) return;
  const { rows, result, code } = await pastAt(doors, 'diff', { since: '1970-01-01' });
  if (result === undefined) return world.model.disagree('all', 'diff', `it has failed with ${code}`);
  const hasLosses = result.hasLostRecords || result.notes.some((note) => note.code === 'changes_lost');
  for (const row of world.keys.rows) {
    const { value } = world.model.get(row);
    if (value === undefined || world.isExpiring(row)) continue;
    const isListed = rows.some(({ after }) => after?.value.n === value.n);
    if (!isListed && !hasLosses && result.counts.unknown === 0) {
      world.model.disagree(row.name, 'diff', 'it lacks the row');
    }
    const { text } = await doors.http('GET', '/rpc/past', {
      query: { key: row.texts[0], asOf: result.until.position },
    });
    const found = JSON.parse(text);
    if (found.value?.n !== value.n && found.code !== 'past_unknown') world.model.disagree(row.name, 'past', text);
  }
  const stray = rows.flatMap(({ after }) => world.strayFieldsAt(number, after?.value));
  if (stray.length > 0) world.model.disagree('all', 'diff', `it has ${stray}, which is not in keepFields`);
}
