import { type Form, plain, type TableFormat } from '../../formats/format.ts';
import { documentOf, isValid, skipSpace } from '../../formats/json/bytes.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { KeyRun } from '../../store/key-run.ts';
import { jsonEntry, typeMember } from './json.ts';
import { type Piece, pieceOf, piecesBy, ReplyBytes } from './reply-bytes.ts';

// This file writes the JSON of entries that a `KeyRun` has found, straight from the bytes in the store.

/**
 * The keys and the response body of this thread's current request. All requests share both objects, so a handler must
 * fill them and send its response before other code runs.
 */
export const keyRun = new KeyRun();
export const runBody = new ReplyBytes();
/**
 * The most bytes of keys, or of values, for which a request is answered straight from the store. A larger request goes
 * to the general handler, which yields to other work and counts its bytes in working memory.
 */
export const runBytesMax = 128 * 1024;

const beforeKey = pieceOf('{"key":"');
const beforeText = pieceOf('","value":"');
const beforeJson = pieceOf('","value":');
const afterText = pieceOf('","partition":');
const afterJson = pieceOf(',"partition":');
const beforeOffset = pieceOf(',"offset":');
const beforeTimestamp = pieceOf(',"timestamp":');
const beforeExpiry = pieceOf(',"expiresAt":');
const closing = pieceOf(',"source":"log"}');
const matchClosing = pieceOf('}');
const topicMemberOf = piecesBy((topic: string) => `,"topic":"${topic}"`);

/** Caches the JSON member `contentType` for the last few content types. */
const types: { readonly name: string; readonly member: Piece }[] = [];
const typesMax = 8;
const document = documentOf('');
const { bytes: noBytes } = document;

/** Returns whether responses show stored values as text or as JSON, or undefined if keys or values need decoding. */
export function storedFormOf({ key, value, names, keep, hasRecords }: TableFormat): Form | undefined {
  if ((key !== plain.key && names.key !== 'string') || keep !== undefined || hasRecords) return undefined;
  if (value.members === plain.value.members || names.value === 'string') return 'text';
  return names.value === 'json' ? 'json' : undefined;
}

/** Appends the same JSON as `jsonEntry` returns. It calls `jsonEntry` if the key or the value needs decoding. */
export function putEntry(
  body: ReplyBytes,
  format: TableFormat,
  entry: EntryCursor,
  topic: string | undefined,
  form = storedFormOf(format),
): void {
  const { length } = body;
  if (form === undefined || !putKeyAndValue(body, form, entry)) {
    body.length = length;
    body.text(jsonEntry(format, entry.copyKey(), entry.copy(), { source: 'log', topic }));
    return;
  }
  putVersion(body, entry, topic);
  body.piece(closing);
}

/** Appends a row that matches a query. Its value must be valid JSON. Returns false if its key is not UTF-8. */
export function putMatch(body: ReplyBytes, entry: EntryCursor, topic: string | undefined): boolean {
  if (!putKeyAndValue(body, 'checked json', entry)) return false;
  putVersion(body, entry, topic);
  body.piece(matchClosing);
  return true;
}

function putVersion(body: ReplyBytes, entry: EntryCursor, topic: string | undefined): void {
  body.number(entry.partition);
  body.piece(beforeOffset);
  body.number(entry.offset);
  body.piece(beforeTimestamp);
  body.number(entry.timestampMs);
  if (topic !== undefined) body.piece(topicMemberOf(topic));
  const { expiresAtMs } = entry;
  if (expiresAtMs !== undefined) {
    body.piece(beforeExpiry);
    body.number(expiresAtMs);
  }
  if (entry.hasContentType) body.piece(typeMemberOf(entry));
}

/** Appends an entry's key and value. Returns false if the key is not UTF-8, or the value is not valid for `form`. */
function putKeyAndValue(body: ReplyBytes, form: Form | 'checked json', entry: EntryCursor): boolean {
  const { chunk, keyStart, keyEnd, valueEnd } = entry;
  body.piece(beforeKey);
  if (!body.escaped(chunk, keyStart, keyEnd)) return false;
  if (form === 'text') {
    body.piece(beforeText);
    if (!body.escaped(chunk, keyEnd, valueEnd)) return false;
    body.piece(afterText);
    return true;
  }
  if (form === 'json' && !hasJson(entry)) return false;
  body.piece(beforeJson);
  body.copy(chunk, keyEnd, valueEnd);
  body.piece(afterJson);
  return true;
}

function hasJson({ chunk: { bytes }, keyEnd, valueEnd }: EntryCursor): boolean {
  document.bytes = bytes;
  document.start = skipSpace(bytes, keyEnd, valueEnd);
  document.end = valueEnd;
  const result = isValid(document);
  document.bytes = noBytes;
  return result;
}

function typeMemberOf(entry: EntryCursor): Piece {
  for (let i = 0; i < types.length; i += 1) if (entry.isOfType(types[i]!.name)) return types[i]!.member;
  const name = entry.copy(false).contentType!;
  if (types.unshift({ name, member: pieceOf(typeMember(name)) }) > typesMax) types.pop();
  return types[0]!.member;
}
