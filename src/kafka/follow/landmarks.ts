import type { Log, RecordSlices } from '../log.ts';
import { fingerprintOf } from '../protocol/fingerprint.ts';

type Landmark = readonly [partition: number, offset: number, fingerprint: string];

/** The form in which a snapshot stores the landmarks. See docs/contributors/SNAPSHOT.md. */
interface Stored {
  readonly version: 1;
  readonly trusted: readonly Landmark[];
  readonly latest: readonly Landmark[];
  /** The highest record timestamp of each partition, or -1 if it has no record. */
  readonly newestMs: readonly number[];
}

/**
 * Lets a restarted node check that its snapshot belongs to the current topic, if Kafka has no topic ids. For that, it
 * remembers a few records, the landmarks. The latest record of each partition is not enough, because it may come from a
 * topic that has just been recreated. So the class also keeps *trusted* landmarks, which were read before the last
 * check that found the topic unchanged. See docs/adr/0014-snapshots.md.
 */
export class Landmarks {
  #trusted: readonly Landmark[];
  readonly #latest: Map<number, Landmark>;
  /** The highest record timestamp of each partition at the time when `toText` stored the landmarks. */
  readonly newestMs: readonly number[];

  /** Restores the landmarks from `text`, which `toText` has produced. */
  constructor(text?: string) {
    const { trusted = [], latest = [], newestMs = [] } = parse(text) ?? {};
    this.#trusted = trusted;
    this.#latest = new Map(latest.map((landmark) => [landmark[0], landmark]));
    this.newestMs = newestMs;
  }

  get latest(): readonly Landmark[] {
    return [...this.#latest.values()];
  }

  /** Makes the last record of a fetched batch the latest landmark of its partition. */
  read({ partition, count, buffer, offsets, timestampsMs, producerId = -1, ...at }: RecordSlices): void {
    if (count === 0) return;
    const i = count - 1;
    const slice = (starts: Float64Array, lengths: Int32Array): Buffer | null =>
      lengths[i]! < 0 ? null : buffer.subarray(starts[i]!, starts[i]! + lengths[i]!);
    const key = slice(at.keyStarts, at.keyLengths);
    const value = slice(at.valueStarts, at.valueLengths);
    const fingerprint = fingerprintOf({ key, value, timestampMs: timestampsMs[i]!, producerId });
    this.#latest.set(partition, [partition, offsets[i]!, fingerprint]);
    // A landmark is normally *trusted*, that is, known to match the rows in memory, only after a check that the topic
    // was not recreated. The very first landmark is trusted at once, because memory cannot hold rows of an earlier
    // topic yet.
    if (this.#trusted.length === 0) this.#trusted = this.latest;
  }

  /**
   * Marks landmarks as trusted. Call this after a check has found the topic unchanged. The landmarks must have been
   * read before that check began.
   */
  trust(landmarks: readonly Landmark[]): void {
    if (landmarks.length > 0) this.#trusted = landmarks;
  }

  toText(newestMs: readonly number[]): string {
    return JSON.stringify({ version: 1, trusted: this.#trusted, latest: this.latest, newestMs } satisfies Stored);
  }
}

/**
 * Checks whether the topic is still the one from which a snapshot was made. `text` has the snapshot's landmarks.
 * Returns `other` if the topic has a different record at a landmark's offset.
 *
 * Otherwise, it returns `same` if a *trusted* landmark still exists. A landmark is trusted if it is known to come from
 * the same topic as the snapshot's rows, and not from a recreated one. Returns `unknown` if Kafka has removed all
 * trusted landmarks, or does not answer.
 */
export async function recognize(
  text: string | undefined,
  log: Pick<Log, 'fingerprintAt'>,
): Promise<'same' | 'other' | 'unknown'> {
  const { trusted = [], latest = [] } = parse(text) ?? {};
  const trustedNames = new Set(trusted.map(String));
  let isFound = false;
  try {
    for (const landmark of [...trusted, ...latest.filter((each) => !trustedNames.has(String(each)))]) {
      const [partition, offset, fingerprint] = landmark;
      const found = await log.fingerprintAt(partition, offset);
      if (found !== undefined && found !== fingerprint) return 'other';
      isFound ||= found !== undefined && trustedNames.has(String(landmark));
    }
  } catch {
    return 'unknown';
  }
  return isFound ? 'same' : 'unknown';
}

/** Parses stored landmarks. Returns undefined if the text is missing, damaged or of another version. */
function parse(text: string | undefined): Stored | undefined {
  const isLandmark = (each: unknown): boolean =>
    Array.isArray(each) &&
    Number.isSafeInteger(each[0]) &&
    Number.isSafeInteger(each[1]) &&
    typeof each[2] === 'string';
  try {
    const stored = JSON.parse(text ?? '') as Stored;
    const { version, trusted, latest, newestMs } = stored;
    const isSound = version === 1 && [...trusted, ...latest].every(isLandmark) && newestMs.every(Number.isFinite);
    return isSound ? stored : undefined;
  } catch {
    return undefined;
  }
}
