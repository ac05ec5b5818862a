// Saves all pages of a result as a file for spreadsheets.

import { csvLine, guarded } from '../../formats/csv.ts';
import { keyParameter, keyText, type Table } from '../base/api.ts';
import { cellsOf, columnsOf, recordKey, recordTime } from '../base/cells.ts';
import { count, rowCount, saveFile } from '../base/dom.ts';
import { namesOf, type Row } from '../base/fields.ts';
import { missingBeforeMs } from './coverage.ts';
import type { KeysPage } from './keys.ts';
import { readAll } from './query.ts';

const limits = { rows: 100_000, characters: 50_000_000 };
/**
 * With more fields than this, the field names are probably data, so the CSV has whole values in one column, `_value`.
 */
const columnsMax = 200;

export async function download(page: KeysPage, table: Table) {
  if (page.download.stop) return;
  const { place, host, log } = page;
  const chosen = place.fields === '' ? undefined : [...(page.lead ? [page.lead.time] : []), ...page.shownNames];
  const stop = new AbortController();
  const { signal } = stop;
  page.download = { stop, text: 'Reading the rows …' };
  host.render();
  try {
    const { rows, isWhole } = log
      ? { rows: page.list?.rows ?? [], isWhole: true }
      : await readAll(place, limits, host.options(signal));
    // Export all fields by default: other pages may have more.
    const names = chosen ?? (table.rows === 'records' ? recordColumns(rows) : undefined);
    saveFile(`${place.table}.csv`, csvOf(rows, names), 'text/csv');
    const cut = `The file has only the first ${count(rows.length)} rows: a download ends at 100,000 rows or 50 MB. Narrow the filter, or run "bitacora dump".`;
    const isPart = log ? !log.found.isComplete : missingBeforeMs(page) !== undefined;
    const part = isPart ? `: only those ${log ? 'that are shown' : 'in memory'}` : '';
    page.download = isWhole ? { text: `Downloaded ${rowCount(rows.length)}${part}.` } : { problem: cut };
  } catch (error) {
    if (signal.aborted) return;
    page.download = { problem: `Nothing was downloaded. ${(error as Error).message}` };
  }
  host.render();
}

function recordColumns(rows: Row[]) {
  return [...new Set([recordTime, recordKey, ...columnsOf(rows, new Map(), undefined).keys()])];
}

/**
 * Returns CSV with a column for each field. A value without fields goes into the column `_value`.
 * @param chosen only these columns
 */
export function csvOf(rows: Row[], chosen?: string[]) {
  const all = chosen ?? namesOf(rows);
  const names = all.length > columnsMax ? [] : all;
  const isWhole = (row: Row) => row.fields === undefined || all.length > columnsMax;
  const hasWhole = rows.some(isWhole);
  const lines = rows.map((row) => {
    const cells = names.map((name) => cell(chosen ? cellsOf(row).get(name)?.json : row.fields?.get(name)));
    if (hasWhole) cells.push(isWhole(row) ? cell(row.valueJson ?? JSON.stringify(row.value)) : '');
    return csvLine([guarded(row.keyEncoding ? keyText(keyParameter(row.key, row.keyEncoding)) : row.key), ...cells]);
  });
  const text = csvLine(['_key', ...names.map(guarded), ...(hasWhole ? ['_value'] : [])]) + lines.join('');
  // Without a BOM, Excel does not read the file as UTF-8.
  return /[^\0-~]/.test(text) ? `\ufeff${text}` : text;
}

export function cell(json = 'null') {
  return json === 'null' ? '' : json.startsWith('"') ? guarded(JSON.parse(json)) : json;
}
