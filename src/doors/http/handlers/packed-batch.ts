import { asItIs } from '../../../formats/format.ts';
import { findRows, type PackedRowsAnswer, packedRowsMax } from '../../../formats/packed-rows.ts';
import { RecordRun } from '../../../kafka/log.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import type { TableApi, Write } from '../../../table/api/table-api.ts';
import type { Wait } from '../../../table/table.ts';
import { writeToOtherTopic } from '../../topic-in-positions.ts';
import { jsonField } from '../json.ts';
import type { PlainCall } from '../operation.ts';
import { topicIdsOf } from '../request-head.ts';

type Failures = PackedRowsAnswer['failed'];

/** Serves a batch of packed rows, as `bitacora load` sends it. Each write succeeds or fails by itself. */
export async function writePacked(call: PlainCall<{ readonly wait: Wait; readonly atomic: boolean }>): Promise<void> {
  const { api, table, values, body = Buffer.alloc(0), request, response } = call;
  const run = new RecordRun(body);
  if (!findRows(body, run) || run.length === 0 || values.atomic) {
    const detail = `Packed rows must be from 1 to ${packedRowsMax} rows in UTF-8, and cannot be atomic. Nothing was written. Send the batch as JSON.`;
    throw new BitacoraError('request_malformed', detail);
  }
  if (table.isOtherTopic(topicIdsOf(request))) throw writeToOtherTopic();
  const { key, value, keyValues } = table.format;
  const needsEncoding = key.bytesOf !== asItIs || value.bytesOf !== asItIs || keyValues !== undefined;
  // Submit all rows in one call only if that is cheap. The writes then begin in one turn of the event loop, so costly
  // ones, as with SHARD, would keep other requests waiting.
  const isRun = !needsEncoding && run.length <= table.writes.atOnceMax;
  const failed = await (isRun ? writeBytes : writeTexts)(table, run, values.wait);
  api.responses.send(request, response, 200, jsonField, `${JSON.stringify({ failed })}\n`);
}

function writeBytes(table: TableApi, run: RecordRun, wait: Wait): Promise<Failures> {
  const failed: Failures[number][] = [];
  let left = run.length;
  return new Promise((resolve, reject) => {
    table.writes.submit(run, wait, (outcome, place, count) => {
      if (outcome instanceof BitacoraError) {
        const { code, detail } = outcome;
        for (let index = place; index < place + count; index += 1) failed.push({ index, code, detail });
      } else if (outcome instanceof Error) reject(outcome);
      left -= count;
      if (left === 0) resolve(failed.sort((a, b) => a.index - b.index));
    });
  });
}

async function writeTexts(table: TableApi, run: RecordRun, wait: Wait): Promise<Failures> {
  const writes = run
    .toList()
    .map(({ key, value }): Write => ({ key: { text: key }, value: { text: value, form: 'text' } }));
  return (await table.writes.each(writes, wait)).flatMap((each, index) =>
    'error' in each ? { index, code: each.error.code, detail: each.error.detail } : [],
  );
}
