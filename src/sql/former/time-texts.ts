import { Cells } from '../copy/cells.ts';

/** Captures all of a time that begins with its year, except for the digits of its date and clock. */
const sortableTime = /^\d{4}([-/])\d\d\1\d\d(?:([T ])\d\d:\d\d[\d:.,]*(?!.*[AP]M)(.*))?$/is;

/** Holds the values of a column of times as the texts that release 0.3.0 had for them. */
export class TimeTexts {
  cells = new Cells();
  /** Whether one of the values made the column `text` in 0.3.0. */
  wereTexts = false;
  /** Whether all texts begin with the year and have the same zone, so that their beginnings sort as times do. */
  haveOneLayout = true;
  #layout: string | undefined;

  constructor() {
    this.cells.isWanted = false;
  }

  /** Buffers a text unless `row` is negative. */
  take(text: string, row: number): void {
    if (row < 0 || !this.cells.isWanted) return;
    this.cells.putText(row, text);
    if (text === '' || !this.haveOneLayout) return;
    const layout = sortableTime.exec(text)?.slice(1).join();
    this.#layout ??= layout;
    this.haveOneLayout = layout !== undefined && layout === this.#layout;
  }
}

/** Returns DuckDB's name for the texts of a column. */
export function textsNameOf(storedName: string): string {
  return `${storedName}_text`;
}
