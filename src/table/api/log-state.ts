import { lastingIdentityOf } from '../../kafka/read/lasting.ts';
import { type Clock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { LogSource } from '../log/log-query.ts';

/** The facts by which a reader that has kept rows of a `LogFeed` tells whether they still hold. */
export interface LogState {
  /** While this text stays the same, each offset that Kafka still has gives the client the same row. */
  readonly version: string;
  readonly topicId: string;
  /** The first offset and the end of each partition. */
  readonly starts: readonly number[];
  readonly ends: readonly number[];
}

const answerWithinMs = 5_000;

/** Asks Kafka. Returns undefined if no rows may be kept, or if Kafka does not confirm that they may. */
export async function logStateOf(source: LogSource, clock: Clock): Promise<LogState | undefined> {
  const { log, view, format, reading } = source;
  if (reading === undefined) return undefined;
  // Only old records may use a subject, and then nothing else asks whether it has a newer schema.
  const schemas = format.value.schemas ?? format.key.schemas;
  const asked = Promise.all([log.describe(), log.ends(), log.checkReadable?.(), schemas?.refresh(schemas.subjects)]);
  const answers = await withDeadline(asked, answerWithinMs, clock).catch((error: unknown) => {
    // The read that follows reports the cause.
    if (!(error instanceof BitacoraError)) throw error;
  });
  if (answers === undefined) return undefined;
  const [topic, partitions] = answers;
  const identity = topic && lastingIdentityOf(topic);
  const epochs = partitions.map(({ leaderEpoch = -1 }) => leaderEpoch);
  if (identity === undefined || epochs.includes(-1)) return undefined;
  return {
    version: JSON.stringify([identity, epochs, reading(), view?.name]),
    topicId: topic!.topicId!,
    starts: partitions.map(({ earliest }) => earliest),
    ends: partitions.map(({ end }) => end),
  };
}
