import type { RecordHeaders } from '../log.ts';
import { WireError, type WireReader } from './wire.ts';

/**
 * Parses a record's headers into a map from name to value. For a repeated name, the last value counts, as in Kafka's
 * `lastHeader`. If that value is null, the map omits the name. If any name is repeated or any value is null, the map
 * gets a property `list` with all headers in their order.
 */
export function headersAt(reader: WireReader): RecordHeaders | undefined {
  const count = reader.varint();
  if (count < 0) throw new WireError(`a record has ${count} headers`);
  let headers: (Map<string, Buffer> & { list?: [string, Buffer | null][] }) | undefined;
  for (let left = count; left > 0; left -= 1) {
    const nameLength = reader.varint();
    if (nameLength < 0) throw new WireError('a header of a record has no name');
    const name = reader.text(nameLength);
    const valueLength = reader.varint();
    headers ??= new Map();
    const value = valueLength < 0 ? null : reader.slice(valueLength);
    if (value === null || headers.has(name)) headers.list ??= [...headers];
    headers.list?.push([name, value]);
    if (value === null) headers.delete(name);
    else headers.set(name, value);
  }
  return headers;
}
