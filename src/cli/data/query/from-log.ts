import { membersOf } from '../../../formats/json/text.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { UsageError } from '../../../runtime/options/read-options.ts';
import { counted } from '../../../runtime/with-commas.ts';
import type { LogMatch, LogResult, LogTexts } from '../../../server/explore/local-log.ts';
import type { CliContext } from '../../command.ts';
import { printableJson } from '../../print/escapes.ts';
import type { LogFlags } from '../search/flags.ts';
import { type CommandReading, withLog } from '../search/log-reading.ts';
import type { QueryFlags } from './flags.ts';
import { printKept } from './once.ts';
import { type Question, questionOf } from './question.ts';
import { type AddEntry, printSpooledCsv } from './spooled-csv.ts';

type Flags = QueryFlags & LogFlags;

/** Runs the query over the log of the topics, and prints the result in the forms that a node's result has. */
export async function printFromLog(flags: Flags, context: CliContext): Promise<void> {
  const names = flags.table === undefined ? flags.topics.flat() : [flags.table];
  if (flags.table !== undefined && flags.topics.length > 0) {
    throw new UsageError('--table and --topics both name topics: remove one');
  }
  if (names.length === 0) throw new UsageError(`with a broker, "query" needs --topics, such as --topics 'orders,pay*'`);
  const hasSeveral = names.length > 1 || names[0]!.includes('*');
  await withLog(flags, names, context, async (log) => {
    const hasBounds = flags.since !== undefined || flags.until !== undefined;
    const question = await questionOf(flags, { timesOf: () => log.timeFields(), hasBounds });
    const read = (spool?: AddEntry) => printPages(flags, question, log, context, hasSeveral, spool);
    const isSpooled = flags.csv && question.kind === 'entries';
    const conclude = await (isSpooled
      ? printSpooledCsv({ output: context.output, fields: question.columns }, read)
      : read());
    conclude();
  });
}

/** Prints the result, or gives its entries to `spool`. Returns a function that reports what the result lacks. */
async function printPages(
  flags: Flags,
  question: Question,
  log: CommandReading,
  context: CliContext,
  hasSeveral: boolean,
  spool: AddEntry | undefined,
): Promise<() => void> {
  const { kind, limit } = question;
  const { closed } = context.output;
  const kept: string[] = [];
  const results: LogResult[] = [];
  let found = 0;
  const add = async (item: string): Promise<void> => {
    found += 1;
    if (found > limit) return;
    if (flags.json) await log.write(kind === 'count' ? `{"count":${item}}\n` : `${printableJson(item)}\n`);
    else if (spool !== undefined) await spool(item);
    else kept.push(item);
  };
  let bytes = 0;
  let after: string | undefined;
  let hasMore: boolean;
  do {
    const page = log.request(textsOf(question.body(found, { after })));
    const onMatch = async (match: LogMatch): Promise<void> => {
      const entry = await match.json(page.query.fields);
      // A table and CSV have no other place for the topic than the column of keys.
      return add(hasSeveral && !flags.json ? entry.replace('"key":"', `"key":"${match.name}:`) : entry);
    };
    // A list without an order needs no pages. It does not look for one match more, which might take the whole log.
    const result = await log.run(page.isStream ? { ...page, matchesMax: limit } : page, onMatch);
    results.push(result);
    for (const item of kind === 'count' ? [String(result.count)] : (result.groups ?? [])) {
      await add(question.shown(item));
    }
    bytes += result.report.bytes ?? 0;
    hasMore = result.after !== undefined || found > limit;
    after = page.isStream || found >= limit || closed.aborted ? undefined : result.after;
    if (after !== undefined) log.note('The result has several pages, and each reads the records again.');
  } while (after !== undefined && bytes < flags.logBytesMax);
  if (spool === undefined) await printKept(flags, question, kept, context);
  return () => {
    if (hasMore && found >= limit && !closed.aborted) {
      log.note(`Stopped after ${limit}; more ${kind} may match. Raise --limit, or write --limit all.`);
    }
    const { examined } = results.at(-1)!.report;
    if (!flags.json && !flags.csv && !closed.aborted) {
      log.note(`Examined ${counted(examined, 'record')}.`);
    }
    log.conclude(results, { isEmpty: found === 0 });
    if (after !== undefined) {
      throw new FatalError(
        'the result is incomplete: its pages have reached the limit on bytes. Raise --log-bytes-max',
      );
    }
  };
}

/**
 * Converts the body of a query for a node. The filter and the grouping stay text, so that numbers keep their digits.
 */
function textsOf(body: string): LogTexts {
  return Object.fromEntries(
    membersOf(body).map(([name, json]) => [name, name === 'where' || name === 'group' ? json : JSON.parse(json)]),
  );
}
