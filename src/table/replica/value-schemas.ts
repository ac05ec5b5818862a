import type { Format } from '../../formats/format.ts';
import type { RecordSlices } from '../../kafka/log.ts';
import { type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import { contentTypeOf } from './apply.ts';

const retryMs = 1_000;
/** A byte and a GUID. */
const framingBytesMax = 17;

/** Confluent's id has 4 bytes. Where those are zero, Apicurio's has 4 more. */
function framingBytes(buffer: Buffer, start: number, length: number): number {
  if (buffer[start] !== 0 || length < 5) return Math.min(length, framingBytesMax);
  return Math.min(length, buffer.readInt32BE(start + 1) === 0 ? 9 : 5);
}

/**
 * Gets the schemas of the records' values, without which nobody can tell a delete event from a row. It waits for as long as the registry
 * is down, or until `signal` is aborted.
 */
export function awaitValueSchemas(
  format: Format,
  { count, buffer, valueStarts, valueLengths, headers }: RecordSlices,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> | undefined {
  const lacking = new Map<string, readonly [framing: string, contentType: string | undefined]>();
  for (let i = 0; i < count; i += 1) {
    const [start, own] = [valueStarts[i]!, headers?.get(i)];
    const contentType = own && contentTypeOf(own);
    if (valueLengths[i]! <= 0 || (buffer[start]! > 1 && contentType === undefined)) continue;
    const framing = buffer.toString('latin1', start, start + framingBytes(buffer, start, valueLengths[i]!));
    lacking.set(`${contentType} ${framing}`, [framing, contentType]);
  }
  const missing = () => [...lacking.values()].filter((each) => format.lacksSchema?.(...each));
  if (missing().length === 0) return undefined;
  return (async () => {
    while (!signal.aborted) {
      await unlessAborted(Promise.all(missing().map((each) => format.prepare?.(...each))), signal);
      if (missing().length === 0) return;
      await pause(clock, retryMs, signal);
    }
  })();
}
