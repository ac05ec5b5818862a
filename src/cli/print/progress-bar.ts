import type { Writable } from 'node:stream';

export type Terminal = Writable & { readonly columns?: number };

const barWidth = 20;
const eraseLine = '\r\u001b[K';

/** Shows progress in the last line of a terminal. Call `erase` before anything else is written to that terminal. */
export class ProgressBar {
  readonly #terminal: Terminal | undefined;
  #isShown = false;

  /** Without a terminal, the bar shows nothing. */
  constructor(terminal: Terminal | undefined) {
    this.#terminal = terminal;
  }

  /** `share` is from 0 to 1. */
  show(share: number, text: string): void {
    if (this.#terminal === undefined) return;
    const bar = '#'.repeat(Math.floor(share * barWidth)).padEnd(barWidth, '-');
    const line = `[${bar}] ${String(Math.floor(share * 100)).padStart(3)}%  ${text}`;
    // A line that wraps could not be erased.
    this.#terminal.write(eraseLine + line.slice(0, (this.#terminal.columns || 80) - 1));
    this.#isShown = true;
  }

  erase(): void {
    if (this.#isShown) this.#terminal!.write(eraseLine);
    this.#isShown = false;
  }
}
