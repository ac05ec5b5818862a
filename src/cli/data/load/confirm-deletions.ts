import { openSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { ReadStream } from 'node:tty';
import { type Clock, systemClock, withDeadline } from '../../../runtime/clock.ts';
import { FatalError } from '../../../runtime/errors.ts';
import type { CliContext } from '../../command.ts';

export const answerWithinMs = 30_000;

/**
 * Asks the user to confirm the deletions that `loss` describes, and throws if the user says no. Without a terminal, it
 * returns without asking.
 *
 * If the environment variable CI is set, it proceeds after `answerWithinMs` without an answer, because scripts may run
 * on terminals too. Otherwise it waits indefinitely, because the user may only have stepped away, and deletions cannot
 * be undone.
 */
export async function confirmDeletions(
  loss: string,
  isFilePiped: boolean,
  context: CliContext,
  clock: Clock = systemClock,
): Promise<void> {
  const { stdin, output, note, environment } = context;
  const own = isFilePiped && output.isTerminal ? openTerminal() : undefined;
  const keyboard = own ?? ((stdin as Partial<ReadStream>).isTTY ? stdin : undefined);
  // If the output goes to a log, nobody would see the question, and the command would wait forever.
  if (keyboard === undefined || !(output.isTerminal || process.stderr.isTTY)) return;
  const isUnattended = !/^(|0|false)$/i.test(environment.CI ?? '');
  const otherwise = isUnattended
    ? ` Without an answer in ${answerWithinMs / 1_000} s, it goes on, because CI is set.`
    : '';
  const question = `${loss}.${otherwise} Go on? [y/N]`;
  if (output.isTerminal) await output.line(question);
  else note(question);
  const lines = createInterface({ input: keyboard, terminal: false });
  const line = new Promise<string>((resolve) => lines.once('line', resolve).once('close', () => resolve('')));
  const answer = await (isUnattended ? withDeadline(line, answerWithinMs, clock) : line);
  lines.close();
  own?.destroy();
  if (answer === undefined || /^y(es)?$/i.test(answer.trim())) return;
  throw new FatalError('nothing was changed. To delete without this question, set --max-deletes');
}

/**
 * Opens the process's terminal for reading, even if standard input is a pipe. Returns undefined if the process has no
 * terminal.
 */
function openTerminal(): ReadStream | undefined {
  try {
    return new ReadStream(process.platform === 'win32' ? openSync('//./CONIN$', 'r+') : openSync('/dev/tty', 'r'));
  } catch {
    return undefined;
  }
}
