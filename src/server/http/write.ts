import { patchText } from '../../formats/edit.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import {
  type HeaderList,
  type OwnedWrite,
  patchOperation,
  type RowWrite,
  type WriteOptions,
  type Written,
  writeRows,
  writtenOf,
} from '../../table/table.ts';
import { namedTopic } from '../other-topic.ts';
import type { ClientTable } from '../tables.ts';
import { conditionOf, versionTag } from './conditions.ts';
import { isJson, topicMember } from './json.ts';
import type { Call } from './operation.ts';
import { formatPosition } from './session-position.ts';
import { noRecordNames, recordHeaders, valueBytes } from './values.ts';

/** curl sends this type unless told otherwise, so it says nothing about the value and is not stored. */
const curlDefaultType = 'application/x-www-form-urlencoded';
const contentTypeLengthMax = 256;

interface DeleteValues {
  readonly key: Buffer;
  readonly wait: WriteOptions['wait'];
  readonly headers: HeaderList | undefined;
  readonly keepHeaders: boolean;
}

interface PutValues extends DeleteValues {
  readonly value: Buffer | undefined;
  readonly ttlMs: number | undefined;
  readonly recordName: Buffer | undefined;
}

/** `PUT` and `POST /rpc`. */
export async function putKey(call: Call<PutValues>): Promise<void> {
  const { value: parameter, wait, ttlMs, headers, keepHeaders } = call.values;
  const { body, table, request, api } = call;
  if (parameter !== undefined && body !== undefined && body.length > 0) {
    throw new BitacoraError('value_ambiguous', 'Send the value as the parameter "value" or as the body, not both.');
  }
  const given = parameter ?? body;
  if (given === undefined) {
    throw new BitacoraError(
      'value_missing',
      'Send the value as the body or as the parameter "value". To delete, use DELETE.',
    );
  }
  const type = parameter === undefined ? request.headers['content-type'] : undefined;
  if (type !== undefined && type.length > contentTypeLengthMax) {
    throw new BitacoraError('parameter_invalid', `Content-Type may have up to ${contentTypeLengthMax} characters.`);
  }
  // RFC 9110, 14.5: the part would be stored as the whole value.
  if (request.headers['content-range'] !== undefined) {
    throw new BitacoraError('parameter_invalid', 'A write sets the whole value: send it without Content-Range.');
  }
  const key = { text: call.values.key };
  const recordName = call.values.recordName?.toString('utf8');
  if (isRaw(type) && recordName !== undefined) throw noRecordNames();
  const value = isRaw(type)
    ? given
    : await valueBytes(table, key, { text: given, form: isJson(type) ? 'json' : 'text', recordName });
  const all = recordHeaders(table, key, value, headers);
  const write = {
    key,
    value,
    onlyIf: conditionOf(request, table),
    expiresAtMs: ttlMs === undefined ? undefined : api.clock.nowMs() + ttlMs,
    // It does not describe what the format made of the body.
    contentType: type === curlDefaultType || value !== given ? undefined : type,
    headers: all instanceof Promise ? await all : all,
    keepsHeaders: keepHeaders,
  };
  sendWritten(call, await writeRow(table, write, wait));
}

/** `PATCH /rpc`. Without `ttlMs`, a patch keeps the expiry, and a request without a body removes it. */
export async function patchKey(call: Call<Pick<PutValues, 'key' | 'wait' | 'ttlMs'>>): Promise<void> {
  const { key: text, wait, ttlMs } = call.values;
  const { table, api, request, body } = call;
  const patch = body === undefined || body.length === 0 ? undefined : checkedPatch(body, call);
  const expiresAtMs = ttlMs === undefined ? undefined : api.clock.nowMs() + ttlMs;
  const change = { key: { text }, value: Buffer.alloc(0), onlyIf: conditionOf(request, table) };
  const changed = await writeRows(table, [change], { wait, isNew: false }, async ([write]) => {
    const { key, onlyIf, beatsMs } = write!;
    if (patch === undefined) return { key, written: await table.expireAt(key, expiresAtMs, { wait, onlyIf }) };
    const args = { key, patch, format: table.format.names.value, expiresAtMs, onlyIf, beatsMs };
    const executed = await table.execute(patchOperation(table.format), args, { wait });
    return { key, written: writtenOf(executed.records[0]!, executed) };
  });
  sendWritten(call, changed);
}

function checkedPatch(body: Buffer, { request }: Call): Buffer {
  if (!/^application\/merge-patch\+json *(;|$)/i.test(request.headers['content-type'] ?? '')) {
    const detail =
      'To change fields, send the body with Content-Type: application/merge-patch+json. To replace the value, use PUT.';
    throw new BitacoraError('body_unexpected', detail);
  }
  // A bad patch need not travel to the owner.
  patchText(body);
  return body;
}

/** `DELETE /rpc`. */
export async function deleteKey(call: Call<DeleteValues>): Promise<void> {
  const { key: text, wait, keepHeaders: keepsHeaders } = call.values;
  const all = recordHeaders(call.table, { text }, null, call.values.headers);
  const headers = all instanceof Promise ? await all : all;
  const write = { key: { text }, value: null, onlyIf: conditionOf(call.request, call.table), headers, keepsHeaders };
  sendWritten(call, await writeRow(call.table, write, wait));
}

export interface WrittenKey {
  readonly key: Buffer;
  readonly written: Written;
}

export function writeRow(table: ClientTable, write: RowWrite, wait: WriteOptions['wait']): Promise<WrittenKey> {
  return writeRows(table, [write], { wait }, async ([found]) => ({
    key: found!.key,
    written: await putOrDelete(table, found!, wait),
  }));
}

/** Throws or rejects. */
export function putOrDelete(table: ClientTable, write: OwnedWrite, wait: WriteOptions['wait']): Promise<Written> {
  const { key, value, expiresAtMs, contentType, onlyIf, headers, keepsHeaders, beatsMs } = write;
  const options = { wait, expiresAtMs, contentType, onlyIf, headers, keepsHeaders, beatsMs };
  return value === null ? table.delete(key, options) : table.put(key, value, options);
}

/** Whether the body is what the client wants to store, whatever the format of the table. */
function isRaw(contentType: string | undefined): boolean {
  return contentType !== undefined && /^application\/octet-stream *(;|$)/i.test(contentType);
}

function sendWritten({ api, table, request, response }: Call, { key, written }: WrittenKey): void {
  const { partition, offset, timestampMs } = written;
  const topic = namedTopic(table);
  const fields =
    `Content-Type: application/json; charset=utf-8\r\nBitacora-Partition: ${partition}\r\nBitacora-Offset: ${offset}\r\n` +
    `Bitacora-Timestamp: ${timestampMs}\r\nBitacora-Position: ${formatPosition(partition, offset + 1, topic)}\r\n` +
    `ETag: ${versionTag(written, topic)}\r\n`;
  api.responses.send(request, response, 200, fields, `${writtenJson(table, key, written)}\n`);
}

export function writtenJson(table: ClientTable, key: Buffer, written: Written): string {
  const { partition, offset, timestampMs, applied, reason } = written;
  const version = `"partition":${partition},"offset":${offset},"timestamp":${timestampMs}${topicMember(namedTopic(table))}`;
  const why = reason === undefined ? '' : `,"reason":${JSON.stringify(reason)}`;
  return `{${table.format.key.members(key.toString('latin1'))},${version}${applied ? '' : `,"applied":false${why}`}}`;
}
