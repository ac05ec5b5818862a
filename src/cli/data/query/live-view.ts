import type { Output } from '../../print/output.ts';
import { cut } from '../../print/row-table.ts';
import type { Shown } from './result-text.ts';

/** Displays the successive results of a live query. */
export interface LiveView {
  /** Shows a result. It prints nothing if the result is the same as in the last call. */
  show(shown: Shown): Promise<void>;
  close(): void;
}

/**
 * Prints each new result of a live query below the previous one, followed by `ending`. A result's notes are passed to
 * the callback `note`, unless the previous result had them too.
 */
export class ResultLog implements LiveView {
  readonly #output: Output;
  readonly #note: (line: string) => void;
  readonly #ending: string;
  #text = '';
  #notes: readonly string[] = [];

  constructor(output: Output, note: (line: string) => void, ending: string) {
    this.#output = output;
    this.#note = note;
    this.#ending = ending;
  }

  async show({ lines, notes }: Shown): Promise<void> {
    const text = lines.join('\n');
    if (text !== this.#text) await this.#output.write(text + this.#ending);
    for (const line of notes) if (!this.#notes.includes(line)) this.#note(line);
    this.#text = text;
    this.#notes = notes;
  }

  close(): void {}
}

const clearScreen = '\x1b[H\x1b[J';

/**
 * Draws each result over the previous one on a terminal. The text above the result stays, and so does the last result
 * when the command ends.
 */
export class ResultScreen implements LiveView {
  readonly #output: Output;
  #shown: Shown = { lines: [], notes: [] };
  #drawn: readonly string[] = [];
  readonly close: () => void;

  constructor(output: Output) {
    this.#output = output;
    // A resize clears the screen, because the terminal may have rewrapped the old lines, so it is unknown where they
    // start. A write error is ignored here, because the next write reports it.
    this.close = output.onResize(() => void this.#draw(this.#fitted(), clearScreen).catch(() => {}));
  }

  async show(shown: Shown): Promise<void> {
    this.#shown = shown;
    const lines = this.#fitted();
    if (lines.join('\n') === this.#drawn.join('\n')) return;
    await this.#draw(lines, this.#drawn.length === 0 ? '' : `\r\x1b[${this.#drawn.length}A\x1b[J`);
  }

  #draw(lines: readonly string[], erase: string): Promise<void> {
    this.#drawn = lines;
    return this.#output.write(erase + lines.map((line) => `${line}\n`).join(''));
  }

  /**
   * Returns the lines, cut to the size of the terminal, because the cursor cannot go back over a line that has wrapped
   * or left the screen.
   */
  #fitted(): string[] {
    const { columns, rows } = this.#output.size;
    const height = Math.max(1, rows - 1);
    const wrapping = new RegExp(String.raw`\S.{0,${columns - 1}}(?= |$)|\S{${columns}}`, 'gu');
    const notes = this.#shown.notes.flatMap((note) => note.match(wrapping) ?? []).slice(0, Math.floor(height / 2));
    const { lines } = this.#shown;
    const room = height - notes.length;
    const visible =
      lines.length <= room ? lines : [...lines.slice(0, room - 1), `… ${lines.length - room + 1} more lines`];
    return [...visible, ...notes].map((line) => cut(line, columns));
  }
}
