import { scanLimitMax } from '../../../table/table.ts';
import { nameOf, syntaxError } from '../command.ts';
import { type Glob, parseGlob } from '../glob.ts';
import { ErrorReply } from '../resp.ts';
import { integerOf } from './numbers.ts';

export interface ScanOptions {
  glob?: Glob;
  limit: number;
  type?: string;
}

/** Parses the options of SCAN and HSCAN. Throws an `ErrorReply`. */
export function scanOptionsOf(args: readonly Buffer[], takesType: boolean): ScanOptions {
  const options: ScanOptions = { limit: 10 };
  for (let i = 0; i < args.length; i += 2) {
    const option = nameOf(args[i]!);
    const value = args[i + 1];
    if (value === undefined) throw syntaxError;
    if (option === 'match') options.glob = globOf(value);
    else if (option === 'type' && takesType) options.type = nameOf(value);
    else if (option === 'count') options.limit = Math.min(scanLimitMax, Number(integerOf(value)));
    else throw syntaxError;
    if (options.limit < 1) throw syntaxError;
  }
  return options;
}

export function globOf(pattern: Buffer): Glob {
  const glob = parseGlob(pattern.toString('latin1'));
  if (glob instanceof ErrorReply) throw glob;
  return glob;
}
