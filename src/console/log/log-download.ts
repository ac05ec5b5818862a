// Reads all rows of a result from the log for a download.

import { rowCount } from '../base/dom.ts';
import { limits, type Saving } from '../rows/download.ts';
import { type BodyOf, LogRead, readAllPages } from './read.ts';

/** @param found the page's own read, which serves if it has all rows */
export async function rowsToSave(found: LogRead, bodyOf: BodyOf, sort: string[] | undefined, { signal, tell }: Saving) {
  const onChange = () => {
    const { offsetsDone = 0, offsetsTotal = 0 } = read.progress ?? {};
    const share = offsetsTotal > 0 ? `, and ${Math.floor((100 * offsetsDone) / offsetsTotal)}% of this read` : '';
    tell(
      read.isQueued
        ? 'The download waits for other reads of the log.'
        : `The download has ${rowCount(read.rows.size)}${share} …`,
    );
  };
  const read: LogRead = found.isAtEnd ? found : new LogRead(onChange);
  await readAllPages(read, (members) => bodyOf({ ...members, sort }), limits, signal);
  const gaps = [...new Set(read.gaps.map(({ message }) => message))];
  return { rows: [...read.rows.values()], isTooLarge: !read.isAtEnd && !read.wasCut, gaps };
}
