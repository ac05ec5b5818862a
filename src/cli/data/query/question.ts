import { itemsOf, membersOf } from '../../../formats/json/text.ts';
import type { Hint } from '../../../query/hints/field-check.ts';
import { queryLimitMax } from '../../../query/query.ts';
import { UsageError } from '../../../runtime/options/read-options.ts';
import { typedFlag } from '../../../runtime/shell-words.ts';
import { printable } from '../../../runtime/terminal-text.ts';
import { counted } from '../../../runtime/with-commas.ts';
import { zoneOf } from '../../moments.ts';
import { includeOf } from '../includes.ts';
import { filterOf, notJsonNote, sinceNotes } from '../where.ts';
import { defaultLimit, type QueryFlags } from './flags.ts';
import { filterInZone, groupInZone, type TableTimes, timesOnNode } from './zoned.ts';

/** The query that the flags describe. */
export interface Question {
  /** The member of the response that has the result. */
  readonly kind: 'entries' | 'groups' | 'count';
  /** The names of the columns. For entries, an empty list means every field that any value has. */
  readonly columns: readonly string[];
  /** The most entries or groups to print, across all pages. */
  readonly limit: number;
  /**
   * Returns the JSON query for the next page, given that `found` items have arrived so far. The members of `more` are
   * added to the query.
   */
  body(found: number, more: object): string;
  /**
   * Converts the JSON of an entry or a group into the JSON to print. With --zone, the time ranges of a group are
   * converted to local time.
   */
  shown(item: string): string;
}

/** The parsed response to a query. It holds one page of the result, or the combination of several pages. */
export interface Answer {
  /** The JSON of each entry or group. If the query asks for a count, the only item is that number. */
  readonly items: readonly string[];
  readonly after: string | undefined;
  readonly hasNotJson: boolean;
  /**
   * For a table with a row for each record, the time from which no record is missing. Older records may be gone. It is
   * undefined for other tables.
   */
  readonly completeSince: string | undefined;
  /** The index that the node used, or undefined if it used none. */
  readonly index: string | undefined;
  readonly examined: number;
  readonly hints: readonly Hint[];
}

const operators = ['sum', 'avg', 'min', 'max'] as const;

/** The facts about the source of the rows that --zone needs. */
interface ZoneFacts {
  timesOf(): Promise<TableTimes | undefined>;
  /** Whether --since or --until is given. */
  readonly hasBounds: boolean;
}

/** Builds the query that the flags describe. Rejects with a `UsageError` if they cannot be combined. */
export async function questionOf(
  flags: QueryFlags,
  { timesOf, hasBounds }: ZoneFacts = { timesOf: () => timesOnNode(flags), hasBounds: false },
): Promise<Question> {
  const { limit = defaultLimit, prefix } = flags;
  if (flags.csv && flags.json) throw new UsageError('--csv and --json exclude each other');
  if (flags.csv && flags.live) throw new UsageError('CSV holds one result, so --live goes without --csv. Use --json');
  if (flags.live && limit > queryLimitMax) throw new UsageError(`with --live, --limit may be up to ${queryLimitMax}`);
  const searches = flags.search.map(($search) => JSON.stringify({ $search }));
  const given = filterOf([...flags.where, ...searches], flags.filter);
  const zone = flags.zone === undefined ? undefined : zoneOf(flags.zone);
  const { kind, columns, members } = shapeOf(flags, hasBounds);
  const include = includeOf(flags.include);
  if (include !== undefined && kind !== 'entries') {
    throw new UsageError('--include adds rows to entries, so it goes without --count, --group, --sum and the like');
  }
  const where = await filterInZone(zone, given, timesOf);
  const included = include === undefined ? '' : `"include":${include.json},`;
  const body = (found: number, more: object): string => {
    // Ask for one item more than --limit allows. If it arrives, the command can tell the user that the result was cut
    // short.
    const page = kind === 'count' ? {} : { limit: Math.min(queryLimitMax, limit + 1 - found) };
    // The filter stays text, so that its numbers keep their digits.
    return `{"where":${where},${included}${JSON.stringify({ prefix, ...members, ...page, ...more }).slice(1)}`;
  };
  return { kind, columns, limit, body, shown: (item) => (kind === 'groups' ? groupInZone(flags, item) : item) };
}

