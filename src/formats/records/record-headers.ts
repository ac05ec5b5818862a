import { isUtf8 } from 'node:buffer';
import { getOrAdd } from '../../runtime/maps.ts';
import { integerJson } from '../codec.ts';

type Header = readonly [name: string, value: Buffer | null];

/** Spring Kafka and Spring Cloud Stream write these headers as big-endian integers of up to 8 bytes. */
const numberNames: ReadonlySet<string> = new Set([
  ...['kafka_dlt-', 'kafka_', 'x-'].flatMap((prefix) =>
    ['partition', 'offset', 'timestamp'].map((name) => `${prefix}original-${name}`),
  ),
  'kafka_deliveryAttempt',
  'kafka_replyPartition',
  'retry_topic-attempts',
  'retry_topic-backoff-timestamp',
  'retry_topic-original-timestamp',
]);

/**
 * Converts a record's headers to the text that follows `"headers":` in a row. That is an object with the last value of
 * each header. If a header is repeated or holds a binary number, the member `headerValues` follows, which lists all
 * values of those headers.
 */
export function headerMembers(headers: Iterable<Header>): string {
  const byName = new Map<string, (Buffer | null)[]>();
  for (const [name, value] of headers) getOrAdd(byName, name, () => []).push(value);
  const [lasts, lists]: [string[], string[]] = [[], []];
  for (const [name, values] of byName) {
    const opening = `${JSON.stringify(name)}:`;
    lasts.push(opening + valueJson(values.at(-1)!));
    if (values.length > 1 || numberJson(name, values[0]!) !== undefined) {
      lists.push(`${opening}[${values.map((value) => numberJson(name, value) ?? valueJson(value)).join()}]`);
    }
  }
  return `{${lasts.join()}}${lists.length === 0 ? '' : `,"headerValues":{${lists.join()}}`}`;
}

function valueJson(value: Buffer | null): string {
  if (value === null) return 'null';
  return isUtf8(value) ? JSON.stringify(value.toString()) : `{"base64":"${value.toString('base64')}"}`;
}

/**
 * Returns the JSON of a header that Spring wrote as a binary integer, or undefined for any other header. Other
 * producers write text under the same names.
 */
function numberJson(name: string, value: Buffer | null): string | undefined {
  if (!numberNames.has(name) || value === null || value.length === 0 || value.length > 8) return undefined;
  // Take the value as a binary integer only if it begins with a control character or the byte 0xff, because no text
  // does.
  if (value[0]! >= 0x20 && value[0] !== 0xff) return undefined;
  return integerJson(BigInt.asIntN(8 * value.length, BigInt(`0x${value.toString('hex')}`)));
}
