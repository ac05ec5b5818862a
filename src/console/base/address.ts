// Parses and builds the URL hash, which decides what a page shows. Its values stay percent-encoded, because keys may
// have any bytes.

import { relativeTime, translated } from '../../query/short-filter.ts';
import { keyText } from './api.ts';

/** These parameters say how `bitacora explore` reads a topic. */
export const settingNames = ['keyFormat', 'valueFormat', 'rows', 'types'] as const;
const names = [
  'prefix',
  'search',
  'filter',
  'time',
  'from',
  'to',
  'split',
  'every',
  'series',
  'sort',
  'columns',
  'fields',
  'after',
  'key',
  'tab',
  'zone',
  'sql',
  'log',
  'topics',
  'author',
  'header',
  'changed',
  'only',
  ...settingNames,
] as const;

/**
 * The parsed address. `columns` lists the fields with cards, `fields` the shown columns,
 * `time` is the field of the histogram, and `every` is the length of its bars. `log` is set if the rows
 * are to come from the log, and `topics` has the names that the Search page reads. On the page Changes, `time` is
 * set if the page shows the past, and `author`, `header`, `changed` (fields) and `only` (kinds) narrow that.
 * `series` is a JSON array of the values that split the bars, if the user has chosen them.
 */
export type Place = Record<'table' | (typeof names)[number], string>;

export const unfiltered = { search: '', filter: '', from: '', to: '', sort: '', after: '' };

/**
 * Parses `#/PAGE/TABLE?PARAMETERS`. The filter is in `q`. Old links have it in `filter`, so convert its syntax, and
 * default to UTC. Their `since`, such as 24h, becomes a range of the records' timestamps.
 */
export function readAddress(hash: string) {
  const [path = '', query = ''] = hash.slice(1).split('?');
  const [, page = '', table = ''] = path.split('/');
  const values = new Map(query.split('&').map((each) => each.split(/=(.*)/s) as [string, string]));
  const value = (name: string) => canonical(values.get(name) ?? '');
  const place = Object.fromEntries(names.map((name) => [name, value(name)])) as Place;
  place.table = canonical(table);
  if (place.filter !== '') place.zone ||= 'UTC';
  place.filter = value('q') || encodeURIComponent(translated(keyText(place.filter)));
  if (place.from + place.to === '' && relativeTime.test(`now-${value('since')}`)) {
    Object.assign(place, { time: encodeURIComponent('$record.time'), from: `now-${value('since')}`, to: 'now' });
  }
  return { page, place };
}

/** Whether the page of this name is about many tables, so that its address needs none. */
export function spansTables(page: string) {
  return page === 'sql' || page === 'search';
}

export function addressOf(page: string, place: Partial<Place>) {
  const parts = names.flatMap((name) => (place[name] ? `${name === 'filter' ? 'q' : name}=${place[name]}` : []));
  return `#/${page}/${place.table}${parts.length > 0 ? '?' : ''}${parts.join('&')}`;
}

export function changedAddress(change: Partial<Place>) {
  const { page, place } = readAddress(location.hash);
  return addressOf(page, { ...place, ...change });
}

/** Normalizes the percent-encoding of a parameter. */
function canonical(parameter: string) {
  try {
    return encodeURIComponent(decodeURIComponent(parameter));
  } catch {
    return parameter;
  }
}
