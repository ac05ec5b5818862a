import { membersOf } from '../json/text.ts';

/** How Debezium ends a change event. */
const eventEnd = /"op":"([a-z])"(?:,"ts_[mun]s":(?:\d+|null)|,"transaction":null)*\}\}?$/;
const eventEndBytesMax = 160;

/** The row that a change event leaves, as JSON; `null` after a deletion. Anything else is the row itself. */
export function rowOf(json: string): string {
  if (!json.startsWith('{')) return json;
  const members = new Map(membersOf(json));
  if (isEvent(members)) return members.get('op') === '"d"' ? 'null' : (members.get('after') ?? 'null');
  // `ExtractNewRecordState` can mark a deleted row.
  return /^"?true"?$/.test(members.get('__deleted') ?? '') ? 'null' : json;
}

export function isChangeEvent(json: string): boolean {
  return json.startsWith('{') && isEvent(new Map(membersOf(json)));
}

/** Tells from the last bytes alone that most events are no deletion. */
export function endsLikeRow(bytes: Buffer): boolean {
  const op = eventEnd.exec(bytes.toString('latin1', Math.max(0, bytes.length - eventEndBytesMax)))?.[1];
  return op !== undefined && op !== 'd';
}

/** Protobuf has no `after` in place of a null one, and other converters can be set to leave it out. */
function isEvent(members: ReadonlyMap<string, string>): boolean {
  const source = members.get('source');
  if (source === undefined || !/^"[a-z]"$/.test(members.get('op') ?? '')) return false;
  return members.has('after') || (source.startsWith('{') && membersOf(source).some(([name]) => name === 'connector'));
}
