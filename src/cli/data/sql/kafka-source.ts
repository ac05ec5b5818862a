import { typedFlag } from '../../../runtime/shell-words.ts';
import { withCommas } from '../../../runtime/with-commas.ts';
import { type Opening, startLocalSql } from '../../../server/explore/local-sql.ts';
import type { CliContext } from '../../command.ts';
import { progressTo } from '../../print/output.ts';
import { noteLogger, readerSetUp } from '../explore-command.ts';
import { checkNamedTopics, wishesFor, wishFlags, withFixedWishes } from '../wish-flags.ts';
import type { SqlFlags } from './flags.ts';
import { type Source, StatementError } from './source.ts';

const lookEveryMs = 250;
/** The progress line "Running for N s" is printed only after a statement has run for this long. */
const quietMs = 2_000;

/**
 * Returns a source that runs SQL in this process. It reads the topics that the statements name directly from Kafka, and
 * reports on stderr which settings it uses for each. `runsOnce` says that only one statement will run.
 */
export async function kafkaSource(given: SqlFlags, context: CliContext, runsOnce: boolean): Promise<Source> {
  const { note } = context;
  const flags = withFixedWishes(given, note);
  // The flags for single topics have the names of a node's options, but other types, so they must not be passed on.
  const values = Object.fromEntries(Object.entries(flags).filter(([name]) => !(name in wishFlags)));
  const setUp = readerSetUp(
    values as Omit<SqlFlags, keyof typeof wishFlags>,
    context,
    noteLogger(flags.logLevel, note),
    { asksOnce: runsOnce, complete: flags.complete },
  );
  const local = await startLocalSql({
    ...setUp,
    runsOnce,
    wishesFor: (topic) => wishesFor(flags, topic),
  }).catch(setUp.explain);
  try {
    checkNamedTopics(flags, local.topicNames);
  } catch (error) {
    await local.stop();
    throw error;
  }

  const told = new Set<Opening>();
  const toldNotices = new Set<string>();
  const progress = progressTo(note);
  const tell = (waitedMs = 0): void => {
    const untold = local.opened().filter(({ about }) => !told.has(about));
    for (const { name, about, notices } of untold.filter(({ table }) => table?.isReadyHere ?? true)) {
      told.add(about);
      const { rows, keyFormat, valueFormat, types = {} } = about.settings;
      const typed = Object.entries(types).map(([field, type]) => `${field}=${type}`);
      const { newestSchema } = wishesFor(flags, name);
      const words = [
        typedFlag('rows', rows),
        typedFlag('key-format', keyFormat),
        typedFlag('value-format', valueFormat),
        typed.length > 0 && typedFlag('types', typed.join()),
        newestSchema !== undefined && `--newest-schema ${newestSchema}`,
      ];
      note(`Read "${name}" as with ${words.filter(Boolean).join(' ')}.`);
      for (const notice of notices) {
        toldNotices.add(notice);
        note(notice);
      }
    }
    const reading = untold.flatMap(({ name, table }) => {
      const { offsetsDone = 0, offsetsTotal } = table?.status().progress ?? {};
      if (table?.isReadyHere || offsetsTotal === undefined) return [];
      return `"${name}": ${withCommas(offsetsDone)} of ${withCommas(offsetsTotal)} records`;
    });
    if (reading.length > 0) progress(`Reading ${reading.join(', ')}`);
    else if (waitedMs >= quietMs) progress(`Running for ${Math.floor(waitedMs / 1000)} s`);
  };
  /** Waits for `answer`. Meanwhile, it prints the progress and the settings of each opened topic to stderr. */
  const telling = async <T>(answer: Promise<T>): Promise<T> => {
    const startMs = performance.now();
    const timer = setInterval(() => tell(performance.now() - startMs), lookEveryMs);
    try {
      return await answer;
    } catch (error) {
      const problem = local.problemOf(error);
      throw problem === undefined ? error : new StatementError(JSON.parse(problem));
    } finally {
      clearInterval(timer);
      tell();
    }
  };
  return {
    async *run(text, signal) {
      const settings = flags.zone === undefined ? undefined : { timezone: flags.zone };
      const pieces = local.run({ text, parameters: flags.param, settings }, signal);
      try {
        yield (await telling(pieces.next())).value;
        yield* pieces;
      } finally {
        await pieces.return(undefined);
      }
    },
    tables: (name, signal) => telling(local.tables(name, signal)),
    hasTold: (notice) => toldNotices.has(notice),
    stop: local.stop,
  };
}
