import { type AvroFrameReader, frameOverheadBytes } from '../../client/wire/frames.ts';
import type { Outbox } from '../../client/wire/outbox.ts';
import { isTracing, tracedCall } from '../../runtime/tracing.ts';
import { KeyRun, keyStates } from '../../store/key-run.ts';
import type { TableApi } from '../../table/api/table-api.ts';
import { namedTopic } from '../topic-in-positions.ts';
import { RunEncoder } from './encoders.ts';

/** A call of `get` that has passed all checks, and has nothing to wait for. */
export interface FirstGet {
  readonly serial: number;
  readonly body: Buffer;
  /** The index in `body` of the key's encoded length. The key itself follows, from `keyStart` to `keyEnd`. */
  readonly lengthAt: number;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly table: TableApi;
  /** The first bytes of each response. */
  readonly head: Buffer;
  /** Whether this call must be answered alone, because each of the user's calls counts against a request limit. */
  readonly isAlone: boolean;
}

const runKeysMax = 1_024;
/** `GetRuns.answer` takes no further call once its responses have this many bytes. */
const runBytesMax = 256 * 1024;
/** The largest number that Avro writes in one byte, and in two. */
const [oneByteMax, twoBytesMax] = [63, 8_191];
const run = new KeyRun();
const serials = new Int32Array(runKeysMax);
/** The offset at which each call's frame ends, counted from the end of the first call's frame. */
const frameEnds = new Int32Array(runKeysMax);

/**
 * Answers a call of `get` together with the calls behind it that differ from it only in their keys. They have the same
 * token, table and consistency, so the checks of the first hold for all.
 */
export class GetRuns {
  /** The total size of the responses that the latest call of `answer` has written. */
  bytes = 0;
  readonly #reader: AvroFrameReader;
  readonly #outbox: Outbox;
  /**
   * The most keys that `answer` looks up next time. It shrinks if some were left unanswered, to waste fewer look-ups.
   */
  #keysMax = runKeysMax;

  constructor(reader: AvroFrameReader, outbox: Outbox) {
    this.#reader = reader;
    this.#outbox = outbox;
  }

  /**
   * Answers the `get` call `first` together with the calls of the same form that follow it. Returns how many calls it
   * has answered. If that is 0, the caller must handle `first` like any other call.
   */
  answer(first: FirstGet): number {
    const { table, head } = first;
    const { reads } = table;
    try {
      this.#collect(first);
      reads.find(run);
      const encoder = new RunEncoder(run, reads, namedTopic(table));
      let count = 0;
      const put = (): number => this.#outbox.put(serials[count]!, head, encoder, count);
      for (this.bytes = 0; count < run.count && this.bytes < runBytesMax; count += 1) {
        if (run.states[count] !== keyStates.found && run.states[count] !== keyStates.absent) break;
        this.bytes += isTracing() ? tracedCall('avro get', put) : put();
      }
      if (count > 0) this.#reader.skip(frameEnds[count - 1]!);
      this.#keysMax = Math.min(runKeysMax, 2 * (count === run.count ? this.#keysMax : count) + 1);
      return count;
    } finally {
      run.end();
    }
  }

  #collect({ serial, body, lengthAt, keyStart, keyEnd, isAlone }: FirstGet): void {
    const bytes = isAlone ? body : this.#reader.withRest(body);
    const afterBytes = body.length - keyEnd;
    run.begin(bytes);
    run.add(keyStart, keyEnd);
    serials[0] = serial;
    for (let at = body.length; run.count < this.#keysMax && at + frameOverheadBytes <= bytes.length; ) {
      const start = at + frameOverheadBytes;
      const end = start + int32At(bytes, at + 8);
      if (int32At(bytes, at + 4) !== 1 || end > bytes.length || end - afterBytes < start + lengthAt + 2) return;
      const isShort = bytes[start + lengthAt]! < 0x80;
      const from = start + lengthAt + (isShort ? 1 : 2);
      const length = end - afterBytes - from;
      const written = isShort ? bytes[from - 1]! : (bytes[from - 2]! & 0x7f) + 128 * bytes[from - 1]!;
      if (length > (isShort ? oneByteMax : twoBytesMax) || written !== 2 * length) return;
      if (!isSame(bytes, 0, start, lengthAt) || !isSame(bytes, keyEnd, end - afterBytes, afterBytes)) return;
      serials[run.count] = int32At(bytes, at);
      frameEnds[run.count] = end - body.length;
      run.add(from, from + length);
      at = end;
    }
  }
}

function int32At(bytes: Buffer, at: number): number {
  return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
}

function isSame(bytes: Buffer, one: number, other: number, length: number): boolean {
  for (let i = 0; i < length; i += 1) if (bytes[one + i] !== bytes[other + i]) return false;
  return true;
}
