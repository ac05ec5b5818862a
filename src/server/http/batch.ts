import type { TableFormat } from '../../formats/format.ts';
import { BitacoraError, errorTable } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { beginInSlices, errorAsAnswer } from '../../table/slices.ts';
import {
  type Consistency,
  findWrites,
  keysToRead,
  type OwnedWrite,
  type Reading,
  type RowWrite,
  type WriteOptions,
  type Written,
  writeRows,
} from '../../table/table.ts';
import { explainVersion, foreignVersion, namedTopic } from '../other-topic.ts';
import type { ClientTable } from '../tables.ts';
import { parseBatch } from './batch-body.ts';
import { refuseCondition } from './conditions.ts';
import { isJson, JsonArray, jsonEntry, prepareEntries } from './json.ts';
import type { Call } from './operation.ts';
import { consistencyOf } from './read.ts';
import { formatPositions, positionField, staleField } from './session-position.ts';
import { putOrDelete, writeRow, writtenJson } from './write.ts';

/** This many keys become JSON in one turn at most. */
const stepKeys = 128;
/** After this many bytes of keys and values have become JSON, which takes 1 to 2 ms, other requests have their turn. */
const turnBytes = 64 * 1024;
/** Values in one response. */
export const batchValueBytesMax = 4 * 1024 * 1024;

const notFound = new BitacoraError('key_not_found', 'No value is stored under this key.');

interface BatchValues {
  readonly consistency: Consistency['level'];
  readonly wait: WriteOptions['wait'];
  readonly atomic: boolean;
}

/** `POST /rpc/batch`: makes the writes, then reads the keys. Each succeeds or fails by itself, unless the writes are atomic. */
export async function runBatch(call: Call<BatchValues>): Promise<void> {
  const { api, table, values, body, request, response } = call;
  const consistency = consistencyOf(values.consistency, request, table);
  checkType(request.headers['content-type']);
  refuseCondition(request);
  const { format } = table;
  const topic = namedTopic(table);
  const { keys: given, writes } = await parseBatch(body, table, api.clock.nowMs());
  // A key that is refused must not leave the writes made.
  if (writes.length > 0 && !format.isPlain) await keysToRead(table, given, { level: 'local' });
  const written = await write(table, writes, values);
  const { keys, consistency: left } = await keysToRead(table, given, consistency);
  const readings = await table.readMany(keys, left, batchValueBytesMax);
  const positions = new Map<number, number>();
  for (const [, each] of written) if (!(each instanceof BitacoraError)) saw(positions, each.partition, each.offset + 1);
  const outcomes = written.map(([key, each], i) =>
    jsonOutcome(table, key, writes[i]!.onlyIf === foreignVersion ? explainVersion(each, table) : each),
  );
  const json = new JsonArray(`{${writes.length === 0 ? '' : `"written":[${outcomes.join()}],`}"values":[`);
  let tooLarge: BitacoraError | undefined;
  for (let from = 0; from < keys.length; from += stepKeys) {
    if (from > 0) await nextTurn();
    const step = keys.slice(from, from + stepKeys);
    const results = readings.slice(from, from + stepKeys).map((result) => {
      // The client continues from the first key that does not fit.
      if (result instanceof BitacoraError && result.code === 'answer_too_large') tooLarge = result;
      if (tooLarge === undefined && !(result instanceof BitacoraError))
        saw(positions, result.partition, result.position);
      return tooLarge ?? result;
    });
    await prepareEntries(
      format,
      results.map((result, i) => [step[i]!, 'found' in result ? result.found : undefined] as const),
    );
    let texts: string[] = [];
    let bytesOfTurn = 0;
    for (const [i, result] of results.entries()) {
      if (bytesOfTurn >= turnBytes) {
        json.push(texts);
        texts = [];
        bytesOfTurn = 0;
        await nextTurn();
      }
      const key = step[i]!;
      texts.push(jsonResult(format, key, result, topic));
      bytesOfTurn += key.length + lengthOf(result);
    }
    json.push(texts);
  }
  const position = formatPositions(positions, topic);
  const fields = `Content-Type: application/json; charset=utf-8\r\n${positionField(position)}${staleField(table)}`;
  api.responses.send(request, response, 200, fields, json.end(`],"position":"${position}"}\n`));
}

function lengthOf(result: Reading | BitacoraError): number {
  return result instanceof BitacoraError ? 0 : (result.found?.latin1.length ?? 0);
}

function saw(positions: Map<number, number>, partition: number, position: number): void {
  positions.set(partition, Math.max(position, positions.get(partition) ?? 0));
}

type Outcome = readonly [key: Buffer, Written | BitacoraError];

/** Returns one outcome for each write. Rejects if the writes are atomic and fail. */
async function write(
  table: ClientTable,
  writes: readonly RowWrite[],
  { wait, atomic }: BatchValues,
): Promise<readonly Outcome[]> {
  if (atomic && writes.length > 0) {
    return writeRows(table, writes, { wait }, async (group) =>
      (await table.writeTogether(group, { wait })).map((written, i) => [group[i]!.key, written] as const),
    ).catch((error: unknown) => {
      throw writes.some(({ onlyIf }) => onlyIf === foreignVersion) ? explainVersion(error, table) : error;
    });
  }
  const found = await findWrites(table, writes);
  // One after the other, so that those of one key keep their order.
  let careful: Promise<unknown> = Promise.resolve();
  const { results } = beginInSlices([...found.keys()], (i): Promise<Outcome> => {
    const { write: each, needsCare } = found[i]!;
    if (!needsCare) return writeOne(table, each, wait);
    const making = careful.then(() => errorAsAnswer(() => writeRow(table, writes[i]!, wait)));
    careful = making;
    return making.then((made) => (made instanceof BitacoraError ? [each.key, made] : [made.key, made.written]));
  });
  return results;
}

/** A load makes millions of these writes, so each takes as few promises as possible. */
function writeOne(table: ClientTable, write: OwnedWrite, wait: WriteOptions['wait']): Promise<Outcome> {
  const { key } = write;
  const failed = async (error: unknown): Promise<Outcome> => [key, await errorAsAnswer(() => Promise.reject(error))];
  try {
    return putOrDelete(table, write, wait).then((written) => [key, written], failed);
  } catch (error) {
    return failed(error);
  }
}

function jsonOutcome(table: ClientTable, key: Buffer, outcome: Written | BitacoraError): string {
  if (outcome instanceof BitacoraError) return jsonProblem(table.format, key, outcome);
  return writtenJson(table, key, outcome);
}

/** The result for a key: the JSON that `GET` returns, or the status, code and detail of the error. */
function jsonResult(
  format: TableFormat,
  key: Buffer,
  result: Reading | BitacoraError,
  topic: string | undefined,
): string {
  if (!(result instanceof BitacoraError) && result.found !== undefined) {
    return jsonEntry(format, key, result.found, { source: result.source, topic });
  }
  return jsonProblem(format, key, result instanceof BitacoraError ? result : notFound);
}

function jsonProblem(format: TableFormat, key: Buffer, { code, detail }: BitacoraError): string {
  const shownKey = format.key.members(key.toString('latin1'));
  return `{${shownKey},"status":${errorTable[code].status},"code":"${code}","detail":${JSON.stringify(detail)}}`;
}

function checkType(contentType: string | undefined): void {
  if (contentType === undefined || isJson(contentType)) return;
  throw new BitacoraError('content_type_unsupported', 'Send the batch as JSON, with Content-Type: application/json.');
}
