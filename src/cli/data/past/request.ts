import type { DiffSummary, PastProgress, WritesOverTime } from '../../../query/past.ts';
import type { ErrorFacts } from '../../../runtime/errors.ts';
import { integer, text } from '../../../runtime/options/option-types.ts';
import { UsageError, type ValuesOf } from '../../../runtime/options/read-options.ts';
import { withCommas } from '../../../runtime/with-commas.ts';
import type { CliContext } from '../../command.ts';
import { withFixedTimes, zoneFlag } from '../../moments.ts';
import { NodeError, type NodeRequest, nodeFlags, openResponse } from '../../node-request.ts';
import { linesOf } from '../../node-stream.ts';
import { memberOf } from '../../print/entry-text.ts';
import { withFlags } from '../../print/gaps.ts';
import { ProgressBar } from '../../print/progress-bar.ts';
import { queryFlags } from '../query/flags.ts';
import { nodeFilterOf } from '../query/zoned.ts';
import { filterFlags, filterOf } from '../where.ts';

export const moment = text(/\S/, 'a time, a duration or a position', 'MOMENT');
export const momentForms =
  'a time (2026-03-01T12:00+01:00), a time of day (12:00), a duration that counts back from now (90m, 5d), or a position (0:41,1:7)';
export const momentZone = { ...zoneFlag, help: `${zoneFlag.help} The output shows its moments in that zone.` };

export const rangeFlags = {
  since: { type: moment, help: `Required: where the range begins. Give ${momentForms}.` },
  until: { type: moment, help: 'Where the range ends. Default: now.' },
  zone: momentZone,
  prefix: { type: text(/^.+$/s, 'the beginning of keys', 'PREFIX'), help: 'Only rows whose keys begin with this.' },
  author: {
    type: text(/^.+$/s, 'a name', 'NAME'),
    help: 'Only rows that this author has written in the range. Nodes name authors with RECORD_AUTHOR.',
  },
  header: {
    type: text(/^[^=]/, 'NAME or NAME=VALUE', 'NAME[=VALUE]'),
    many: true,
    help: 'Only rows that a record with this header has written in the range.',
  },
  ...filterFlags,
  fields: {
    ...queryFlags.fields,
    help: 'Only these fields, such as price,tax.rate. An undo then leaves all other fields as they are now.',
  },
  only: {
    type: text(/^\w+(,\w+)*$/, 'kinds of changes, separated by commas', 'KIND,...'),
    help: 'Only rows with these kinds of changes: changed, added, deleted or unknown.',
  },
  limit: {
    type: integer(0, 1_000_000_000),
    help: 'List up to this many rows of each kind. Default: 10, and all with --json.',
  },
  ...nodeFlags,
} as const;

export type RangeFlags = ValuesOf<typeof rangeFlags>;

export interface PastAnswer<Result> {
  readonly writes: WritesOverTime | undefined;
  readonly result: Result;
}

const barsMax = 24;

/** Returns the flags with all times in UTC, so that a command that is printed with them needs no --zone. */
export async function inUtc<Flags extends RangeFlags>(flags: Flags, note: CliContext['note']): Promise<Flags> {
  const where = flags.zone === undefined ? undefined : await nodeFilterOf(flags);
  return { ...withFixedTimes(flags, note), ...(where !== undefined && { where: [where], filter: [] }) };
}

export function limitOf({ limit, json }: RangeFlags): number {
  return limit ?? (json ? 1_000_000_000 : 10);
}

/** Sends a request about the past, and names the flags in place of the parameters that the node refuses. */
export function openPast(flags: ValuesOf<typeof nodeFlags>, request: NodeRequest): Promise<Response> {
  return openResponse(flags, request).catch((error: unknown) => {
    if (!(error instanceof NodeError)) throw error;
    const { parameters = [] }: ErrorFacts = error.problem ?? {};
    const asFlags = withFlags(error.message, parameters);
    throw error.code === 'parameter_invalid' && asFlags !== error.message ? new UsageError(asFlags) : error;
  });
}

/**
 * Sends a diff or an undo, and passes the JSON of each listed row to `onRow`. `more` adds members to the body, or
 * replaces those of the flags. Throws a `NodeError`.
 */
export async function askPast<Result extends DiffSummary>(
  path: '/diff' | '/undo',
  flags: RangeFlags,
  more: { readonly write?: boolean; readonly [member: string]: unknown },
  {
    terminal,
    onRow,
    sameTopic,
  }: Pick<CliContext, 'terminal'> & Pick<NodeRequest, 'sameTopic'> & { onRow(json: string): Promise<void> | void },
): Promise<PastAnswer<Result>> {
  const body = Buffer.from(bodyOf(flags, more));
  const response = await openPast(flags, { method: 'POST', isRead: !more.write, path, query: {}, body, sameTopic });
  const bar = new ProgressBar(terminal);
  let writes: WritesOverTime | undefined;
  const broken = (cause?: unknown): NodeError =>
    new NodeError(`the response of ${flags.node} has broken off`, { cause });
  try {
    for await (const lines of linesOf(response)) {
      for (const line of lines) {
        if (line.startsWith('{"row"')) {
          bar.erase();
          await onRow(memberOf(line, 'row'));
          continue;
        }
        type Line = Partial<PastAnswer<Result>> & { progress?: PastProgress; error?: { code: string; detail: string } };
        const { progress, result, error, writes: given } = JSON.parse(line) as Line;
        writes ??= given;
        if (error !== undefined) throw new NodeError(error.detail, { code: error.code });
        if (result !== undefined) return { writes, result };
        if (progress !== undefined) bar.show(progress.done / progress.total, progressText(progress));
      }
    }
  } catch (error) {
    throw error instanceof TypeError ? broken(error) : error;
  } finally {
    bar.erase();
  }
  throw broken();
}

function progressText({ stage, done, total }: PastProgress): string {
  return `${stage} ${withCommas(done)} of ${withCommas(total)} ${stage === 'reading' ? 'offsets' : 'rows'}`;
}

function bodyOf(flags: RangeFlags, more: object): string {
  const { since, until, prefix, author, header, where, filter, fields, only } = flags;
  if (since === undefined) throw new UsageError(`--since is missing. Give ${momentForms}`);
  const headers = header.map((each) => {
    const [name, value] = each.split(/=(.*)/s);
    return { name, value };
  });
  const members = JSON.stringify({
    since,
    until,
    prefix,
    author,
    headers,
    fields: fields.length > 0 ? fields.flat() : undefined,
    only: only?.split(','),
    limit: limitOf(flags),
    bars: barsMax,
    ...more,
  });
  // The filter stays text, so that its numbers keep their digits.
  return where.length + filter.length === 0 ? members : `{"where":${filterOf(where, filter)},${members.slice(1)}`;
}
