import { type Form, plain, type TableFormat } from '../../formats/format.ts';
import { documentOf, isValid, skipSpace } from '../../formats/json/bytes.ts';
import type { EntryCursor } from '../../store/entry-layout.ts';
import { KeyRun } from '../../store/key-run.ts';
import { jsonEntry, typeMember } from './json.ts';
import { type Piece, pieceOf, piecesBy, ReplyBytes } from './reply-bytes.ts';

// This file turns the entries that a run of reads has found into JSON, straight from the bytes in the store.

/** The run and the body of this thread's current request. A handler fills and sends both before other code runs. */
export const keyRun = new KeyRun();
export const runBody = new ReplyBytes();
/** A run with more bytes of keys or of values takes the general way, which yields and counts in working memory. */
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

/** Caches the members of the last few content types. */
const types: { readonly name: string; readonly member: Piece }[] = [];
const typesMax = 8;
const document = documentOf('');
const { bytes: noBytes } = document;

/** Says how responses show the stored bytes of values. Returns undefined if keys or values have to be decoded. */
export function storedFormOf({ key, value, names, keep, hasRecords }: TableFormat): Form | undefined {
  if ((key !== plain.key && names.key !== 'string') || keep !== undefined || hasRecords) return undefined;
  if (value.members === plain.value.members || names.value === 'string') return 'text';
  return names.value === 'json' ? 'json' : undefined;
}

/** Appends the same JSON as `jsonEntry` gives. That function makes it if the key or the value has to be decoded. */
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

/** Appends the match of a query, whose value is known to be JSON. Returns false if its key is not UTF-8. */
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
  if (entry.droppableAtMs !== Number.POSITIVE_INFINITY) {
    body.piece(beforeExpiry);
    body.number(entry.droppableAtMs);
  }
  if (entry.hasContentType) body.piece(typeMemberOf(entry));
}

/** Returns false if the key or the value does not fit its form. */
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
