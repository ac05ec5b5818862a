import { excessiveHeaders, type HeaderList, type RecordSlices } from '../../kafka/log.ts';
import { WireReader } from '../../kafka/protocol/wire.ts';
import { headersByName, type LoggedRecord } from './record-json.ts';

/** Returns one of the fetched records with all its headers. Its key and value share the batch's memory. */
export function recordAt(topic: string, slices: RecordSlices, i: number): LoggedRecord {
  const { buffer, partition } = slices;
  const part = (start: number, length: number) => (length < 0 ? null : buffer.subarray(start, start + length));
  const parsed = slices.headers?.get(i);
  const offset = slices.offsets[i]!;
  return {
    topic,
    partition,
    offset,
    timestampMs: slices.timestampsMs[i]!,
    key: part(slices.keyStarts[i]!, slices.keyLengths[i]!),
    value: part(slices.valueStarts[i]!, slices.valueLengths[i]!),
    headers: headersByName(parsed === excessiveHeaders ? largeHeadersAt(slices, i) : (parsed?.list ?? parsed ?? [])),
  };
}

/** Parses headers that the client has passed over because of their size. They follow the record's value. */
function* largeHeadersAt(
  { buffer, valueStarts, valueLengths }: RecordSlices,
  i: number,
): Generator<HeaderList[number]> {
  const reader = new WireReader(buffer, valueStarts[i]! + Math.max(0, valueLengths[i]!));
  for (let left = reader.varint(); left > 0; left -= 1) {
    const name = reader.text(reader.varint());
    const length = reader.varint();
    yield [name, length < 0 ? null : reader.slice(length)];
  }
}
