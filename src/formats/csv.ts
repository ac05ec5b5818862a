// Writes the cells and lines of CSV.

/** Also matches decimals and longs, which a schema shows as text. */
export const numeric = /^-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?$/;

/** An apostrophe keeps a spreadsheet from running text as a formula, and tells empty text from an empty cell. */
export function guarded(text: string): string {
  return /^(?:[=+\-@'\s]|$)/.test(text) ? `'${text}` : text;
}

/** A negative decimal of a schema is text, but no formula. */
export function textCell(text: string): string {
  return numeric.test(text) ? text : guarded(text);
}

/** A spreadsheet may split at semicolons and tabs too, and take what follows for a formula. */
export function csvLine(cells: readonly string[]): string {
  return `${cells.map((cell) => (/[",;\t\r\n]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join()}\n`;
}

/** Returns a line that is never empty, because readers of CSV skip an empty one. */
export function resultLine(cells: readonly string[]): string {
  return cells.length === 1 && cells[0] === '' ? '""\n' : csvLine(cells);
}
