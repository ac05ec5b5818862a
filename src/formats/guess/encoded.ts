import { paced } from '../../runtime/turns.ts';
import { attempt, type Part } from '../codec.ts';
import { decode } from '../encodings/encoded-format.ts';
import { type EncodingName, encodings } from '../encodings/encodings.ts';
import { isGzipped } from '../encodings/gzip.ts';
import type { Bytes } from '../format.ts';
import { type Finding, isUnread } from './findings.ts';

interface Candidate {
  readonly kind: EncodingName;
  readonly parts: readonly Part[];
  /** Whether the decoded JSON is plausible for this encoding, so that the bytes probably did not decode by chance. */
  isLikely(json: string): boolean;
}

const anyPart = ['key', 'value'] as const;
/**
 * Whether the JSON is a non-empty map or array. An unknown CBOR tag or MessagePack extension is shown as an object too,
 * but does not count.
 */
const hasParts = (json: string): boolean => /^(\{"(?!tag":\d+,"value"|extension":-?\d+,"data")|\[[^\]])/.test(json);

function isWindow(json: string): boolean {
  const { key, start, end = start, sequence = 0 } = JSON.parse(json);
  return key !== '' && start >= '2000' && start <= end && end < '2100' && sequence >= 0;
}

/**
 * The encodings to try. The one that decodes the most samples wins, and the earlier one wins a tie. Ties happen because
 * a MessagePack map may also be a valid CBOR array, and because Kafka Streams' session-window keys are also valid
 * time-window keys.
 */
const candidates: readonly Candidate[] = [
  { kind: 'padded-json', parts: anyPart, isLikely: (json) => /^[[{]/.test(json) },
  { kind: 'msgpack', parts: anyPart, isLikely: hasParts },
  { kind: 'cbor', parts: anyPart, isLikely: hasParts },
  { kind: 'session-window', parts: ['key'], isLikely: isWindow },
  { kind: 'time-window', parts: ['key'], isLikely: isWindow },
  { kind: 'time-window-changelog', parts: ['key'], isLikely: isWindow },
];

const byteOrderMark = '\xef\xbb\xbf';

/**
 * Tries encodings such as CBOR on the unrecognized samples, and returns the updated findings. Except for gzip, an
 * encoding must decode more than half of those samples, because a few may fit any encoding by chance.
 */
export async function withEncodings(
  part: Part,
  all: readonly Bytes[],
  findings: readonly Finding[],
): Promise<Finding[]> {
  const pace = paced();
  const result = [...findings];
  const unread = new Map<number, Buffer>();
  for (const [i, { latin1 }] of all.entries()) {
    if (!isUnread(findings[i]!) && !latin1.startsWith(byteOrderMark)) continue;
    await pace();
    const bytes = Buffer.from(latin1, 'latin1');
    if (isGzipped(bytes)) result[i] = gzipFinding(bytes);
    else unread.set(i, bytes);
  }
  let best: { readonly kind: EncodingName; readonly read: readonly number[] } | undefined;
  for (const { kind, isLikely } of candidates.filter(({ parts }) => parts.includes(part))) {
    const read: number[] = [];
    for (const [i, bytes] of unread) {
      await pace();
      if (attempt(() => isLikely(decode(encodings[kind], bytes, 'shown')))) read.push(i);
    }
    if (read.length > (best?.read.length ?? unread.size / 2)) best = { kind, read };
  }
  for (const i of best?.read ?? []) result[i] = { kind: best!.kind };
  return result;
}

function gzipFinding(bytes: Buffer): Finding {
  try {
    decode(encodings.gzip, bytes, 'shown');
    return { kind: 'gzip' };
  } catch (error) {
    return { kind: 'binary', problem: `It is gzipped, but ${(error as Error).message}.` };
  }
}
