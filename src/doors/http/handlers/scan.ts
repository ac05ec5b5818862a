import { base64Member, bytesMember } from '../../../formats/format.ts';
import type { Hint } from '../../../query/hints/field-check.ts';
import { numberKeysAdvice } from '../../../query/hints/number-keys.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { nextTurn } from '../../../runtime/turns.ts';
import type { PageMemory } from '../../../table/api/table-api.ts';
import type { Consistency, ScanPage } from '../../../table/table.ts';
import { namedTopic } from '../../topic-in-positions.ts';
import { hintsMember, inflates, jsonEntry, prepareEntries } from '../json.ts';
import { LongResponse } from '../long-response.ts';
import type { TableCall } from '../operation.ts';
import { ageFields, formatAllPositions, positionField, sinceMember } from '../session-position.ts';
import { measuredOf } from './read.ts';

/**
 * The size limit of a scan's response, in characters of JSON. Once it is reached, no further page is read from the
 * store. The limit counts JSON because decoded values may be much larger than the stored ones.
 */
const responseLengthMax = 16 * 1024 * 1024;

interface ScanValues {
  readonly prefix: Buffer | undefined;
  readonly from: Buffer | undefined;
  readonly to: Buffer | undefined;
  readonly after: Buffer | undefined;
  readonly keyEncoding: 'text' | 'base64';
  readonly order: 'bytes' | 'key' | undefined;
  readonly where: string | undefined;
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly asWritten: boolean;
  readonly consistency: Consistency['level'];
  readonly maxStaleMs: number | undefined;
}

/**
 * Serves `GET /rpc/scan`. Each page of the store is converted to JSON in its own turn of the event loop, so that a long
 * scan does not delay other requests.
 */
export function scanKeys(call: TableCall<ScanValues>): Promise<void> {
  const hasLeft = (): boolean => call.request.socket.destroyed;
  return call.table.scans.making({ hasLeft }, (memory) => scanAndRespond(call, memory));
}

async function scanAndRespond(call: TableCall<ScanValues>, memory: PageMemory): Promise<void> {
  const { table, values, request } = call;
  const format = values.asWritten ? table.formatAsWritten : table.format;
  const topic = namedTopic(table);
  const consistency = measuredOf(values, request, table);
  const hasEncodedBounds = values.keyEncoding === 'base64' && (values.from ?? values.to) !== undefined;
  if (hasEncodedBounds && !['auto', 'bytes'].includes(format.names.key)) throw boundsNeedText();
  const scan = await (values.where === undefined
    ? table.scans.rows(values, consistency)
    : table.scans.matches(values, values.where, consistency));
  const isByBytes = 'range' in scan && !scan.range.byValue;
  if (hasEncodedBounds && !isByBytes) throw boundsNeedText();
  // Collect all pages first, because a response header has the position, which is known only after the last page.
  const pages: ScanPage[] = [];
  for await (const page of scan.pages()) {
    pages.push(page);
    await memory.add(page.entries.reduce((bytes, [key, stored]) => bytes + key.length + stored.latin1.length, 0));
    if (!table.facts.placement.isWhole) memory.stepAside();
  }
  const position = formatAllPositions(scan.positions, topic);
  const json = new LongResponse(
    call,
    positionField(position) + ageFields(table.facts, consistency.age.staleMs),
    '{"entries":[',
    memory,
  );
  const { keysOnly } = values;
  const lengthMax = inflates(format) ? responseLengthMax : undefined;
  let after: Buffer | undefined;
  for (const page of pages) {
    if (page !== pages[0]) await nextTurn();
    await prepareEntries(format, page.entries);
    const { entries } = page;
    const added = await json.add(
      entries,
      ([key, stored]) => jsonEntry(format, key, stored, { keysOnly, topic }),
      lengthMax,
    );
    after = added < entries.length ? entries[added - 1]![0] : page.after;
    if (json.length >= responseLengthMax) break;
    if (page !== pages.at(-1) && !call.response.headersSent) await memory.reach(json.length);
  }
  // `after` has the key's raw bytes in every format, because the client only sends it back unchanged.
  const isEncoded = values.keyEncoding === 'base64';
  const next =
    after === undefined
      ? ''
      : `,${isEncoded ? base64Member('after', after) : bytesMember('after', after.toString('latin1'))}`;
  const notJson = 'notJson' in scan && scan.notJson > 0 ? `,"notJson":${scan.notJson}` : '';
  const isByText = isByBytes && !format.hasRecords && ['auto', 'bytes', 'string'].includes(format.names.key);
  const hints = hintsMember('hints' in scan ? scan.hints : isByText ? numberHints(values, pages) : []);
  json.send(`]${next},"position":"${position}"${notJson}${hints}${sinceMember(table.facts)}}\n`);
}

function boundsNeedText(): BitacoraError {
  const detail = 'The keys of this table have a format, so send "from" and "to" as text, without "keyEncoding".';
  return new BitacoraError('parameter_invalid', detail);
}

/** Warns if the bounds of a range and all keys found are numbers, unless the client asks for the order of bytes. */
function numberHints({ from, to, order }: ScanValues, pages: readonly ScanPage[]): Hint[] {
  const isNumber = (key: Buffer): boolean => /^-?(0|[1-9]\d*)(\.\d+)?$/.test(key.toString('latin1'));
  const bounds = [from, to].filter((bound) => bound !== undefined);
  if (order === 'bytes' || bounds.length === 0 || !bounds.every(isNumber)) return [];
  if (!pages.every(({ entries }) => entries.every(([key]) => isNumber(key)))) return [];
  const message = `The range is given in numbers. ${numberKeysAdvice} If the order of text is right, ask for the order "bytes".`;
  return [{ code: 'keys_as_text', field: '', message }];
}
