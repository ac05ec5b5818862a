import { text } from '../../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../../runtime/options/read-options.ts';
import { nodeFlags } from '../../node-request.ts';
import { anyText } from '../../value-types.ts';
import { readerOptions } from '../explore-command.ts';
import { wishFlags } from '../wish-flags.ts';

export const sqlFlags = {
  param: { type: anyText, many: true, help: 'The value of $1, then of $2, and so on.' },
  zone: {
    // Only names are accepted, because PostgreSQL would take +02:00 for a zone west of Greenwich.
    type: text(/^[A-Za-z_]+(\/[\w+-]+)*$/, 'the name of a time zone, such as Europe/Madrid', 'ZONE'),
    help: 'The time zone in which days begin, times are printed, and times without an offset are read. Default: UTC.',
  },
  csv: {
    help: 'Print CSV with a header. As with "bitacora query", an apostrophe precedes a text that is empty, or begins with =, +, -, @, an apostrophe or white space and is no number. The JSON lines of --json are the exact form.',
  },
  json: nodeFlags.json,
  node: nodeFlags.node,
  token: nodeFlags.token,
  ...wishFlags,
  ...readerOptions,
} as const;

export type SqlFlags = ValuesOf<typeof sqlFlags>;
