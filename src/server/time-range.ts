import { ReadAhead } from '../kafka/read/read-ahead.ts';
import { gapsOf, type LogSource, parseLogRequest, planTopic } from '../table/log/log-query.ts';

export { boundMsOf } from '../table/log/log-query.ts';

export interface TimeBounds {
  readonly since: string | undefined;
  readonly until: string | undefined;
  readonly readToEnd: boolean;
}

/**
 * Gives `since` and `until` the meanings that they have in a query over the log, for a command that reads the records
 * itself. Throws `parameter_invalid`.
 */
export function timeRangeOf({ since, until, readToEnd }: TimeBounds, nowMs: number) {
  const { sinceMs, untilMs } = parseLogRequest({ since, until }, nowMs);
  const ahead = new ReadAhead();
  return {
    has: (timeMs: number): boolean => timeMs >= (sinceMs ?? timeMs) && (untilMs === undefined || timeMs < untilMs),
    /** Returns the offsets of a topic that may have records of the range, and the reasons why they may miss some. */
    async plan(topic: string, log: LogSource['log']) {
      const bounds = { sinceMs, untilMs: readToEnd ? undefined : untilMs, nowMs };
      const { ranges, hidden, stoppedAtUntil } = await planTopic({
        log,
        ahead,
        ...bounds,
        isSpent: () => false,
      });
      const unread = { covered: [], offsetsLeft: 0, undecoded: 0, damaged: 0, lost: 0 };
      return { ranges, gaps: gapsOf([{ table: topic, ...unread, hidden, stoppedAtUntil }], undefined, []) };
    },
  };
}
