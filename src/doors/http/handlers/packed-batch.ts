import { type PackedRowsAnswer, unpackRows } from '../../../formats/packed-rows.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import type { Failed, Write } from '../../../table/api/table-api.ts';
import type { Written } from '../../../table/table.ts';
import { jsonField } from '../json.ts';
import type { PlainCall } from '../operation.ts';
import { batchKeysMax } from './batch-body.ts';

/** Parses a body of packed rows, as `bitacora load` sends it. The writes refer to the body's bytes. */
export function packedWrites(body: Buffer | undefined): Write[] {
  const writeOf = (key: Buffer, text: Buffer): Write => ({ key: { text: key }, value: { text, form: 'text' } });
  const writes = body && unpackRows(body, batchKeysMax, writeOf);
  if (writes?.length) return writes;
  const detail = `The body must have from 1 to ${batchKeysMax} packed rows in UTF-8. Nothing was written. Send the batch as JSON.`;
  throw new BitacoraError('request_malformed', detail);
}

export function respondToPacked({ api, request, response }: PlainCall, outcomes: readonly (Written | Failed)[]): void {
  const failed: PackedRowsAnswer['failed'][number][] = [];
  outcomes.forEach((each, index) => {
    if ('error' in each) failed.push({ index, code: each.error.code, detail: each.error.detail });
  });
  const json = `${JSON.stringify({ failed })}\n`;
  api.responses.send(request, response, 200, jsonField, json);
}