function shapeOf(
  flags: QueryFlags,
  hasBounds: boolean,
): Pick<Question, 'kind' | 'columns'> & { readonly members: object } {
  const sort = flags.sort.flat();
  const fields = flags.fields.flat();
  const order = sort.length > 0 ? { sort } : {};
  const hasFilter = hasBounds || flags.where.length + flags.filter.length > 0;
  if (flags.zone !== undefined && !hasFilter && flags.every.every(({ every }) => typeof every === 'number')) {
    throw new UsageError('--zone goes with a length of time in --every, such as --every ts=1d, or with a filter');
  }
  if (flags.group.length > 0 || flags.every.length > 0 || operators.some((operator) => flags[operator].length > 0)) {
    if (fields.length > 0) {
      throw new UsageError(
        'groups have no --fields: choose their columns with --group, --count, --sum, --avg, --min and --max',
      );
    }
    const { columns, group } = groupOf(flags);
    const unknown = sort.map((name) => name.replace(/^-/, '')).find((name) => !columns.includes(name));
    if (unknown === undefined) return { kind: 'groups', columns, members: { group, ...order } };
    throw new UsageError(`the groups have no column ${JSON.stringify(unknown)}; --sort takes ${columns.join(', ')}`);
  }
  if (!flags.count) {
    return { kind: 'entries', columns: fields, members: { ...order, ...(fields.length > 0 && { fields }) } };
  }
  if (sort.length > 0 || fields.length > 0 || flags.limit !== undefined) {
    throw new UsageError('--count goes without --sort, --fields and --limit, unless there is a --group');
  }
  return { kind: 'count', columns: ['count'], members: { count: true } };
}

/**
 * Returns the `group` of the query and the names of its columns. Computed columns get names such as `sum_price`, which
 * need no quotes in a shell.
 */
function groupOf(flags: QueryFlags): { readonly columns: readonly string[]; readonly group: object } {
  const ranges = flags.every.map((item) => (typeof item.every === 'number' ? item : { ...item, zone: flags.zone }));
  const ranged = ranges.map(({ field }) => field);
  const plain = [...new Set(flags.group.flat())].filter((field) => !ranged.includes(field));
  const by = [...ranges, ...plain];
  const computed = operators.flatMap((operator) =>
    [...new Set(flags[operator].flat())].map((field) => [`${operator}_${field}`, { [`$${operator}`]: field }] as const),
  );
  const counted = flags.count || computed.length === 0 ? [['count', { $count: {} }] as const] : [];
  const columns = [...ranged, ...plain];
  const values: Record<string, object> = {};
  for (const [wanted, value] of [...counted, ...computed]) {
    let name: string = wanted;
    // Make the name unique, because a field of --group may have the same name.
    while (columns.includes(name)) name += '_';
    columns.push(name);
    values[name] = value;
  }
  return { columns, group: { ...(by.length > 0 && { by }), values } };
}

/** Parses the JSON body of a node's response to the query. */
export function answerOf({ kind, shown }: Question, json: string): Answer {
  const members = new Map(membersOf(json));
  const result = members.get(kind) ?? '';
  return {
    items: kind === 'count' ? [result] : itemsOf(result).map(shown),
    after: JSON.parse(members.get('after') ?? 'null') ?? undefined,
    hasNotJson: members.has('notJson'),
    completeSince: JSON.parse(members.get('completeSince') ?? 'null') ?? undefined,
    index: JSON.parse(members.get('index') ?? 'null') ?? undefined,
    examined: Number(members.get('examined') ?? 0),
    hints: JSON.parse(members.get('hints') ?? '[]'),
  };
}

/**
 * Returns the remarks to print with a query's result: the node's hints, a warning if some values are not JSON, and a
 * warning if the table keeps only the newest records. The callers add the remarks about an empty or truncated result.
 */
export function notesOn({ hints, hasNotJson, completeSince }: Answer): string[] {
  return [...hints.map(hintLine), ...(hasNotJson ? [notJsonNote] : []), ...sinceNotes(completeSince)];
}

export function hintLine({ code, message, remedy }: Hint): string {
  if (code === 'conditions_joined') return `${printable(message)} Write --where before each condition.`;
  if (remedy === undefined) return printable(message);
  return printable(`${remedy.reason} Use ${typedFlag('where', remedy.where)} in place of the search.`);
}

/** Returns a note on how many rows the node examined for all pages, and with which index. */
export function workNote(pages: readonly Pick<Answer, 'index' | 'examined'>[]): string {
  const examined = pages.reduce((sum, page) => sum + page.examined, 0);
  const indexes = [...new Set(pages.flatMap(({ index }) => index ?? []))];
  const how = indexes.length === 0 ? 'without an index' : `with the index on ${printable(indexes.join(' or '))}`;
  return `Examined ${counted(examined, 'row')} ${how}.`;
}
