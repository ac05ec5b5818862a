import { groupOf, groupsOf } from '../../../query/past.ts';
import { plainCommand } from '../../plain-command.ts';
import { printableJson } from '../../print/escapes.ts';
import {
  groupLines,
  histogramLines,
  type Listed,
  listedOf,
  rangeLines,
  summaryLines,
  wholeRowsNotes,
} from './report.ts';
import { askPast, inUtc, rangeFlags } from './request.ts';

export const diffCommand = plainCommand({
  path: ['diff'],
  summary: 'print what has changed in a table between two moments',
  flags: rangeFlags,
  notes: [
    'A filter may match a row before or after its change. Standard error says what the log does not prove.',
    '--json prints a line for each row, and a last line with the member "result".',
    'The node reads the whole topic, which takes time if that is large. A token needs the right history or admin.',
  ],
  examples: [
    'bitacora diff --since 3h',
    'bitacora diff --since 3h --fields price,tax.rate',
    'bitacora diff --since 12:00 --until 12:10 --zone Europe/Madrid --author deploy',
    "bitacora diff --since 1d --where 'price>1000' --json",
  ],
  async run({ flags: given }, { output, note, terminal }) {
    const flags = await inUtc(given, note);
    const listed: Listed[] = [];
    const onRow = (json: string) => (flags.json ? output.line(printableJson(json)) : void listed.push(listedOf(json)));
    const { writes, result } = await askPast('/diff', flags, {}, { terminal, onRow });
    if (flags.json) await output.line(printableJson(JSON.stringify({ result, writes })));
    else {
      const groups = groupsOf(result).flatMap(({ group, rows: count, words }) => {
        const rows = listed.filter((row) => groupOf(row, result) === group);
        const title = words[0]!.toUpperCase() + words.slice(1);
        return rows.length === 0 ? [] : groupLines(title, count, rows, result.counts[rows[0]!.change]);
      });
      await output.line(
        [
          ...rangeLines(result, flags.zone),
          ...histogramLines(writes!, flags.zone),
          ...summaryLines(result),
          ...groups,
          '',
        ].join('\n'),
      );
    }
    for (const { message } of result.notes) note(message);
    if (flags.fields.length === 0 && !flags.json) for (const line of wholeRowsNotes(result)) note(line);
  },
});
