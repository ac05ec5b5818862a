import { guardAdvice, unguardedKeyPaths } from '../query/hints/shadowed-keys.ts';
import { parseIncludes } from '../query/include.ts';
import { type Includable, type PlannedInclude, planIncludes, Relations } from '../query/include-plan.ts';
import { NamedView, type ViewSettings, viewKeyBytes } from '../query/named-view.ts';
import { overlap, writeLimits } from '../query/write-rule.ts';
import { type JwtLine, prefixesOf } from '../runtime/access.ts';
import { includableOf } from './includable.ts';
import { type TableSettings, takesWrites } from './table-settings.ts';

/** Returns a warning for each table without `sizeMax` that end users may write to, directly or through a view. */
export function sizeWarnings(lines: readonly JwtLine[], tables: readonly TableSettings[]): string[] {
  const isWritten = ({ name, views = [] }: TableSettings): boolean =>
    usersMayWrite(lines, name) ||
    views.some((view) => (view.insert ?? view.update) !== undefined && usersMayWrite(lines, view.name));
  return tables
    .filter((table) => table.sizeMax === undefined && takesWrites(table) && isWritten(table))
    .map(
      ({ name }) =>
        `ACCESS_FILE lets JWTs write to table "${name}", so one user can fill the node's memory and stop all writes. Give the table a "sizeMax".`,
    );
}

/** Returns a warning for each table whose `sizeMax` one end user can reach, directly or through its views. */
export function shareWarnings(lines: readonly JwtLine[], tables: readonly TableSettings[]): string[] {
  return tables.flatMap((table) => {
    const { name, sizeMax, views = [] } = table;
    if (sizeMax === undefined || !takesWrites(table)) return [];
    if (usersMayWrite(lines, name)) {
      return `One user can fill table "${name}", even with a prefix in ACCESS_FILE, and so stop the writes of all others. To give each user a share, let them write through a view with "bytesMax" instead.`;
    }
    const hasDeletions = views.some((view) => view.delete !== undefined);
    // The access file may not be at hand, but only end users have claims.
    const growing = views.filter(
      (view) => shareOf(view, hasDeletions) > 0 && (new NamedView(view).hasClaims || usersMayWrite(lines, view.name)),
    );
    if (growing.reduce((bytes, view) => bytes + shareOf(view, hasDeletions), 0) < sizeMax) return [];
    const names = growing.map((view) => `"${view.name}"`).join(', ');
    return `One user can fill table "${name}" through ${names}, and so stop the writes of all others. Give each such view a "bytesMax" far below the table's "sizeMax".`;
  });
}

/** Returns the bytes that one user can add to a table through the view. */
function shareOf(view: ViewSettings, hasDeletions: boolean): number {
  const { insert, update, bytesMax = Number.POSITIVE_INFINITY, rowsMax, rowBytesMax } = { ...writeLimits, ...view };
  if (insert === undefined) return update?.fields === undefined ? 0 : bytesMax;
  // `rowsMax` does not limit the keys that deleted rows leave behind.
  return hasDeletions ? bytesMax : Math.min(bytesMax, rowsMax * (rowBytesMax + viewKeyBytes));
}

/** Returns a warning for each table that end users may write to, and each view with claims that trusts its fields. */
export function trustWarnings(lines: readonly JwtLine[], tables: readonly TableSettings[]): string[] {
  const written = tables.filter((table) => takesWrites(table) && usersMayWrite(lines, table.name));
  if (written.length === 0) return [];
  const find = (name: string): Includable => {
    const found = tables.find((table) => table.name === name)!;
    return includableOf(found, new Relations(found.relations));
  };
  return tables.flatMap(({ name: own, views = [] }) =>
    views
      .filter((view) => new NamedView(view).hasClaims)
      .flatMap(({ name: view, relations }) => {
        const includes = relations.length === 0 ? [] : parseIncludes(JSON.stringify(relations));
        const trusted = [own, ...trustedBy(planIncludes(includes, find(own), find))];
        return written
          .filter(({ name }) => trusted.includes(name))
          .map(
            ({ name }) =>
              `ACCESS_FILE lets JWTs write to table "${name}", whose fields decide what view "${view}" shows to whom. Even with a prefix, a user can change these fields to reach other users' rows or add to them. Remove that right, and let users write through a view instead (docs/VIEWS.md#writes).`,
          );
      }),
  );
}

/** Returns a warning for each view whose users can write a field that a view would read in place of the row's key. */
export function posingWarnings(tables: readonly TableSettings[]): string[] {
  return tables.flatMap(({ views = [] }) =>
    views.flatMap(({ name, insert, update }) => {
      const written = [...(insert?.fields ?? []), ...(update?.fields ?? [])];
      const isWritten = (field: string): boolean => written.some((each) => overlap(each, field));
      if (!isWritten('$record.key')) return [];
      for (const other of views) {
        const path = unguardedKeyPaths(new NamedView(other).where.example).find((each) => isWritten(each.name));
        if (path === undefined) continue;
        return `Users of view "${name}" can write "${path.name}", which "where" of view "${other.name}" then reads instead of the row's key. So they can put rows into the view of others. ${guardAdvice(path)}`;
      }
      return [];
    }),
  );
}

/** Lists the included tables whose fields select rows. A plain look-up by key trusts no field of the row it finds. */
function trustedBy(plan: readonly PlannedInclude<Includable>[]): string[] {
  return plan.flatMap(({ link, where, source, include }) =>
    link.by === 'on' || where !== undefined || include.length > 0 ? [source.name, ...trustedBy(include)] : [],
  );
}

/** Whether end users may write to the table or view. A line that makes administrators of the node is not for them. */
function usersMayWrite(lines: readonly JwtLine[], name: string): boolean {
  const isForAdmins = ({ grants }: JwtLine): boolean =>
    grants.some(({ right, table, prefix, claims }) => right === 'admin' && !table && !prefix && !claims?.length);
  return lines.some((line) => !isForAdmins(line) && prefixesOf(line, 'write', name).length > 0);
}
