import { NamedView, type ViewSettings, viewKeyBytes } from '../query/named-view.ts';
import { writeLimits } from '../query/write-rule.ts';
import { type JwtLine, prefixesOf } from '../runtime/access.ts';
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
  const { insert, update, bytesMax, rowsMax, rowBytesMax } = { ...writeLimits, ...view };
  if (insert === undefined) return update?.fields === undefined ? 0 : bytesMax;
  // `rowsMax` does not limit the keys that deleted rows leave behind.
  return hasDeletions ? bytesMax : Math.min(bytesMax, rowsMax * (rowBytesMax + viewKeyBytes));
}

/** Whether end users may write to the table or view. A line that makes administrators of the node is not for them. */
function usersMayWrite(lines: readonly JwtLine[], name: string): boolean {
  const isForAdmins = ({ grants }: JwtLine): boolean =>
    grants.some(({ right, table, prefix, claims }) => right === 'admin' && !table && !prefix && !claims?.length);
  return lines.some((line) => !isForAdmins(line) && prefixesOf(line, 'write', name).length > 0);
}
