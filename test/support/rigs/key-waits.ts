import type { Clock } from '../../../src/runtime/clock.ts';
import { KeyFinder } from '../../../src/table/keys/key-finder.ts';

const lookEveryMs = 10;

/**
 * During `work`, a read that waits for the schema of a key runs out of time as soon as the registry has failed. Every
 * other wait keeps the node's `readTimeoutMs`, which can therefore be long enough for a busy machine. `clock` is the
 * node's clock.
 */
export async function withExpiringKeyWaits<T>(clock: Clock, readTimeoutMs: number, work: () => Promise<T>): Promise<T> {
  const { ready } = KeyFinder.prototype;
  const { after } = clock;
  KeyFinder.prototype.ready = function (this: KeyFinder, ...args) {
    clock.after = (delayMs, callback) => {
      // The request has used a part of its time.
      if (delayMs < readTimeoutMs / 2) return after(delayMs, callback);
      const look = (): void => {
        if (this.index.problem === undefined) cancel = after(lookEveryMs, look);
        else callback();
      };
      let cancel = after(lookEveryMs, look);
      return () => cancel();
    };
    try {
      return ready.apply(this, args);
    } finally {
      clock.after = after;
    }
  };
  try {
    return await work();
  } finally {
    KeyFinder.prototype.ready = ready;
  }
}
