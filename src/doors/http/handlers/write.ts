import { BitacoraError } from '../../../runtime/errors.ts';
import { noRecordNames, type TableApi, type Write } from '../../../table/api/table-api.ts';
import type { HeaderList, Wait, Written } from '../../../table/table.ts';
import { namedTopic } from '../../topic-in-positions.ts';
import { conditionOf, versionTag } from '../conditions.ts';
import { isJson, topicMember } from '../json.ts';
import { type Handled, later, type PlainCall, type TableCall } from '../operation.ts';
import { keyOf, type NamedKey } from '../parameters.ts';
import { formatPosition } from '../session-position.ts';

/** curl's default Content-Type. It says nothing about the value, so the node does not store it. */
const curlDefaultType = 'application/x-www-form-urlencoded';
const contentTypeLengthMax = 256;

interface DeleteValues extends NamedKey {
  readonly wait: Wait;
  readonly headers: HeaderList | undefined;
  readonly keepHeaders: boolean;
}

interface PutValues extends DeleteValues {
  readonly value: Buffer | undefined;
  readonly ttlMs: number | undefined;
  readonly recordName: Buffer | undefined;
}

/** Serves `PUT` and `POST /rpc`. */
export function putKey(call: PlainCall<PutValues>): Handled {
  const { value: parameter, wait, ttlMs, headers, keepHeaders } = call.values;
  const { body, table, request } = call;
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
  // Refuse Content-Range, as RFC 9110, 14.5 requires, because the partial body would be stored as the whole value.
  if (request.headers['content-range'] !== undefined) {
    throw new BitacoraError('parameter_invalid', 'A write sets the whole value: send it without Content-Range.');
  }
  const recordName = call.values.recordName?.toString('utf8');
  if (isRaw(type) && recordName !== undefined) throw noRecordNames();
  const write: Write = {
    key: keyOf(call.values),
    value: isRaw(type) ? given : { text: given, form: isJson(type) ? 'json' : 'text', recordName },
    onlyIf: conditionOf(request, table),
    ttlMs,
    contentType: type === curlDefaultType ? undefined : type,
    headers,
    keepsHeaders: keepHeaders,
  };
  return writeOne(call, write, wait);
}

function writeOne(call: PlainCall, write: Write, wait: Wait): Handled {
  call.table.writes.submit([write], wait, (outcome) => {
    if (outcome instanceof Error) return call.end(outcome);
    try {
      sendWritten(call, outcome);
    } catch (error) {
      return call.end(error);
    }
    call.end();
  });
  return later;
}

/**
 * Serves `PATCH /rpc`, which changes a value's fields or its expiry. Without `ttlMs`, a request with a body keeps the
 * expiry, and a request without a body removes it.
 */
export async function patchKey(call: TableCall<Pick<PutValues, keyof NamedKey | 'wait' | 'ttlMs'>>): Promise<void> {
  const { wait, ttlMs } = call.values;
  const { table, request, body } = call;
  const patch = body === undefined || body.length === 0 ? undefined : checkedPatch(body, call);
  const amendment = { key: keyOf(call.values), patch, ttlMs, onlyIf: conditionOf(request, table) };
  sendWritten(call, await (table.view ? table.viewWrites.amend(amendment) : table.writes.amend(amendment, wait)));
}

/** Serves `POST /rpc/insert`. Any content type is taken, because the body can only be JSON. */
export async function insertRow(call: TableCall): Promise<void> {
  const { table, request, body = Buffer.alloc(0) } = call;
  if (conditionOf(request, table) !== undefined) {
    throw new BitacoraError('condition_unsupported', 'An insert takes no condition. Nothing was written.');
  }
  const inserted = await table.viewWrites.insert(body, request.headers['idempotency-key'] as string | undefined);
  sendWritten(call, inserted, inserted.isRepeated ? ',"repeated":true' : '');
}

function checkedPatch(body: Buffer, { request }: TableCall): Buffer {
  if (!/^application\/merge-patch\+json *(;|$)/i.test(request.headers['content-type'] ?? '')) {
    const detail =
      'To change fields, send the body with Content-Type: application/merge-patch+json. To replace the value, use PUT.';
    throw new BitacoraError('body_unexpected', detail);
  }
  return body;
}

/** Serves `DELETE /rpc`. */
export function deleteKey(call: PlainCall<DeleteValues>): Handled {
  const { wait, headers, keepHeaders: keepsHeaders } = call.values;
  const write = {
    key: keyOf(call.values),
    value: null,
    onlyIf: conditionOf(call.request, call.table),
    headers,
    keepsHeaders,
  };
  const { table } = call;
  if (table.view === undefined) return writeOne(call, write, wait);
  return table.viewWrites.delete(write).then((written) => sendWritten(call, written));
}

/** Whether the body is to be stored as it is, without the table's format. */
function isRaw(contentType: string | undefined): boolean {
  return contentType !== undefined && /^application\/octet-stream *(;|$)/i.test(contentType);
}

/**
 * Sends the response to a write. `Bitacora-Topic` tells a client that names no table which views must show the write.
 */
function sendWritten({ api, table, request, response }: PlainCall, written: Written, more = ''): void {
  const { partition, offset, timestampMs } = written;
  const topic = namedTopic(table);
  const fields =
    `Content-Type: application/json; charset=utf-8\r\nBitacora-Partition: ${partition}\r\nBitacora-Offset: ${offset}\r\n` +
    `Bitacora-Timestamp: ${timestampMs}\r\nBitacora-Position: ${formatPosition(partition, offset + 1, topic)}\r\n` +
    `ETag: ${versionTag(written, topic)}\r\nBitacora-Topic: ${table.topic}\r\n`;
  api.responses.send(request, response, 200, fields, `${writtenJson(table, written, more)}\n`);
}

export function writtenJson(table: TableApi, written: Written, more = ''): string {
  const { key, partition, offset, timestampMs, applied, reason } = written;
  const version = `"partition":${partition},"offset":${offset},"timestamp":${timestampMs}${topicMember(namedTopic(table))}`;
  const why = reason === undefined ? '' : `,"reason":${JSON.stringify(reason)}`;
  return `{${table.format.key.members(key.toString('latin1'))},${version}${applied ? '' : `,"applied":false${why}`}${more}}`;
}
