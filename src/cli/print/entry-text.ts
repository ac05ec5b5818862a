import { membersOf } from '../../formats/json/text.ts';
import { type Destination, escaped } from './escapes.ts';

/** An entry as the HTTP API describes it. */
export interface EntryJson {
  readonly key: string;
  readonly keyEncoding?: 'base64';
  /**
   * The value, which is text unless the table has a format. It is absent if only keys were asked for, or if the key was
   * deleted.
   */
  readonly value?: unknown;
  readonly encoding?: 'base64';
}

/** The flag --raw of the commands that print a line for each entry. */
export const rawFlag = {
  help: 'Print the bytes of keys and values as they are. Default: escapes such as \\n and \\u001b for control characters, so that each entry is one line.',
} as const;

export function destinationOf(raw: boolean, isTerminal: boolean): Destination {
  if (raw) return 'raw';
  return isTerminal ? 'terminal' : 'pipe';
}

/** Returns the line for an entry: the key, followed by a tab and the value if the entry has one. */
export function entryLine(json: string, destination: Destination): Buffer {
  const { key, keyEncoding, value } = JSON.parse(json) as EntryJson;
  const rest = value === undefined ? [] : [Buffer.from('\t'), escaped(valueBytes(json), destination, '\t')];
  return Buffer.concat([escaped(Buffer.from(key, keyEncoding), destination), ...rest, Buffer.from('\n')]);
}

/**
 * Returns the bytes of an entry's value, in the form that `bitacora set` accepts. Text and binary values stay as they
 * are. A value that the table's format has decoded is returned as JSON.
 */
export function valueBytes(json: string): Buffer {
  const { value, encoding } = JSON.parse(json) as EntryJson;
  return typeof value === 'string' ? Buffer.from(value, encoding) : Buffer.from(memberOf(json, 'value'));
}

/**
 * Returns the JSON of an object's member, or '' if it is missing. Unlike `JSON.parse`, this keeps all digits of a
 * number. `json` must be valid.
 */
export function memberOf(json: string, name: string): string {
  return membersOf(json).find(([each]) => each === name)?.[1] ?? '';
}
