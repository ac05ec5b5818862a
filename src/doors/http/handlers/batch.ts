import { bytesMember, type TableFormat } from '../../../formats/format.ts';
import { BitacoraError, errorTable } from '../../../runtime/errors.ts';
import { raisePosition } from '../../../runtime/positions.ts';
import { nextTurn } from '../../../runtime/turns.ts';
import type { EachFound, Failed, Key, Measured, PageMemory, TableApi, Write } from '../../../table/api/table-api.ts';
import { type Consistency, type Reading, ValueRoom, type Wait, type Written } from '../../../table/table.ts';
import { explainVersion, foreignVersion, namedTopic, withinTopic } from '../../topic-in-positions.ts';
import { refuseCondition } from '../conditions.ts';
import { inflates, isJson, jsonEntry, prepareEntries } from '../json.ts';
import { LongResponse } from '../long-response.ts';
import type { TableCall } from '../operation.ts';
import { topicIdsOf } from '../request-head.ts';
import { ageFields, formatPositions, positionField } from '../session-position.ts';
import { explained } from '../table-problem.ts';
import { parseBatch } from './batch-body.ts';
import { measuredOf } from './read.ts';
import { writtenJson } from './write.ts';

/** The most keys that are converted to JSON in one turn of the event loop. */
const stepKeys = 128;
/** A response holds up to this many bytes of values, or one value that is larger. */
export const batchValueBytesMax = 4 * 1024 * 1024;

const notFound = new BitacoraError('key_not_found', 'No value is stored under this key.');

interface BatchValues {
  readonly consistency: Consistency['level'];
  readonly maxStaleMs: number | undefined;
  readonly wait: Wait;
  readonly atomic: boolean;
}

/** A batch whose writes are done. */
interface WrittenBatch {
  readonly keys: readonly Key[];
  readonly writes: readonly Write[];
  readonly written: readonly (Written | Failed)[];
  readonly consistency: Measured;
}

/**
 * Serves `POST /rpc/batch`. It performs the writes, and then reads the keys. Each write and each read succeeds or fails
 * by itself, unless the writes are atomic.
 */
export async function runBatch(call: TableCall<BatchValues>): Promise<void> {
  const { table, values, body, request } = call;
  const consistency = measuredOf(values, request, table);
  checkType(request.headers['content-type']);
  refuseCondition(request);
  const { keys, writes: given, dryRun } = parseBatch(body, table);
  const topicIds = topicIdsOf(request);
  if (keys.length > 0 && table.isOtherTopic(topicIds)) return table.refuseOtherTopic();
  const writes = topicIds
    ? given.map((each) => ({ ...each, onlyIf: withinTopic(each.onlyIf, topicIds, table) }))
    : given;
  if (dryRun) await table.writes.checkValues(writes);
  // Check the keys first, so that an invalid key fails the request before anything is written.
  else if (writes.length > 0 && keys.length > 0) await table.reads.checkKeys(keys);
  const written = dryRun || writes.length === 0 ? [] : await write(table, writes, values);
  const hasLeft = (): boolean => request.socket.destroyed;
  await table.reads.making({ hasLeft }, (memory) =>
    readAndRespond(call, { keys, writes, written, consistency }, memory),
  );
}

async function readAndRespond(
  call: TableCall,
  { keys, writes, written, consistency }: WrittenBatch,
  memory: PageMemory,
): Promise<void> {
  const { table, request } = call;
  const { format } = table;
  const topic = namedTopic(table);
  const found = await table.reads.getMany(keys, consistency, batchValueBytesMax, memory).catch((error: unknown) => {
    // The whole read has failed. If the batch has already performed writes, return the error as the result of every key
    // to be read, instead of throwing it. An error for the whole request would tell the client that nothing was
    // written.
    if (written.length === 0 || !(error instanceof BitacoraError)) throw error;
    const reading = explained(error, request, table);
    return keys.map((): EachFound => ({ key: undefined, reading }));
  });
  const positions = new Map<number, number>();
  const outcomes = written.map((each, i) => {
    const { key, onlyIf } = writes[i]!;
    if ('error' in each) {
      return jsonProblem(
        format,
        each.key,
        key,
        onlyIf === foreignVersion ? explainVersion(each.error, table) : each.error,
      );
    }
    raisePosition(positions, each.partition, each.offset + 1);
    return writtenJson(table, each);
  });
  let tooLarge: BitacoraError | undefined;
  const results = found.map(({ key, reading }): EachFound => {
    // All keys after the first one that does not fit get the same error, because the client continues from that key.
    if (reading instanceof BitacoraError && reading.code === 'answer_too_large') tooLarge = reading;
    const result = tooLarge ?? reading;
    if (!(result instanceof BitacoraError)) raisePosition(positions, result.partition, result.position);
    return { key, reading: result };
  });
  const position = formatPositions(positions, topic);
  const opening = `{${written.length === 0 ? '' : `"written":[${outcomes.join()}],`}"values":[`;
  const json = new LongResponse(
    call,
    positionField(position) + ageFields(table.facts, consistency.age.staleMs),
    opening,
    memory,
  );
  const room = new ValueRoom(inflates(format) ? batchValueBytesMax : 0);
  let noRoom: BitacoraError | undefined;
  const resultJson = ({ key, reading }: EachFound, given: Key): string => {
    if (noRoom !== undefined) return jsonProblem(format, key, given, noRoom);
    if (reading instanceof BitacoraError) return jsonProblem(format, key, given, reading);
    if (reading.found === undefined) return jsonProblem(format, key, given, notFound);
    const entry = jsonEntry(format, key!, reading.found, { source: reading.source, topic });
    noRoom = room.take(entry.length);
    return noRoom === undefined ? entry : jsonProblem(format, key, given, noRoom);
  };
  for (let from = 0; from < keys.length; from += stepKeys) {
    if (from > 0) await nextTurn();
    const step = results.slice(from, from + stepKeys);
    await prepareEntries(
      format,
      step.flatMap(({ key, reading }) =>
        key === undefined ? [] : [[key, (reading as Partial<Reading>).found] as const],
      ),
    );
    await json.add(step, (each, i) => resultJson(each, keys[from + i]!));
  }
  json.send(`],"position":"${position}"}\n`);
}

/** Performs the writes of a batch, and returns one outcome for each. Rejects if the writes are atomic and fail. */
function write(
  table: TableApi,
  writes: readonly Write[],
  { wait, atomic }: BatchValues,
): Promise<readonly (Written | Failed)[]> {
  if (!atomic) return table.writes.each(writes, wait);
  return table.writes.all(writes, wait).catch((error: unknown) => {
    throw writes.some(({ onlyIf }) => onlyIf === foreignVersion) ? explainVersion(error, table) : error;
  });
}

/**
 * Returns the JSON of one key's error. If the key's bytes are unknown, the JSON shows the key as the client sent it.
 */
function jsonProblem(
  format: TableFormat,
  key: Buffer | undefined,
  given: Key,
  { code, detail }: BitacoraError,
): string {
  const text = 'text' in given ? given.text : given;
  const shownKey =
    key === undefined ? bytesMember('key', text.toString('latin1')) : format.key.members(key.toString('latin1'));
  return `{${shownKey},"status":${errorTable[code].status},"code":"${code}","detail":${JSON.stringify(detail)}}`;
}

function checkType(contentType: string | undefined): void {
  if (contentType === undefined || isJson(contentType)) return;
  throw new BitacoraError('content_type_unsupported', 'Send the batch as JSON, with Content-Type: application/json.');
}
