// Infers a column's type from the shown rows.

import { keyParameter, lines, request, type Table } from '../base/api.ts';
import { cellsOf } from '../base/cells.ts';
import type { Row } from '../base/fields.ts';
import { isMisfit } from './key/misfit-key.ts';

/** Whether a field's texts are numbers by their schema, as decimals and longs are. */
export type QuotedNumbers = Map<string, boolean>;

export const numberPattern = /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i;
const typesByStart: Record<string, string> = { '"': 'text', '[': 'list', '{': 'object', t: 'boolean', f: 'boolean' };

/** Returns a column's type, or '' if no row has a value in it. */
export function typeOf(rows: Row[], name: string, quotedNumbers: QuotedNumbers) {
  const types = new Set(
    valuesOf(rows, name).map((json) => {
      if (quotedNumbers.get(name) && isQuotedNumber(json)) return 'number';
      return typesByStart[json.charAt(0)] ?? 'number';
    }),
  );
  return types.size > 1 ? 'mixed' : ([...types][0] ?? '');
}

function valuesOf(rows: Row[], name: string) {
  return rows.map((row) => cellsOf(row).get(name)?.json ?? 'null').filter((json) => json !== 'null');
}

function isQuotedNumber(json = '') {
  return json.startsWith('"') && numberPattern.test(json.slice(1, -1));
}

/**
 * Learns which columns of quoted digits are numbers by their schema, such as decimals. Returns whether it found one. It
 * watches one row's key with a numeric filter, because a query could scan the whole table.
 */
export async function learnTypes(
  about: Table,
  {
    rows,
    names,
    quotedNumbers,
    signal,
  }: { rows: Row[]; names: string[]; quotedNumbers: QuotedNumbers; signal: AbortSignal },
) {
  const { table, format, rows: kind, keep } = about;
  const mayHaveSchema = format.value === 'auto' && (kind === 'records' || keep || rows.some(({ schema }) => schema));
  for (const [name, type] of Object.entries(about.types ?? {})) {
    if (/^(number|decimal|integer)/.test(type)) quotedNumbers.set(name, true);
  }
  if (!mayHaveSchema && !/^(registry|connect|debezium|avro|protobuf|msgpack|cbor)/.test(format.value)) return false;
  let hasFound = false;
  for (const name of names) {
    const row = rows.find((each) => !isMisfit(each, about) && isQuotedNumber(cellsOf(each).get(name)?.json));
    const isText = valuesOf(rows, name).some((json) => json.startsWith('"') && !isQuotedNumber(json));
    if (row === undefined || isText || quotedNumbers.has(name)) continue;
    const where = encodeURIComponent(`{${JSON.stringify(name)}:{"$gte":-1e308}}`);
    const key = keyParameter(row.key, row.keyEncoding);
    const done = new AbortController();
    try {
      const response = await request(`/rpc/watch?table=${table}&key=${key}&initial=true&parts=all&where=${where}`, {
        signal: AbortSignal.any([signal, done.signal]),
      });
      const { event } = JSON.parse((await lines(response).next()).value?.[0] ?? '{}');
      // The watch sends `put` if the row matches the numeric filter. `synced` means that the value is text.
      if (event === 'put' || event === 'synced') quotedNumbers.set(name, event === 'put');
      hasFound ||= event === 'put';
    } catch {
      // On an error, treat the column as text until the next load.
      break;
    } finally {
      done.abort();
    }
  }
  return hasFound;
}
