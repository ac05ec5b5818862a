import { createRequire } from 'node:module';
import type { RecordSlices, Stretch, StretchRequest } from '../../kafka/log.ts';
import { registerCodecs } from './codecs.ts';

interface OldMessage {
  readonly offset: string;
  /** Format 0 has no timestamps. */
  readonly timestamp?: string;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
}

const require = createRequire(import.meta.url);
const Decoder = require('kafkajs/src/protocol/decoder') as new (bytes: Buffer) => object;
const decode = require('kafkajs/src/protocol/messageSet/decoder') as (
  decoder: object,
  bytes: number,
) => Promise<OldMessage[]>;

/**
 * Decodes fetched bytes that have a message format from before Kafka 0.11, which bitacora's own client cannot read. So
 * `export` can copy such a topic to a new one. Returns undefined if the bytes have no such message from `from` on.
 */
export async function oldStretch(
  bytes: Buffer,
  { partition, from }: StretchRequest,
  unpackedBytesMax: number,
): Promise<Stretch | undefined> {
  if (bytes.length === 0) return undefined;
  registerCodecs(unpackedBytesMax);
  const messages = (await decode(new Decoder(bytes), bytes.length)).filter(({ offset }) => Number(offset) >= from);
  const count = messages.length;
  if (count === 0) return undefined;
  const keys = messages.map(({ key }) => key);
  const parts = [...keys, ...messages.map(({ value }) => value)];
  const lengths = Int32Array.from(parts, (part) => part?.length ?? -1);
  const starts = new Float64Array(parts.length);
  for (let i = 1; i < parts.length; i += 1) starts[i] = starts[i - 1]! + Math.max(0, lengths[i - 1]!);
  const timestampsMs = Float64Array.from(messages, ({ timestamp = -1 }) => Number(timestamp));
  const next = Number(messages.at(-1)!.offset) + 1;
  const slices: RecordSlices = {
    partition,
    count,
    buffer: Buffer.concat(parts.filter((part) => part !== null)),
    offsets: Float64Array.from(messages, ({ offset }) => Number(offset)),
    timestampsMs,
    keyStarts: starts.subarray(0, count),
    keyLengths: lengths.subarray(0, count),
    valueStarts: starts.subarray(count),
    valueLengths: lengths.subarray(count),
    headers: undefined,
    nextOffset: next,
    leaderEpoch: -1,
  };
  const maxTimestampMs = timestampsMs.reduce((latest, each) => Math.max(latest, each));
  const batches = [{ baseOffset: from, nextOffset: next, count, maxTimestampMs, open: async () => [slices] }];
  return { first: from, next, batches, bytes: bytes.length, fetchedBytes: bytes.length, hasHoles: count < next - from };
}
