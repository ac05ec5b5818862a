import { bytesMember, type TableFormat } from '../../../formats/format.ts';
import { packedRowsType } from '../../../formats/packed-rows.ts';
import { memoryOf } from '../../../runtime/copy-bytes.ts';
import { BitacoraError, errorTable } from '../../../runtime/errors.ts';
import { raisePosition } from '../../../runtime/positions.ts';
import { nextTurn } from '../../../runtime/turns.ts';
import { keyStates } from '../../../store/key-run.ts';
import type { EachFound, Failed, Key, Measured, PageMemory, TableApi, Write } from '../../../table/api/table-api.ts';
import { type Consistency, type Reading, ValueRoom, type Wait, type Written } from '../../../table/table.ts';
import { explainVersion, foreignVersion, namedTopic, withinTopic } from '../../topic-in-positions.ts';
import { refuseCondition } from '../conditions.ts';
import { inflates, isJson, jsonEntry, jsonField, prepareEntries } from '../json.ts';
import { LongResponse } from '../long-response.ts';
import type { PlainCall } from '../operation.ts';
import { pieceOf } from '../reply-bytes.ts';
import { topicIdsOf } from '../request-head.ts';
import { keyRun, putEntry, runBody, runBytesMax, storedFormOf } from '../run-entries.ts';
import { ageFields, formatPositions, positionField } from '../session-position.ts';
import { explained } from '../table-problem.ts';
import { batchKeysMax, parseBatch } from './batch-body.ts';
import { writePacked } from './packed-batch.ts';
import { measuredOf } from './read.ts';
import { simpleKeys } from './simple-batch.ts';
import { writtenJson } from './write.ts';

/** The most keys that are converted to JSON in one turn of the event loop. */
const stepKeys = 128;
/** A response holds up to this many bytes of values, or one value that is larger. */
export const batchValueBytesMax = 4 * 1024 * 1024;
const runJsonBytesMax = 4 * runBytesMax;

const notFound = new BitacoraError('key_not_found', 'No value is stored under this key.');
const beforeValues = pieceOf('{"values":[');
const comma = pieceOf(',');
const beforeMissingKey = pieceOf('{"key":"');
const afterMissingKey = pieceOf(`",${problemMembers(notFound)}}`);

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
export function runBatch(call: PlainCall<BatchValues>): void | Promise<void> {
  const { table, values, request } = call;
  const consistency = measuredOf(values, request, table);
  const isPacked = request.headers['content-type'] === packedRowsType;
  if (!isPacked) checkType(request.headers['content-type']);
  refuseCondition(request);
  if (isPacked) return writePacked(call);
  try {
    if (findsAtOnce(call, consistency) && sendsRun(call, consistency)) return;
  } finally {
    keyRun.end();
  }
  return writeAndRead(call, consistency);
}

/**
 * Looks up the keys of a read-only batch in `keyRun`, and returns whether memory has the answer for each. Returns false
 * if keys or values need decoding, which may be slow and has to yield.
 */
function findsAtOnce({ table, body, request }: PlainCall, consistency: Consistency): boolean {
  const { reads, format } = table;
  if (storedFormOf(format) === undefined || body === undefined || body.length > runBytesMax) return false;
  if (!simpleKeys(body, batchKeysMax, keyRun)) return false;
  if (table.isOtherTopic(topicIdsOf(request)) || !reads.isReached(consistency)) return false;
  reads.find(keyRun, 'text', keyRun.count > 1);
  const { states, count } = keyRun;
  for (let i = 0; i < count; i += 1) if (states[i] !== keyStates.found && states[i] !== keyStates.absent) return false;
  return true;
}

/**
 * Sends the results in `keyRun` as the batch's response. Returns false, and sends nothing, if the values or their JSON
 * are too large for one turn of the event loop.
 */
function sendsRun({ api, table, request, response }: PlainCall, { age }: Measured): boolean {
  const { format, reads } = table;
  const topic = namedTopic(table);
  const positions = new Map<number, number>();
  const keys = memoryOf(keyRun.bytes);
  const form = storedFormOf(format);
  runBody.clear();
  for (let i = 0, last = -1, valueBytes = 0; i < keyRun.count; i += 1) {
    runBody.piece(i === 0 ? beforeValues : comma);
    const entry = keyRun.states[i] === keyStates.found ? keyRun.entry(i) : undefined;
    valueBytes += entry?.valueBytes ?? 0;
    if (valueBytes > runBytesMax || runBody.length > runJsonBytesMax) return false;
    const partition = entry?.partition ?? reads.partitionAt(keyRun, i);
    if (partition !== last && !positions.has(partition)) positions.set(partition, reads.position(partition));
    last = partition;
    if (entry !== undefined) putEntry(runBody, format, entry.open(), topic, form);
    else {
      // Copy the key without escaping it, because its bytes are still the JSON that the client has sent.
      runBody.piece(beforeMissingKey);
      runBody.copy(keys, keyRun.starts[i]!, keyRun.ends[i]!);
      runBody.piece(afterMissingKey);
    }
  }
  const position = formatPositions(positions, topic);
  runBody.text(closingOf(position));
  const fields = jsonField + positionField(position) + ageFields(table.facts, age.staleMs);
  api.responses.send(request, response, 200, fields, runBody);
  return true;
}

function closingOf(position: string): string {
  return `],"position":"${position}"}\n`;
}

async function writeAndRead(call: PlainCall<BatchValues>, consistency: Measured): Promise<void> {
  const { table, values, body, request } = call;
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
  call: PlainCall,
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
  json.send(closingOf(position));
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
function jsonProblem(format: TableFormat, key: Buffer | undefined, given: Key, error: BitacoraError): string {
  const text = 'text' in given ? given.text : given;
  const shownKey =
    key === undefined ? bytesMember('key', text.toString('latin1')) : format.key.members(key.toString('latin1'));
  return `{${shownKey},${problemMembers(error)}}`;
}

function problemMembers({ code, detail }: BitacoraError): string {
  return `"status":${errorTable[code].status},"code":"${code}","detail":${JSON.stringify(detail)}`;
}

function checkType(contentType: string | undefined): void {
  if (contentType === undefined || isJson(contentType)) return;
  throw new BitacoraError('content_type_unsupported', 'Send the batch as JSON, with Content-Type: application/json.');
}
