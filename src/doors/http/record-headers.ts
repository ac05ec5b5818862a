import { isUtf8 } from 'node:buffer';
import { bytesMember } from '../../formats/format.ts';
import { itemsOf } from '../../formats/json/text.ts';
import type { HeaderList } from '../../table/table.ts';
import { base64, invalid, memberTexts, text } from './json-members.ts';

// Converts the headers of a Kafka record to and from JSON. The JSON is a list, because names may repeat and their order
// matters.

/**
 * The size limit for the JSON of headers. It fits the largest headers that a write may set, even if every byte is
 * escaped.
 */
const jsonBytesMax = 32 * 1024;

export function headersJson(headers: HeaderList): string {
  const items = headers.map(([name, value]) => {
    const member = value === null ? '"value":null' : bytesMember('value', value.toString('latin1'));
    return `{"name":${JSON.stringify(name)},${member}}`;
  });
  return `[${items.join()}]`;
}

/** Parses a JSON list of record headers, such as `[{"name":"a","value":"b"}]`. Returns undefined for an empty list. */
export function parseHeaders(json: Buffer, place: string): HeaderList | undefined {
  if (json.length > jsonBytesMax) throw invalid(`${place} may have up to ${jsonBytesMax} bytes of JSON.`);
  const items = listIn(json);
  if (items === undefined) throw invalid(`${place} must be a JSON array such as [{"name":"NAME","value":"VALUE"}].`);
  if (items.length === 0) return undefined;
  const texts = itemsOf(json.toString());
  return items.map((item, i) => parseHeader(item, texts[i]!, `${place}[${i}]`));
}

function listIn(json: Buffer): readonly unknown[] | undefined {
  try {
    const parsed: unknown = JSON.parse(json.toString());
    return isUtf8(json) && Array.isArray(parsed) ? parsed : undefined;
  } catch {
    return undefined;
  }
}

function parseHeader(item: unknown, json: string, place: string): HeaderList[number] {
  if (typeof item !== 'object' || item === null || Array.isArray(item)) {
    throw invalid(`${place} must be an object with "name" and "value".`);
  }
  memberTexts(json, ['name', 'value', 'encoding'], place);
  const { name: given, value, encoding } = item as Readonly<Record<string, unknown>>;
  const name = text(given, `${place}.name`).toString();
  if (encoding === 'base64') return [name, base64(value, `${place}.value`)];
  if (encoding !== undefined) throw invalid(`${place}.encoding must be "base64"; leave it out when the value is text.`);
  return [name, value === null ? null : text(value, `${place}.value`)];
}
