import { PassThrough } from 'node:stream';
import { membersOf } from '../../../formats/json/text.ts';
import { memberOf } from '../../print/entry-text.ts';
import type { Output } from '../../print/output.ts';
import { openBytes } from '../row-files/byte-source.ts';
import { FileText } from '../row-files/file-text.ts';
import { jsonLines } from '../row-files/json-records.ts';
import { columnsMax } from '../row-files/row.ts';
import { entryCsv, type LeadingColumns, printCsv, tooManyFields } from './result-text.ts';

export type AddEntry = (entry: string) => Promise<void>;

/**
 * Prints as CSV the entries that `find` adds, and returns its result. The header depends on all entries, and a log may
 * have more than fit into memory, so they are first collected in a temporary file.
 */
export async function printSpooledCsv<T>(
  { output, fields, leading }: { output: Output; fields: readonly string[]; leading?: LeadingColumns },
  find: (add: AddEntry) => Promise<T>,
): Promise<T> {
  const names = new Set<string>();
  const lines = new PassThrough({ highWaterMark: 256 * 1024 });
  const spooled = openBytes(lines);
  let failure: unknown;
  let resume = (): void => {};
  let isAscii = true;
  lines.on('drain', () => resume());
  spooled.catch((error: unknown) => {
    failure = error;
    resume();
  });
  try {
    const result = await find(async (entry) => {
      if (failure !== undefined) throw failure;
      // The row of a record is always an object.
      if (fields.length === 0) for (const [name] of membersOf(memberOf(entry, 'value'))) names.add(name);
      if (names.size > columnsMax) throw tooManyFields();
      isAscii &&= !/[^\0-~]|\\u(?!00[0-7])/.test(entry);
      // JSON has line ends only between its tokens.
      if (lines.write(`${entry.replace(/[\r\n]/g, ' ')}\n`)) return;
      await new Promise<void>((resolve) => {
        resume = resolve;
      });
    }).finally(() => lines.end());
    const file = new FileText(await spooled, 'utf-8');
    const withAllFields = `{"value":{${[...names].map((name) => `${JSON.stringify(name)}:0`)}}}`;
    const { header, lineOf } = entryCsv([withAllFields], fields, leading);
    await printCsv([header], output, isAscii ? undefined : true);
    for await (const records of jsonLines(file)) {
      if (output.closed.aborted) break;
      await printCsv(
        records.map(({ text }) => lineOf(text)),
        output,
        false,
      );
    }
    return result;
  } finally {
    await (await spooled.catch(() => undefined))?.close();
  }
}
