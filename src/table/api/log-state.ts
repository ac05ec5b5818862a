import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { LogLimits, LogSource } from '../log/log-query.ts';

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

/** Asks Kafka, and returns undefined unless it confirms that rows may be kept. They share the lease of excerpts. */
export async function logStateOf(source: LogSource, limits: LogLimits): Promise<LogState | undefined> {
  const { log, view, format, reading } = source;
  const { excerpts, clock } = limits.options;
  if (reading === undefined || excerpts === undefined) return undefined;
  // Only old records may use a subject, and then nothing else asks whether it has a newer schema.
  const schemas = format.value.schemas ?? format.key.schemas;
  const asked = Promise.all([log.describe(), log.ends(), log.checkReadable?.(), schemas?.refresh(schemas.subjects)]);
  const answers = await withDeadline(asked, answerWithinMs, clock).catch((error: unknown) => {
    // The read that follows reports the cause.
    if (!(error instanceof BitacoraError)) throw error;
  });
  const [description, partitions = []] = answers ?? [];
  if (description === undefined && source.topic !== undefined) excerpts.forget(source.topic);
  const shelf = description && excerpts.check({ log, description, ends: partitions });
  if (shelf === undefined) return undefined;
  // A read that misses a schema outdates itself, because only a fresh read asks for that schema again.
  const misses = [format.key, format.value].map((each) => each.schemas?.misses);
  return {
    version: JSON.stringify([shelf.lease.id, reading(), misses, view?.name]),
    topicId: description!.topicId!,
    starts: partitions.map(({ earliest }) => earliest),
    ends: partitions.map(({ end }) => end),
  };
}
