import type { Projection } from '../../../formats/documents/projection.ts';
import type { Zone } from '../../../formats/times/zone.ts';
import { withCommas } from '../../../runtime/with-commas.ts';
import type { LogMatch } from '../../../server/explore/local-log.ts';
import type { CliContext } from '../../command.ts';
import { incompleteLine } from '../../kafka/record-json.ts';
import { timeInZone, zoneOf } from '../../moments.ts';
import { memberCells } from '../../print/cells.ts';
import { memberOf } from '../../print/entry-text.ts';
import { printableJson } from '../../print/escapes.ts';
import { defaultLimit } from '../query/flags.ts';
import { type LeadingColumns, textsOf } from '../query/result-text.ts';
import { type AddEntry, printSpooledCsv } from '../query/spooled-csv.ts';
import { filterInZone } from '../query/zoned.ts';
import { filterOf } from '../where.ts';
import type { SearchFlags } from './flags.ts';
import { type CommandReading, fatalGaps, withLog } from './log-reading.ts';
import { replayLine } from './replay.ts';

const orAccept = 'To replay the other records, add --accept-gaps';
/** A replay is usually the last use of its records, so it also fails if it leaves out any that may match. */
const fatalInReplay = {
  ...fatalGaps,
  bytes_limit: `${fatalGaps.bytes_limit}. A replay stops at --until only with --accept-gaps`,
  damaged: `some batches are damaged. ${orAccept}`,
  lost: `Kafka deleted records meanwhile. ${orAccept}`,
  undecoded: `some records could not be decoded. ${orAccept}`,
};
const fatalBelowLimit = { ...fatalInReplay, hidden: `an open transaction hides records. ${orAccept}` };

/** Runs `bitacora search`, whose flags have been checked. */
export async function search(flags: SearchFlags, words: readonly string[], context: CliContext): Promise<void> {
  try {
    await withLog(flags, flags.topics.flat(), context, (log) => printMatches(flags, words, log, context));
  } catch (error) {
    // A shell ignores the exit code of a pipe's first command, so the output itself has to make `produce` fail.
    if (flags.replay) await context.output.write(`${incompleteLine}\n`).catch(() => undefined);
    throw error;
  }
}

async function printMatches(
  flags: SearchFlags,
  words: readonly string[],
  log: CommandReading,
  { output }: CliContext,
): Promise<void> {
  const { count, json, csv, replay, limit = replay ? Number.POSITIVE_INFINITY : defaultLimit } = flags;
  const zone = flags.zone === undefined ? undefined : zoneOf(flags.zone);
  const searches = [...words, ...flags.search].map(($search) => JSON.stringify({ $search }));
  const where = await filterInZone(zone, filterOf([...flags.where, ...searches], flags.filter), () => log.timeFields());
  const named = flags.fields.length > 0 ? flags.fields.flat() : undefined;
  const isWhole = replay && !flags.acceptGaps;
  const asked = log.request({ where, count, fields: named, oldestFirst: replay });
  const request = { ...asked, matchesMax: limit, readsToEnd: asked.readsToEnd || isWhole, readsOn: replay };
  const { fields } = request.query;
  const dropped = flags.dropHeader.flat();
  const print = async (match: LogMatch): Promise<void> => {
    if (replay) return log.write(`${replayLine(match, dropped)}\n`);
    return log.write(`${printableJson(json ? await match.json(fields) : await lineOf(match, fields, zone))}\n`);
  };
  const spool = (add: AddEntry) => log.run(request, async (match) => add(await match.json(fields)));
  const result = await (csv && !count
    ? printSpooledCsv({ output, fields: named ?? [], leading: placeColumns(zone) }, spool)
    : log.run(request, print, replay));
  const { matches, tables } = result.report;
  if (count) await log.write(json ? `{"count":${result.count}}\n` : `${csv ? 'count\n' : ''}${result.count}\n`);
  else if (matches >= limit && tables.some(({ offsetsLeft }) => offsetsLeft > 0) && !output.closed.aborted) {
    log.note(`Stopped after ${withCommas(limit)}; more records may match. Raise --limit, or write --limit all.`);
  }
  const fatalIfWhole = matches < limit ? fatalBelowLimit : fatalInReplay;
  log.conclude([result], { isEmpty: matches === 0 && !count, fatal: isWhole ? fatalIfWhole : fatalGaps });
}

function timeOf(timestampMs: number, zone?: Zone): string | null {
  const utc = timestampMs < 0 ? null : new Date(timestampMs).toJSON();
  return utc !== null && zone !== undefined ? timeInZone(zone, timestampMs) : utc;
}

function placeColumns(zone: Zone | undefined): LeadingColumns {
  return {
    namesBeside(fields) {
      const unique = (name: string): string => (fields.includes(name) ? unique(`${name}_`) : name);
      return ['_timestamp', '_topic', '_partition', '_offset'].map(unique);
    },
    cellsOf(entry) {
      const [timestamp, ...place] = memberCells(entry, ['timestamp', 'table', 'partition', 'offset']);
      return [timeOf(Number(timestamp), zone) ?? '', ...textsOf(place)];
    },
  };
}

async function lineOf(match: LogMatch, fields: Projection | undefined, zone: Zone | undefined): Promise<string> {
  const { partition, offset, timestampMs } = match.stored;
  const row = memberOf(await match.json(fields), 'value');
  // The line begins with these members of `$record`, so the row need not repeat them.
  const repeated = `,"time":${JSON.stringify(timeOf(timestampMs))},"partition":${partition},"offset":${offset}`;
  const at = fields === undefined ? row.lastIndexOf(repeated) : -1;
  const rest = at < 0 ? row : row.slice(0, at) + row.slice(at + repeated.length);
  return `${timeOf(timestampMs, zone) ?? '-'}  ${match.name}  ${partition}:${offset}  ${rest}`;
}
