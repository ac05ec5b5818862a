// Writes the cells and lines of CSV.

/** Matches a number, including the decimals and longs that a schema shows as text. */
export const numeric = /^-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?$/;

/**
 * Prefixes the text with an apostrophe if a spreadsheet could run it as a formula. Empty text gets one too, to
 * distinguish it from an empty cell.
 */
export function guarded(text: string): string {
  return /^(?:[=+\-@'\s]|$)/.test(text) ? `'${text}` : text;
}

/**
 * Returns the CSV cell for a text. A text that begins with a character such as `=` or `-` gets a leading apostrophe, so
 * that a spreadsheet does not run it as a formula. Numeric text, such as `-1.50`, is harmless and stays unchanged.
 */
export function textCell(text: string): string {
  return numeric.test(text) ? text : guarded(text);
}

/**
 * Joins cells into a line. Cells with semicolons or tabs are quoted too, because a spreadsheet may split there and run
 * the rest as a formula.
 */
export function csvLine(cells: readonly string[]): string {
  return `${cells.map((cell) => (/[",;\t\r\n]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join()}\n`;
}

/** Joins cells into a line of CSV. A single empty cell is written as `""`, because CSV readers skip an empty line. */
export function resultLine(cells: readonly string[]): string {
  return cells.length === 1 && cells[0] === '' ? '""\n' : csvLine(cells);
}
