import { itemsOf, membersOf } from '../../../formats/json/text.ts';
import { parseTime, remainder, secondNanos } from '../../../formats/times/time.ts';
import type { Zone } from '../../../formats/times/zone.ts';
import { UsageError, type ValuesOf } from '../../../runtime/options/read-options.ts';
import { timeInZone, zoneOf } from '../../moments.ts';
import { askNode, type nodeFlags } from '../../node-request.ts';
import { type filterFlags, filterOf } from '../where.ts';
import type { QueryFlags } from './flags.ts';

// This file implements --zone, with which filters and groups have their times in the local time of that zone.

/** Says which fields of a table hold times. */
export interface TableTimes {
  readonly types?: Readonly<Record<string, string>>;
  readonly timeFields?: readonly string[];
  readonly dateFields?: readonly string[];
}

const withoutOffset = /"\d{4}-\d\d-\d\d([T ][\d:.]+)?"/;
const comparison = /^\$(eq|ne|gte?|lte?|n?in|not)$/;

/** Asks the node which fields of the table hold times. Returns undefined if it has no such table. */
export async function timesOnNode(flags: ValuesOf<typeof nodeFlags>): Promise<TableTimes | undefined> {
  const page = await askNode({ ...flags, table: undefined }, { page: '/tables', query: {} });
  const { tables } = JSON.parse(page) as { tables: readonly (TableTimes & { readonly table: string })[] };
  return tables.find((each) => each.table === (flags.table ?? each.table));
}

/**
 * Converts the local times in a filter to UTC. A local time is one without a UTC offset, and is read in `zone`.
 * `timesOf` is called only if the filter has one. Throws a `UsageError` if a local time is compared with a field that
 * holds neither times nor dates.
 */
export async function filterInZone(
  zone: Zone | undefined,
  where: string,
  timesOf: () => Promise<TableTimes | undefined>,
): Promise<string> {
  if (zone === undefined || !withoutOffset.test(where)) return where;
  const table = await timesOf();
  // If the table is unknown, the query itself will report that.
  if (table === undefined) return where;
  const { types = {}, timeFields = [], dateFields = [] } = table;
  const constant = (field: string, json: string): string => {
    const text = withoutOffset.exec(json)?.[0] === json ? json.slice(1, -1) : '';
    const time = parseTime(/^.{10}[T ]\d\d$/.test(text) ? `${text}:00` : text);
    if (time === undefined || types[field] === 'date' || dateFields.includes(field)) return json;
    if (!timeFields.includes(field) && !/^(time|epoch)/.test(types[field] ?? '')) {
      const remedy = 'Give the field a type in the table\'s "types" (with a broker, in --types), or leave --zone out';
      throw new UsageError(`--zone cannot apply to ${json}, because "${field}" does not compare as a time. ${remedy}`);
    }
    // Convert only the whole seconds with the zone. The fraction of a second is appended again below.
    const localMs = Number((time.nanos - remainder(time.nanos, secondNanos)) / 1_000_000n);
    const fraction = /\.\d+$/.exec(text)?.[0] ?? '';
    return `"${new Date(zone.momentOf(localMs)).toISOString().slice(0, -5)}${fraction}Z"`;
  };
  const adjusted = (json: string, field?: string): string => {
    if (json.startsWith('[')) return `[${itemsOf(json).map((item) => adjusted(item, field))}]`;
    if (!json.startsWith('{')) return field === undefined ? json : constant(field, json);
    const members = membersOf(json).map(([name, value]) => {
      const inner = field ?? (name === '$and' || name === '$or' ? undefined : name);
      const staysUnchanged = field === undefined ? name === '$search' : !comparison.test(name);
      return `${JSON.stringify(name)}:${staysUnchanged ? value : adjusted(value, inner)}`;
    });
    return `{${members}}`;
  };
  return adjusted(where.trim());
}

/** Returns the JSON of --where and --filter for a node's table, with its times in UTC, or undefined without them. */
export async function nodeFilterOf(
  flags: ValuesOf<typeof nodeFlags & typeof filterFlags> & { readonly zone: string | undefined },
): Promise<string | undefined> {
  const zone = flags.zone === undefined ? undefined : zoneOf(flags.zone);
  if (flags.where.length + flags.filter.length === 0) return undefined;
  return filterInZone(zone, filterOf(flags.where, flags.filter), () => timesOnNode(flags));
}

/** Converts the start of each time range in a group's JSON from UTC to the local time of --zone. */
export function groupInZone({ zone: name, every }: QueryFlags, group: string): string {
  if (name === undefined) return group;
  const zone = zoneOf(name);
  const members = membersOf(group).map(([field, json]) => {
    const length = every.find((item) => item.field === field)?.every;
    const startMs =
      typeof length === 'string' && /^"\d{4}-.*Z"$/.test(json) ? Date.parse(json.slice(1, -1)) : Number.NaN;
    const offsetMs = Number.isNaN(startMs) ? 0 : zone.offsetAt(startMs);
    // Detect a range that starts on a date without a time of day. The node groups such dates in UTC, so converting the
    // start to the time zone of --zone could change the day.
    const isDate = !/\d[smh]$/.test(String(length)) && json.endsWith('T00:00:00.000Z"');
    if (offsetMs === 0 || isDate) return `${JSON.stringify(field)}:${json}`;
    return `${JSON.stringify(field)}:"${timeInZone(zone, startMs)}"`;
  });
  return `{${members}}`;
}
