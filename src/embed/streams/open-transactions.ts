import type { Log } from '../../kafka/log.ts';
import { Backoff, pause, systemClock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';

/** A running process ends its transaction within this time. */
const endWithinMs = 3_000;

/**
 * Waits for the transactions that are open in the topic now, because each hides the records that others have committed
 * after its first one. Rejects with `log_unavailable` if one stays open. With `highWatermarks` of an earlier moment, it
 * waits only for those that were open then.
 */
export async function untilTransactionsEnd(topic: string, log: Log, highWatermarks?: readonly number[]): Promise<void> {
  const written = highWatermarks ?? (await log.highWatermarks());
  const endByMs = systemClock.monotonicMs() + endWithinMs;
  const backoff = new Backoff(10, 250);
  while ((await log.ends()).some(({ partition, end }) => end < (written[partition] ?? 0))) {
    if (systemClock.monotonicMs() > endByMs) {
      const detail = `An open transaction in topic "${topic}" hides where the stream has stopped. The stream can run once it has ended, which takes about a minute after a crash.`;
      throw new BitacoraError('log_unavailable', detail);
    }
    await pause(systemClock, backoff.nextMs());
  }
}
