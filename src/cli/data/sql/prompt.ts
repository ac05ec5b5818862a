import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { FatalError } from '../../../runtime/errors.ts';
import { replaceFile } from '../../../runtime/replace-file.ts';
import { printStatement, printTables, type Session } from './print.ts';
import { onOneLine, splitStatements } from './statements.ts';

export interface Terminal {
  readonly input: Readable;
  /** This stream gets the prompts and the echo, so that standard output has only results. */
  readonly output: Writable;
  /** The file that stores the prompt's history. If it is undefined, the history is lost when the prompt ends. */
  readonly historyFile: string | undefined;
}

const historySize = 500;
const help =
  'End a statement with ";". \\dt lists the tables, \\d TABLE has the columns of one, and \\q quits. Ctrl-C cancels.';

/** Runs statements until the user quits. A statement that fails or is cancelled does not end the prompt. */
export async function prompt(session: Session, { input, output, historyFile }: Terminal): Promise<void> {
  const { note } = session;
  const saved = historyFile === undefined ? '' : await readFile(historyFile, 'utf8').catch(() => '');
  let history = saved.split('\n').filter(Boolean).reverse();
  const terminal = createInterface({
    input,
    output,
    terminal: true,
    history,
    historySize,
    removeHistoryDuplicates: true,
  });
  let typed: string[] = [];
  let running: AbortController | undefined;
  // These counters let Ctrl-C also discard the lines that were typed or pasted ahead, and have not run yet.
  let linesEntered = 0;
  let linesTaken = 0;
  let linesDropped = 0;
  let isClosed = false;
  const ask = (): void => {
    // Print no prompt while pasted lines still wait to run. The terminal has already shown those lines, so the prompt
    // would appear after them.
    if (isClosed || Math.max(linesTaken, linesDropped) < linesEntered) return;
    terminal.setPrompt(typed.length === 0 ? 'sql> ' : '...> ');
    terminal.prompt(true);
  };
  terminal.on('history', (own) => (history = own)).on('line', () => (linesEntered += 1));
  terminal.on('close', () => (isClosed = true));
  terminal.on('SIGINT', () => {
    typed = [];
    linesDropped = linesEntered;
    if (running !== undefined) return running.abort();
    terminal.write(null, { ctrl: true, name: 'e' });
    terminal.write(null, { ctrl: true, name: 'u' });
    ask();
  });
  const attempt = async (work: (signal: AbortSignal) => Promise<void>): Promise<void> => {
    running = new AbortController();
    const { signal } = running;
    await work(signal).catch((error: unknown) => {
      if (!signal.aborted && !(error instanceof FatalError)) throw error;
      note(signal.aborted ? 'Cancelled.' : `ERROR: ${(error as Error).message}`);
    });
    running = undefined;
  };
  note(help);
  ask();
  try {
    for await (const line of terminal) {
      if (++linesTaken <= linesDropped) continue;
      const [, command, name] = /^\s*(\\\S*?)(?:\s+(.*?))?[\s;]*$/.exec(line) ?? [];
      // A line that begins with a backslash is a command, unless it is inside an unclosed quote or comment.
      const isCommand = command !== undefined && splitStatements(`${typed.join('\n')}\n;`).rest === undefined;
      if (isCommand ? command === '\\q' : typed.length === 0 && /^\s*(quit|exit)[\s;]*$/i.test(line)) break;
      if (isCommand && (command === '\\d' || (command === '\\dt' && !name))) {
        await attempt((signal) => printTables(session, name?.replace(/^"(.*)"$/, '$1') || undefined, signal));
      } else if (isCommand) {
        note(help);
      } else {
        const text = [...typed, line].join('\n');
        const { whole, rest } = splitStatements(text);
        const joined = typed.length > 0 && rest === undefined && onOneLine(text);
        // A statement of several lines goes into the history as one line, so that one press of the arrow key brings all
        // of it back.
        if (joined) history.unshift(joined);
        typed = rest === undefined ? [] : [rest.text];
        for (const piece of whole) {
          if (linesTaken > linesDropped) await attempt((signal) => printStatement(session, piece, signal));
        }
      }
      if (session.output.closed.aborted) break;
      ask();
    }
  } finally {
    terminal.close();
    const lines = history.slice(0, historySize).reverse();
    if (historyFile !== undefined) {
      await replaceFile(historyFile, `${lines.join('\n')}\n`, note).catch(({ message }: Error) =>
        note(`The history was not saved: ${message}`),
      );
    }
  }
}
