import { openSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { ReadStream } from 'node:tty';
import { FatalError } from '../../../runtime/errors.ts';
import type { CliContext } from '../../command.ts';

/**
 * Asks the user to confirm the deletions that `loss` describes, and throws unless the user says yes. It throws without
 * asking if there is no terminal, or if the environment variable CI is set, because scripts may run on terminals too.
 */
export async function confirmDeletions(
  loss: string,
  count: number,
  isFilePiped: boolean,
  { stdin, output, note, environment }: CliContext,
): Promise<void> {
  const refusal = new FatalError(
    `${loss}, which is more than a tenth: check that the file is whole, or allow it with --max-deletes ${count}. Nothing was changed`,
  );
  // If the output goes to a log, nobody would see the question, and the command would wait forever.
  if (!/^(|0|false)$/i.test(environment.CI ?? '') || !(output.isTerminal || process.stderr.isTTY)) throw refusal;
  const own = isFilePiped && output.isTerminal ? openTerminal() : undefined;
  const keyboard = own ?? ((stdin as Partial<ReadStream>).isTTY ? stdin : undefined);
  if (keyboard === undefined) throw refusal;
  const question = `${loss}. Go on? [y/N]`;
  if (output.isTerminal) await output.line(question);
  else note(question);
  const lines = createInterface({ input: keyboard, terminal: false });
  const answer = await new Promise<string>((resolve) => lines.once('line', resolve).once('close', () => resolve('')));
  lines.close();
  own?.destroy();
  if (/^y(es)?$/i.test(answer.trim())) return;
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
