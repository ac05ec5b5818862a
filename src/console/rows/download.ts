// Saves all pages of a result as a file for spreadsheets.

import { csvLine, guarded } from '../../formats/csv.ts';
import { keyParameter, keyText } from '../base/api.ts';
import { cellsOf, columnsOf, recordKey, recordTime } from '../base/cells.ts';
import { count, rowCount, saveFile } from '../base/dom.ts';
import { namesOf, type Row } from '../base/fields.ts';
import type { Download, PageWithDownload } from './download-button.ts';

/** `tell` shows the progress. */
export interface Saving {
  signal: AbortSignal;
  tell: (text: string) => void;
}

/** The rows of a file, and what it lacks. */
export interface Contents {
  rows: Row[];
  isTooLarge: boolean;
  /** The gaps of a read of the log. Rows from memory have no such list. */
  gaps?: string[];
  isOnlyMemory?: boolean;
}

export const limits = { rows: 100_000, characters: 50_000_000 };
/**
 * With more fields than this, the field names are probably data, so the CSV has whole values in one column, `_value`.
 */
const columnsMax = 200;

export async function download(
  page: PageWithDownload,
  name: string,
  read: (saving: Saving) => Promise<Contents & { csv: string }>,
) {
  if (page.download.stop) return;
  const stop = new AbortController();
  const { signal } = stop;
  const tell = (text: string) => {
    if (signal.aborted) return;
    page.download = { stop, text };
    page.host.render();
  };
  tell('Reading the rows …');
  try {
    const contents = await read({ signal, tell });
    signal.throwIfAborted();
    page.download = outcomeOf(contents);
    // The name tells of missing rows even after the file has been passed on.
    saveFile(`${name}${contents.gaps && page.download.problem ? '-incomplete' : ''}.csv`, contents.csv, 'text/csv');
  } catch (error) {
    if (signal.aborted) return;
    page.download = { problem: `Nothing was downloaded. ${(error as Error).message}` };
  }
  page.host.render();
}

export function outcomeOf({ rows, isTooLarge, gaps, isOnlyMemory }: Contents): Download {
  if (!isTooLarge && !gaps?.length) {
    return { text: `Downloaded ${rowCount(rows.length)}${isOnlyMemory ? ': only those in memory' : ''}.` };
  }
  const lack = isTooLarge
    ? `The file has only the first ${count(rows.length)} rows: a download ends at 100,000 rows or 50 MB. Narrow the filter, or run "bitacora ${gaps ? 'search --csv' : 'dump'}".`
    : `The file has ${rowCount(rows.length)}, and may lack others.`;
  return { problem: [lack, ...(gaps ?? [])].join(' ') };
}

export function recordColumns(rows: Row[]) {
  return [...new Set([recordTime, recordKey, ...columnsOf(rows, new Map(), undefined).keys()])];
}

/**
 * Returns CSV with a column for each field. A value without fields goes into the column `_value`.
 * @param chosen only these columns
 * @param topics the topic of each row, for a first column `_topic`
 */
export function csvOf(rows: Row[], chosen?: string[], topics?: string[]) {
  const all = chosen ?? namesOf(rows);
  const names = all.length > columnsMax ? [] : all;
  const isWhole = (row: Row) => row.fields === undefined || all.length > columnsMax;
  const hasWhole = rows.some(isWhole);
  const lines = rows.map((row, at) => {
    const cells = names.map((name) => cell(chosen ? cellsOf(row).get(name)?.json : row.fields?.get(name)));
    if (hasWhole) cells.push(isWhole(row) ? cell(row.valueJson ?? JSON.stringify(row.value)) : '');
    return csvLine([
      ...(topics ? [guarded(topics[at]!)] : []),
      guarded(row.keyEncoding ? keyText(keyParameter(row.key, row.keyEncoding)) : row.key),
      ...cells,
    ]);
  });
  const text =
    csvLine([...(topics ? ['_topic'] : []), '_key', ...names.map(guarded), ...(hasWhole ? ['_value'] : [])]) +
    lines.join('');
  // Without a BOM, Excel does not read the file as UTF-8.
  return /[^\0-~]/.test(text) ? `\ufeff${text}` : text;
}

export function cell(json = 'null') {
  return json === 'null' ? '' : json.startsWith('"') ? guarded(JSON.parse(json)) : json;
}
