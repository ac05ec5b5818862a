import { openSync } from 'node:fs';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { ReadStream } from 'node:tty';
import { type Clock, systemClock, withDeadline } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { CliContext } from '../command.ts';

export const answerWithinMs = 30_000;

/**
 * Asks the user at a terminal whether `loss` is meant, and throws at any answer but yes. Without a terminal, it returns at once. Scripts
 * run on terminals too, so it also returns if nobody answers in time.
 */
export async function confirmDeletions(
  loss: string,
  isFilePiped: boolean,
  context: CliContext,
  clock: Clock = systemClock,
): Promise<void> {
  const { stdin, output, note } = context;
  const own = isFilePiped && output.isTerminal ? openTerminal() : undefined;
  const keyboard = own ?? ((stdin as Partial<ReadStream>).isTTY ? stdin : undefined);
  // A question that goes to a log would wait for ever.
  if (keyboard === undefined || !(output.isTerminal || process.stderr.isTTY)) return;
  const question = `${loss}. Without an answer, it goes on in ${answerWithinMs / 1_000} s. Go on? [y/N]`;
  if (output.isTerminal) await output.line(question);
  else note(question);
  const answer = await firstLine(keyboard, clock).finally(() => own?.destroy());
  if (answer === undefined || /^y(es)?$/i.test(answer.trim())) return;
  throw new FatalError('nothing was changed. To delete without this question, set --max-deletes');
}

/** Returns undefined if the process has no terminal of its own. */
function openTerminal(): ReadStream | undefined {
  try {
    return new ReadStream(process.platform === 'win32' ? openSync('//./CONIN$', 'r+') : openSync('/dev/tty', 'r'));
  } catch {
    return undefined;
  }
}

/** Returns undefined if no line comes in time. The end of the input is no answer, since a script's terminal may have no keyboard. */
function firstLine(input: Readable, clock: Clock): Promise<string | undefined> {
  const lines = createInterface({ input, terminal: false });
  const line = new Promise<string>((resolve) => lines.once('line', resolve));
  // The timers of a clock do not keep the process alive.
  const keeper = setInterval(() => {}, answerWithinMs);
  return withDeadline(line, answerWithinMs, clock).finally(() => {
    clearInterval(keeper);
    lines.close();
  });
}
