import { constants, fstatSync, openSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { type Clock, systemClock } from './clock.ts';

/** Up to this many bytes of lines are buffered for a slow reader. */
export const waitingBytesMax = 1024 * 1024;
const retryEveryMs = 20;
/** At exit, the process waits at most this long for the reader of its log to take the remaining lines. */
const lastLinesWithinMs = 300;
const lineEnd = Buffer.from('\n');

/**
 * Writes lines without waiting for their reader and without throwing. It drops and counts those that cannot be written.
 */
export class LogOutput {
  /** Called when lines get through again, with the number that were dropped meanwhile. */
  onResumed: (dropped: number) => void = () => {};
  readonly #write: (bytes: Buffer) => number;
  readonly #clock: Clock;
  readonly #waiting: Buffer[] = [];
  #waitingBytes = 0;
  /** How much of the first waiting line has been written. */
  #writtenBytes = 0;
  /** Whether a write failed in the middle of a line. A line break must then be written before the next line. */
  #isTorn = false;
  #isRetryDue = false;
  #dropped = 0;
  #reported = 0;

  /** `write` returns how many bytes it took, or throws a system error. EAGAIN means that it may take them later. */
  constructor(write: (bytes: Buffer) => number, clock: Clock) {
    this.#write = write;
    this.#clock = clock;
  }

  get dropped(): number {
    return this.#dropped;
  }

  /** Writes or queues one line, or drops it if the queue is full. `text` must end with a line break. */
  write(text: string): void {
    if (this.#waitingBytes >= waitingBytesMax) {
      this.#dropped += 1;
      return;
    }
    const line = Buffer.from(text);
    this.#waiting.push(line);
    this.#waitingBytes += line.length;
    if (!this.#isRetryDue) this.#writeOrRetry();
  }

  /** Blocks the thread until no line waits, or for `timeoutMs`. */
  flushSync(timeoutMs: number): void {
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    const deadlineMs = performance.now() + timeoutMs;
    while (this.#writeWaiting() === 'full' && performance.now() < deadlineMs) Atomics.wait(sleeper, 0, 0, 1);
  }

  #writeOrRetry(): void {
    const outcome = this.#writeWaiting();
    this.#isRetryDue = outcome === 'full';
    if (this.#isRetryDue) this.#clock.after(retryEveryMs, () => this.#writeOrRetry());
    if (outcome !== 'written' || this.#reported === this.#dropped) return;
    const count = this.#dropped - this.#reported;
    this.#reported = this.#dropped;
    this.onResumed(count);
  }

  #writeWaiting(): 'written' | 'full' | 'failed' {
    let finished = 0;
    try {
      for (const line of this.#waiting) {
        if (this.#isTorn) this.#write(lineEnd);
        this.#isTorn = false;
        while (this.#writtenBytes < line.length) this.#writtenBytes += this.#write(line.subarray(this.#writtenBytes));
        this.#writtenBytes = 0;
        this.#waitingBytes -= line.length;
        finished += 1;
      }
      return 'written';
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return 'full';
      this.#dropped += this.#waiting.length - finished;
      this.#isTorn ||= this.#writtenBytes > 0;
      this.#writtenBytes = 0;
      this.#waitingBytes = 0;
      finished = this.#waiting.length;
      return 'failed';
    } finally {
      this.#waiting.splice(0, finished);
    }
  }
}

const outputs = new Map<'stdout' | 'stderr', LogOutput>();

/**
 * Returns the shared `LogOutput` of stdout or stderr. There is only one for each stream, so that lines do not mix. Only
 * the main thread may call this.
 */
export function standardOutput(name: 'stdout' | 'stderr' = 'stdout'): LogOutput {
  const known = outputs.get(name);
  if (known !== undefined) return known;
  // Accessing `process.stdout` or `process.stderr` has a wanted side effect: Node.js switches a pipe or socket to
  // non-blocking mode. `nonBlocking` handles the remaining cases, such as a terminal.
  const fd = nonBlocking(process[name].fd);
  const output = new LogOutput((bytes) => writeSync(fd, bytes), systemClock);
  process.on('exit', () => output.flushSync(lastLinesWithinMs));
  outputs.set(name, output);
  return output;
}

/** Log lines that this process could not write. */
export function droppedLogLines(): number {
  return outputs.get('stdout')?.dropped ?? 0;
}

/**
 * Returns a non-blocking descriptor for a terminal or pipe, by reopening it on Linux. Returns `fd` itself if that is
 * not possible. Node.js blocks on writes to a terminal, and another process that shares a pipe can switch it to
 * blocking mode.
 */
function nonBlocking(fd: number): number {
  try {
    // `bigint` avoids a bug: after an ordinary stat of a pipe, Node.js resolves no symbolic links for the next import,
    // which breaks a linked node_modules.
    if (process.platform !== 'linux' || !(isatty(fd) || fstatSync(fd, { bigint: true }).isFIFO())) return fd;
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    return fd;
  }
}
