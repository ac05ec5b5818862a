import { setTimeout as sleep } from 'node:timers/promises';
import { standardOutput } from './log-output.ts';

/**
 * The time limit for stopping. Even with the final flush of the log, a process ends within 15 s of a signal, unless
 * `delayExit` holds it.
 */
export const endWithinMs = 14_000;
const lookEveryMs = 20;

/**
 * The signals that ask a process to stop. Windows sends no SIGTERM, but SIGBREAK for Ctrl-Break, and SIGHUP when the
 * console is closed.
 */
export const stopSignals: readonly NodeJS.Signals[] =
  process.platform === 'win32' ? ['SIGINT', 'SIGBREAK', 'SIGHUP'] : ['SIGINT', 'SIGTERM'];

const delays = new Set<Promise<unknown>>();

/**
 * Keeps `limitStopping` and `exitWhenIdle` from ending the process until `work` settles. The work needs a time limit of
 * its own.
 */
export function delayExit(work: Promise<unknown>): void {
  if (delays.has(work)) return;
  const end = (): void => void delays.delete(work);
  delays.add(work);
  work.then(end, end);
}

/** Ends the process after `timeoutMs`, unless it has ended by then. The timer does not keep it alive. */
export function limitStopping(timeoutMs = endWithinMs): NodeJS.Timeout {
  const timer = setTimeout(() => {
    if (delays.size > 0) return void timer.refresh();
    standardOutput('stderr').write(`bitacora: could not stop in good order within ${timeoutMs / 1000} s; ending now\n`);
    exitNow(1);
  }, timeoutMs);
  return timer.unref();
}

/**
 * Exits once no file operation or DNS look-up is pending. Call `limitStopping` first, because such an operation may
 * never finish.
 */
export async function exitWhenIdle(code: number): Promise<void> {
  while (delays.size > 0 || waitsForSystem()) await sleep(lookEveryMs);
  process.exit(code);
}

function exitNow(code: number): void {
  if (waitsForSystem()) process.kill(process.pid, 'SIGKILL');
  process.exit(code);
}

/**
 * Whether a call is in Node.js' thread pool. `process.exit` would wait for it, even if a disk or a name server never
 * answers.
 */
function waitsForSystem(): boolean {
  return process.getActiveResourcesInfo().some((name) => /^(FSReq|GetAddrInfoReq|CloseReq)/.test(name));
}
