import { attempt } from '../codec.ts';
import type { Bytes, TableFormat } from '../format.ts';
import { isChangeEvent } from './change-events.ts';
import { Envelopes } from './envelopes.ts';

interface Sample extends Bytes {
  readonly key: Buffer;
}

/**
 * `keep: rows` is suggested only if it shrinks values by at least this factor. It makes a table read-only, and does not
 * shrink keys or the store's overhead.
 */
const envelopeRatioMin = 2;

/**
 * Suggests KEY_FORMAT and VALUE_FORMAT settings if the samples come from Connect or Debezium. Only formats that are
 * still `auto` get a suggestion. Returns undefined if there is nothing to suggest.
 */
export function betterFormats({ names, value }: TableFormat, samples: readonly Sample[]): string | undefined {
  const envelopes = new Envelopes();
  const open = (bytes: Buffer) => attempt(() => envelopes.open(bytes));
  for (const { key, latin1, contentType } of names.value === 'auto' || names.key === 'auto' ? samples : []) {
    const opened = open(Buffer.from(latin1, 'latin1'));
    const json = opened?.payload ?? value.jsonOf?.(latin1, contentType);
    const isEvent = json !== undefined && isChangeEvent(json);
    const valueFormat = isEvent ? 'debezium' : opened?.envelope && 'connect';
    const isConnectKey = open(key)?.envelope !== undefined || (isEvent && (open(key) !== undefined || key[0]! < 2));
    const settings = [
      ...(names.key === 'auto' && isConnectKey ? ['KEY_FORMAT=connect'] : []),
      ...(names.value === 'auto' && valueFormat ? [`VALUE_FORMAT=${valueFormat}`] : []),
    ];
    if (settings.length > 0) return settings.join(' ');
  }
  return undefined;
}

/**
 * Returns how many times larger these values of Connect or Debezium are than their rows, or undefined if `keep: rows`
 * would not be worthwhile.
 */
export function envelopeRatio(format: TableFormat, values: readonly Bytes[]): number | undefined {
  if (format.keep || format.hasRecords || !['connect', 'debezium'].includes(format.names.value)) return undefined;
  let valueBytes = 0;
  let rowBytes = 0;
  for (const { latin1, contentType } of values) {
    const row = attempt(() => format.value.documents?.shown(latin1, contentType));
    if (!row?.startsWith('{')) continue;
    valueBytes += latin1.length;
    rowBytes += Buffer.byteLength(row);
  }
  const ratio = Math.floor(valueBytes / rowBytes);
  return ratio >= envelopeRatioMin ? ratio : undefined;
}
