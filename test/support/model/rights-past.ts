import type { Doors } from './doors.ts';
import { type PastAnswer, pastAt } from './pasts.ts';
import type { KeySpace, RightsCase } from './rights-cases.ts';
import { expecting, http, type Probe } from './rights-probes.ts';
import { items } from './rights-tables.ts';

/** Leaves out the positions, the times and the order of the log, which the law does not cover. */
export function lawful({ rows, result, writes, code }: PastAnswer) {
  const { since, until, written, notes, ...rest } = result ?? {};
  return {
    ...rest,
    code,
    rows: rows.toSorted((a, b) => a.key.localeCompare(b.key)),
    notes: notes?.filter((note) => note.code !== 'contradicted'),
    writes: writes?.bars.reduce((sum, bar) => sum + bar.writes, 0),
  };
}

async function fromStart(doors: Doors, what: 'diff' | 'undo', body: object) {
  const { result } = await pastAt(doors, 'diff', { since: '1970-01-01', limit: 0 });
  return lawful(await pastAt(doors, what, { since: result?.since.position ?? '1d', ...body }));
}

export function pastReads(keys: KeySpace, { keep, maxAge, keepWhere }: RightsCase): Probe[] {
  const diff = (body: object): Probe => ({
    name: `a diff with ${JSON.stringify(body)}`,
    send: (doors) => fromStart(doors, 'diff', body),
  });
  type Lawful = ReturnType<typeof lawful>;
  const plan: Probe = { name: 'the plan of an undo', send: (doors) => fromStart(doors, 'undo', {}) };
  const refused = (probe: Probe) => expecting(probe, 'a refusal', ({ code }: Lawful) => code === 'parameter_invalid');
  if (keepWhere) {
    return [refused(diff({})), http('GET', '/rpc/past', { query: { key: keys.own(1).text, asOf: '0s' } }, 400)];
  }
  return [
    expecting(diff({}), 'its own rows', ({ counts }: Lawful) => counts?.added === items.stored.length),
    ...[{ $search: 'secret' }, { salary: { $gt: 0 } }].map((where) => diff({ where })),
    ...[{ fields: ['city'], only: ['added'] }, { fields: ['salary'] }, { only: ['changed', 'deleted', 'unknown'] }].map(
      diff,
    ),
    maxAge && !keep
      ? refused(plan)
      : expecting(plan, 'its own rows', ({ actions, code }: Lawful) =>
          keep ? code === 'read_only' : actions!.added > 0,
        ),
    http('GET', '/rpc/past', { query: { key: keys.foreign(1)[0]!.text, asOf: '0s' } }, 403),
  ];
}

/** Deletes all that the token has ever written, and undoes that. */
export function undos({ keep, maxAge }: RightsCase): Probe[] {
  const send = async (doors: Doors) => {
    const { result: all } = await pastAt(doors, 'diff', { since: '1970-01-01', limit: 0 });
    const range = { since: all.since.position, until: all.until.position, write: true };
    const first = await pastAt(doors, 'undo', { ...range, deleteAdded: true, ifRecords: 0 });
    const { since, until } = first.result.written!;
    const second = await pastAt(doors, 'undo', { since, until, write: true });
    return [first.result.actions.delete, second.result.actions.restore];
  };
  const holds = ([deleted, restored]: number[]): boolean => deleted! > 0 && restored === deleted;
  return keep || maxAge ? [] : [expecting({ name: 'an undo, and its undo', send }, 'all rows back', holds)];
}
