import { unlessAborted } from '../../../runtime/clock.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { drainedOrClosed } from '../long-response.ts';
import type { Call } from '../operation.ts';
import { problemOf } from '../problem.ts';
import { abortWhenClientLeaves } from '../transport/streams.ts';

export type SendLine = (line: string) => Promise<void>;

/** The signal that ends a read of the log, and the means to abort it with an error. */
export interface Ending {
  readonly signal: AbortSignal;
  cancel(error: BitacoraError): void;
  /** Whether the read is waiting for its client to take output. */
  isAwaited(): boolean;
}

/** Few reads of the log run at a time, so one whose client reads nothing for this long is cancelled. */
const stalledMsMax = 60_000;
/** A long line is written in slices, so that a slow client does not count as stalled. */
const sliceBytes = 64 * 1024;
const fields =
  'Content-Type: application/x-ndjson\r\nCache-Control: no-store, no-transform\r\nX-Accel-Buffering: no\r\n';

/** Runs `work` with a signal that aborts when the client leaves or the node shuts down. */
export async function whileWanted<T>(call: Call, work: (ending: AbortController) => Promise<T>): Promise<T> {
  const ending = new AbortController();
  const stopListening = abortWhenClientLeaves(call, ending);
  try {
    call.api.watchers.add(ending);
    return await work(ending);
  } finally {
    stopListening();
    call.api.watchers.remove(ending);
  }
}

/**
 * Streams the lines of a read of the log. `work` returns the JSON of the result, which makes the last line. An error
 * after the first line takes its place. `writes` says that the work would be left half done if its connection closed.
 */
export function streamLines(
  call: Call,
  work: (send: SendLine, ending: Ending) => Promise<string>,
  { writes = false } = {},
): Promise<void> {
  const { api, response } = call;
  return whileWanted(call, async (ending) => {
    const { signal } = ending;
    // The last line is sent after the read has ended, when nothing limits the number of such lines.
    let isReading = true;
    const send: SendLine = async (line) => {
      if (!response.headersSent) api.responses.open(response, 200, fields);
      // Stored JSON may have line breaks between its tokens.
      const bytes = Buffer.from(`${line.replace(/[\r\n]+/g, ' ')}\n`);
      for (let at = 0; at < bytes.length && !response.destroyed; at += sliceBytes) {
        if (response.write(bytes.subarray(at, at + sliceBytes)) || signal.aborted) continue;
        const cancel = api.clock.after(stalledMsMax, () => ending.abort());
        const lineBytes = line.length + bytes.length;
        const drained = isReading ? awaitClient(call, lineBytes, writes, signal) : drainedOrClosed(call, lineBytes);
        await unlessAborted(drained, signal).finally(cancel);
      }
    };
    try {
      const isAwaited = (): boolean => response.writableNeedDrain;
      const result = await work(send, { signal, cancel: (error) => ending.abort(error), isAwaited });
      isReading = false;
      await send(`{"result":${result}}`);
    } catch (thrown) {
      call.tables.auditLine?.fail(thrown, signal);
      const error = errorOf(thrown, signal);
      if (!response.headersSent || !(error instanceof BitacoraError)) throw error;
      await send(`{"error":${problemOf(error.code, error.detail).body.trimEnd()}}`);
    }
    // A client that does not read must not delay the node's shutdown.
    if (signal.aborted && response.writableNeedDrain) response.destroy();
    else response.end();
  });
}

/**
 * Waits for the client to read, and counts the line meanwhile. A long line and the rows of its read may together
 * exceed working memory. That closes no connection if the read is the only one, or if it writes.
 */
async function awaitClient(call: Call, lineBytes: number, writes: boolean, signal: AbortSignal): Promise<void> {
  const { memory, logLimits } = call.api.tables;
  const isAlone = logLimits!.runningCount === 1;
  const spared = memory.open('log', { isExempt: isAlone });
  if (isAlone || writes) spared.resize(lineBytes);
  await unlessAborted(drainedOrClosed(call, lineBytes - spared.bytes), signal).finally(() => spared.release());
}

/** Gives a code to the error of work that has ended because of the signal. */
export function errorOf(thrown: unknown, signal: AbortSignal): unknown {
  if (!signal.aborted || thrown !== signal.reason || thrown instanceof BitacoraError) return thrown;
  return new BitacoraError(
    'shutting_down',
    'The request has ended early, because the node stops or the client does not read.',
  );
}
