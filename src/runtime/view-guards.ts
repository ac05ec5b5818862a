import { grantsNaming } from './grant-index.ts';
import { groupBy } from './maps.ts';

/**
 * What the configuration demands of the access file. It is plain data, so that it can be sent to the broker's thread.
 */
export interface Guards {
  readonly writes: readonly ViewGuard[];
  readonly issuers: readonly { readonly name: string; readonly sharesSubjects?: boolean | undefined }[];
  /** Lists the views that tell users apart by the claim `sub`, and not by `iss` too, each with its table. */
  readonly subjectViews: readonly (readonly [view: string, table: string])[];
  /** Lists the topics of the tables with `keepFields` or `keepWhere`, whose records have what the tables hide. */
  readonly cutTopics: readonly string[];
}

export const noGuards: Guards = { writes: [], issuers: [], subjectViews: [], cutTopics: [] };

/**
 * Names a table whose fields decide what a view shows. A right to write goes by keys, so whoever has one can choose
 * these fields.
 */
export interface ViewGuard {
  readonly view: string;
  readonly hasClaims: boolean;
  readonly table: string;
  readonly topic: string;
  /**
   * Whether the node takes writes to the table. The embedded broker takes them anyway, from rights without a prefix.
   */
  readonly takesWrites: boolean;
  /** Lists the tables whose rows a writer could reach through the view. */
  readonly reached: readonly string[];
}

/** The members of a `Grant` of the access file that matter here. */
interface Grant {
  readonly right: string;
  readonly table: string | undefined;
  readonly prefix: string;
  readonly claims?: readonly { readonly name: string }[];
}

/** The members of a line of the access file that matter here. Only a line for JWTs has a `condition`. */
interface Entry {
  readonly name: string;
  readonly grants: readonly Grant[];
  readonly condition?: { readonly issuer: string };
}

/** Returns why each of these lines of the access file cannot go with the views. It leaves out those that can. */
export function conflictsOf(entries: readonly Entry[], all: Guards): Map<Entry, string> {
  const guards = all.writes;
  const byTable = groupBy(guards, ({ table }) => table);
  const byTopic = groupBy(guards, ({ topic }) => topic);
  const conflicts = subjectConflictsOf(entries, all);
  for (const entry of guards.length === 0 ? [] : entries) {
    const guard = entry.grants
      .filter((grant) => grants(grant, 'write'))
      .flatMap(({ table }) => (table === undefined ? guards : [byTable, byTopic].flatMap((by) => by.get(table) ?? [])))
      .find((each) => evades(entry, each, entries));
    if (guard === undefined) continue;
    const { table, view, reached, hasClaims } = guard;
    const cure = hasClaims
      ? `If the line is for staff or a service, give it "${reached.map((name) => `read:${name}`).join(' ')}", and no claim in the prefix of that right.`
      : `If all users may see and link to all rows of ${reached.map((name) => `"${name}"`).join(', ')}, say so in the view's "sharedTables".`;
    conflicts.set(
      entry,
      `"${entry.name}" may write to table "${table}", whose fields decide what view "${view}" shows. Even with a prefix, a user could choose these fields to reach the rows of others, or add to them. Remove that right, and let users write through a view (docs/VIEWS.md#writes). ${cure}`,
    );
  }
  return conflicts;
}

/** Finds the lines that give a user the keys or rows of another issuer's user with the same `sub`. */
function subjectConflictsOf(entries: readonly Entry[], { issuers, subjectViews }: Guards): Map<Entry, string> {
  const conflicts = new Map<Entry, string>();
  const views = new Map<string | undefined, string>(subjectViews);
  const uses = (issuers.length < 2 ? [] : entries).flatMap((entry) =>
    entry.grants.flatMap(({ table, prefix, claims = [] }) => {
      const issuer = issuers.find(({ name }) => name === entry.condition?.issuer);
      const has = (claim: string): boolean => claims.some(({ name }) => name === claim);
      if (issuer === undefined || has('iss') || !(has('sub') || views.has(table))) return [];
      const viewed = views.get(table);
      return { entry, issuer, table: viewed ?? table, scope: viewed ?? JSON.stringify([prefix, claims]) };
    }),
  );
  for (const alike of groupBy(uses, ({ scope }) => scope).values()) {
    for (const { entry, issuer, table } of alike) {
      const other = alike.find(
        (each) =>
          each.issuer !== issuer &&
          !(each.issuer.sharesSubjects && issuer.sharesSubjects) &&
          (table ?? each.table) === (each.table ?? table),
      );
      if (other === undefined) continue;
      conflicts.set(
        entry,
        `issuers "${issuer.name}" and "${other.issuer.name}" may give two users the same "sub", who would then share their rows of "${table ?? other.table ?? '*'}". Give each issuer its own prefix, or let the view test the claim "iss" too. If one "sub" never names two users, give both issuers "sharesSubjects: true".`,
      );
    }
  }
  return conflicts;
}

/** Whether the line's right to write lets a client read or add rows that the view keeps from it. */
function evades(entry: Entry, guard: ViewGuard, entries: readonly Entry[]): boolean {
  const writes = [
    ...grantsFor(entry, 'write', guard.table).filter((grant) => guard.takesWrites || isWhole(grant)),
    ...grantsFor(entry, 'write', guard.topic).filter(isWhole),
  ];
  if (writes.length === 0) return false;
  const issuer = entry.condition?.issuer;
  const readsAll = guard.reached.every((table) => grantsFor(entry, 'read', table).some(isWhole));
  // A token of the file that writes the whole table is a service. It has no claims, and so cannot use such a view.
  if (writes.some(isWhole)) return guard.hasClaims && issuer !== undefined && !readsAll;
  if (guard.hasClaims) return !readsAll || writes.some(({ claims }) => claims?.length);
  // A JWT has the rights of all lines that match it.
  const own = issuer === undefined ? [entry] : entries.filter((each) => each.condition?.issuer === issuer);
  return !readsAll && own.some((each) => grantsFor(each, 'read', guard.view).length > 0);
}

function grantsFor(entry: Entry, right: 'read' | 'write', table: string): Grant[] {
  return [table, undefined].flatMap((name) => grantsNaming(entry.grants, name)).filter((each) => grants(each, right));
}

function grants(grant: Grant, right: 'read' | 'write'): boolean {
  return grant.right === right || grant.right === 'admin';
}

function isWhole({ prefix, claims }: Grant): boolean {
  return prefix === '' && !claims?.length;
}
