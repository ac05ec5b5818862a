import type { Included, IncludedTables } from '../../table/api/table-api.ts';
import { namedTopic } from '../topic-in-positions.ts';
import { formatAllPositions } from './session-position.ts';

// These functions write the JSON members that `include` adds to a response. Each text begins with a comma, or is empty
// without `include`.

export function includedMembers(included: Included | undefined): string {
  if (included === undefined) return '';
  return `,"included":${included.json}${included.cut.length === 0 ? '' : `,"cut":${JSON.stringify(included.cut)}`}`;
}

export function positionsMember(included: IncludedTables | undefined): string {
  if (included === undefined) return '';
  // Neither the name of a table nor a position needs escapes.
  const members = included.tables.map(
    (table) => `"${table.name}":"${formatAllPositions(table.positions, namedTopic(table))}"`,
  );
  return `,"positions":{${members.join()}}`;
}
