// Parses and builds the URL hash, which decides what a page shows. Its values stay percent-encoded, because keys may have any bytes.
import { keyText } from './api.ts';
import { translated } from '../rows/filter/where.ts';

/** These parameters say how `bitacora explore` reads a topic. */
export const settingNames = /** @type {const} */ (['keyFormat', 'valueFormat', 'rows', 'since', 'types']);
const names = /** @type {const} */ ([
  ...['prefix', 'search', 'filter', 'time', 'from', 'to', 'split', 'every', 'sort', 'columns', 'fields'],
  ...['after', 'key', 'tab', 'zone', 'sql'],
  ...settingNames,
]);

/**
 * @typedef {Record<'table' | typeof names[number], string>} Place The parsed address. `columns` lists the fields with cards, `fields` the shown columns,
 * `time` is the field of the histogram, and `every` is the length of its bars
 */

export const unfiltered = { search: '', filter: '', from: '', to: '', sort: '', after: '' };

/** Parses `#/PAGE/TABLE?PARAMETERS`. The filter is in `q`. Old links have it in `filter`, so convert its syntax, and default to UTC. @param {string} hash */
export function readAddress(hash) {
  const [path = '', query = ''] = hash.slice(1).split('?');
  const [, page = '', table = ''] = path.split('/');
  const values = new Map(query.split('&').map((each) => /** @type {[string, string]} */ (each.split(/=(.*)/s))));
  const value = (/** @type {string} */ name) => canonical(values.get(name) ?? '');
  const place = /** @type {Place} */ (Object.fromEntries(names.map((name) => [name, value(name)])));
  place.table = canonical(table);
  if (place.filter !== '') place.zone ||= 'UTC';
  place.filter = value('q') || encodeURIComponent(translated(keyText(place.filter)));
  return { page, place };
}

/** @param {string} page @param {Partial<Place>} place */
export function addressOf(page, place) {
  const parts = names.flatMap((name) => (place[name] ? `${name === 'filter' ? 'q' : name}=${place[name]}` : []));
  return `#/${page}/${place.table}${parts.length > 0 ? '?' : ''}${parts.join('&')}`;
}

/** @param {Partial<Place>} change */
export function changedAddress(change) {
  const { page, place } = readAddress(location.hash);
  return addressOf(page, { ...place, ...change });
}

/** Normalizes the percent-encoding of a parameter. @param {string} parameter */
function canonical(parameter) {
  try {
    return encodeURIComponent(decodeURIComponent(parameter));
  } catch {
    return parameter;
  }
}
