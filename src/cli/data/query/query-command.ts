import { command } from '../../command.ts';
import { nowNotes } from '../where.ts';
import { queryFlags } from './flags.ts';
import { printLive } from './live.ts';
import { printOnce } from './once.ts';
import { questionOf } from './question.ts';

export const queryCommand = command({
  path: ['query'],
  summary: 'find, sort, count and group values by their fields',
  flags: queryFlags,
  notes: [
    'A value such as 500, true or null is that; anything else, and anything in double quotes, is text. With = and !=, 500 and true also stand for the same text. size=["S","M"] means one of these. ~= ignores letter case and accents.',
    'Each --where is one condition. Put a field in double quotes if its name has an operator in it, or a comma in a list of fields: \'"a=b">5\'. If nothing matches, the command says what may be wrong.',
    'The columns of groups have names such as count and sum_price. --group or --every alone counts. The columns of --every come first, and have the start of each range, a time in --zone. Without --group, --sum and the like cover all matches.',
    'In the table, a dash stands for a missing field. On a terminal, long texts are cut; a pipe, --csv or --json gets them whole. CSV has an empty cell for null, and an apostrophe before text that a spreadsheet would run.',
    'With --include, each field of a related row gets a column, such as customer.name, and a list is one column of JSON. stderr names the lists that were cut at their limit.',
    'After a table or a count, stderr says how many rows the node examined, and with which index.',
    '--live redraws the table on a terminal. A pipe gets one table after another, each followed by an empty line; with --json, each result is one line. If the connection breaks, the command reconnects.',
  ],
  examples: [
    "bitacora query --where category=bikes --where 'price<500' --sort -price",
    "bitacora query --where 'name~=mountain' --fields sku,name --limit all --csv",
    "bitacora query --filter 'ts>now-1h (level=error or ms>900)'",
    'bitacora query --table orders --where status=open --include customer,lines',
    'bitacora query --group category --count --sum price --sort -sum_price',
    'bitacora query --where level=error --every ts=1h --zone Europe/Madrid',
    'bitacora query --where stock=0 --count --live',
  ],
  async run({ flags }, context) {
    for (const line of nowNotes(flags.where)) context.note(line);
    return (flags.live ? printLive : printOnce)(flags, await questionOf(flags), context);
  },
});
