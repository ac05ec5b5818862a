import { membersOf } from '../formats/json/text.ts';
import { type Destination, escaped } from './escapes.ts';

/** An entry as the HTTP API describes it. */
export interface EntryJson {
  readonly key: string;
  readonly keyEncoding?: 'base64';
  /** Text, unless the table has a format. Absent if only keys were asked for, or the key was deleted. */
  readonly value?: unknown;
  readonly encoding?: 'base64';
}

/** The flag of commands that print a line for each entry. */
export const rawFlag = {
  help: 'Print the bytes of keys and values as they are. Default: escapes such as \\n and \\u001b for control characters, so that each entry is one line.',
} as const;

export function destinationOf(raw: boolean, isTerminal: boolean): Destination {
  if (raw) return 'raw';
  return isTerminal ? 'terminal' : 'pipe';
}

/** The key, then a tab and the value if there is one. */
export function entryLine(json: string, destination: Destination): Buffer {
  const { key, keyEncoding, value } = JSON.parse(json) as EntryJson;
  const rest = value === undefined ? [] : [Buffer.from('\t'), escaped(valueBytes(json), destination, '\t')];
  return Buffer.concat([escaped(Buffer.from(key, keyEncoding), destination), ...rest, Buffer.from('\n')]);
}

/** The value as `set` takes it: text and bytes as they are. If the format of the table makes it something else, its JSON. */
export function valueBytes(json: string): Buffer {
  const { value, encoding } = JSON.parse(json) as EntryJson;
  return typeof value === 'string' ? Buffer.from(value, encoding) : Buffer.from(memberOf(json, 'value'));
}

/** The text of a member of an object. Unlike `JSON.parse`, it keeps all digits of a number. The object must be valid JSON. */
export function memberOf(json: string, name: string): string {
  return membersOf(json).find(([each]) => each === name)?.[1] ?? '';
}
