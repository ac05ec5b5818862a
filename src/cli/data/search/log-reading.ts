import { BitacoraError, FatalError } from '../../../runtime/errors.ts';
import type { ValuesOf } from '../../../runtime/options/read-options.ts';
import { sizeText } from '../../../runtime/size-text.ts';
import { counted } from '../../../runtime/with-commas.ts';
import {
  type LogMatch,
  type LogProgress,
  type LogReport,
  type LogRequest,
  type LogResult,
  type LogTexts,
  localLog,
  parseLogRequest,
} from '../../../server/explore/local-log.ts';
import type { CliContext } from '../../command.ts';
import { keepingAlive } from '../../keep-alive.ts';
import { withFixedTimes } from '../../moments.ts';
import { commandErrorOf, gapLine } from '../../print/gaps.ts';
import { ProgressBar } from '../../print/progress-bar.ts';
import { checkTimeFlags } from '../../time-flags.ts';
import { longReadBytes } from '../cache-flags.ts';
import { noteLogger, readerSetUp } from '../explore-command.ts';
import { hintLine } from '../query/question.ts';
import { checkNamedTopics, wishesFor } from '../wish-flags.ts';
import { type LogFlags, logOptions } from './flags.ts';

type Flags = LogFlags & { readonly zone: string | undefined };
type GapCode = LogReport['gaps'][number]['code'];

/** A read also counts as long if the limit on the rate makes it take this long. */
const longSeconds = 5;

/** The gaps that make a command fail, with the reason that it gives. */
export const fatalGaps: Partial<Record<GapCode, string>> = {
  cancelled: 'it was interrupted',
  bytes_limit: 'it reached the limit on bytes',
  unreadable: 'a topic could not be read',
};

/** Calls `use` with a reading of the topics, and ends that afterwards. Rejects with a `FatalError`. */
export async function withLog(
  flags: Flags,
  names: readonly string[],
  context: CliContext,
  use: (log: CommandReading) => Promise<void>,
): Promise<void> {
  checkTimeFlags(flags);
  const log = new CommandReading(flags, names, context);
  try {
    await keepingAlive(use(log));
  } catch (error) {
    throw error instanceof BitacoraError ? commandErrorOf(error) : error;
  } finally {
    await log.stop();
  }
}

/** Runs a command's queries over the log, and tells on stderr how they advance and what they have missed. */
export class CommandReading {
  readonly #flags: Flags;
  readonly #context: CliContext;
  readonly #log: ReturnType<typeof localLog>;
  readonly #connect: () => Promise<void>;
  readonly #bar: ProgressBar;
  readonly #signal: AbortSignal;
  /** All pages count durations back from the same time. */
  readonly #nowMs = Date.now();
  readonly #told = new Set<string>();
  #connected: Promise<void> | undefined;
  #hasEstimate = false;

  constructor(flags: Flags, names: readonly string[], context: CliContext) {
    const { keyFormat, valueFormat, types, newestSchema } = flags;
    const wishes = {
      keyFormat,
      valueFormat,
      types,
      newestSchema,
      rows: undefined,
      since: undefined,
      until: undefined,
    };
    const values = Object.fromEntries(Object.entries(flags).filter(([name]) => name in logOptions));
    const note = (line: string): void => this.note(line);
    this.#flags = withFixedTimes(flags, context.note);
    this.#context = context;
    this.#bar = new ProgressBar(context.terminal);
    const logger = noteLogger(flags.logLevel, note);
    const setUp = readerSetUp(values as ValuesOf<typeof logOptions>, { ...context, note }, logger, { asksOnce: true });
    this.#log = localLog({ ...setUp, wishesFor: (topic) => wishesFor(wishes, topic) }, names);
    this.#connect = async () =>
      checkNamedTopics(wishes, await this.#log.topicNames('--broker-list HOST:PORT').catch(setUp.explain));
    this.#signal = AbortSignal.any([context.interrupted(), context.output.closed]);
  }

  /** Writes a line to stderr, unless it has been written before. */
  note(line: string): void {
    if (this.#told.has(line)) return;
    this.#told.add(line);
    this.#bar.erase();
    this.#context.note(line);
  }

  /** Writes to standard output, without mixing the text with the progress bar. */
  write(text: string): Promise<void> {
    const { output } = this.#context;
    if (output.mayReachTerminal) this.#bar.erase();
    return output.write(text);
  }

  /** Parses a query, with the bounds that the flags set. */
  request(texts: LogTexts): LogRequest {
    const { since, until, readToEnd, partitioner } = this.#flags;
    return parseLogRequest({ ...texts, since, until, readToEnd, partitioner }, this.#nowMs);
  }

  async timeFields() {
    await this.#ready();
    const fields = await this.#log.timeFields(this.#signal);
    if (this.#signal.aborted) throw new FatalError('interrupted before any offset was covered');
    return fields;
  }

  async run(
    request: LogRequest,
    onMatch: (match: LogMatch) => Promise<void>,
    keepsHeaders = false,
  ): Promise<LogResult> {
    await this.#ready();
    const onProgress = (progress: LogProgress): undefined => void this.#show(request, progress);
    try {
      return await this.#log.query(request, { signal: this.#signal, onMatch, onProgress, keepsHeaders });
    } finally {
      this.#bar.erase();
    }
  }

  /**
   * Tells what the results of a query's pages are unsure of, and what they have missed. Throws a `FatalError` if one
   * has a gap that `fatal` lists. It says nothing if nobody reads the output any more.
   */
  conclude(results: readonly LogResult[], { isEmpty = false, fatal = fatalGaps } = {}): void {
    if (this.#context.output.closed.aborted) return;
    const { report } = results.at(-1)!;
    const gaps = results.flatMap((result) => result.report.gaps);
    for (const { table, doubts = [] } of report.tables) for (const doubt of doubts) this.note(`"${table}": ${doubt}`);
    if (isEmpty) this.note(report.complete ? 'No record matches.' : 'Nothing was found, but records were missed.');
    for (const hint of results.flatMap(({ hints }) => hints)) this.note(hintLine(hint));
    for (const gap of gaps) this.note(gapLine(gap));
    const reason = gaps.map(({ code }) => fatal[code]).find(Boolean);
    if (reason === undefined) return;
    for (const { table, covered } of report.tables.some(({ offsetsLeft }) => offsetsLeft > 0) ? report.tables : []) {
      const ranges = covered.flatMap(({ partition, from, to }) => (from < to ? `${partition}:${from}-${to - 1}` : []));
      this.note(`Covered in "${table}", as partition:first-last offset: ${ranges.join(' ') || 'nothing'}`);
    }
    throw new FatalError(`the result is incomplete: ${reason}`);
  }

  stop(): Promise<void> {
    this.#bar.erase();
    return this.#log.stop();
  }

  /** Connects at the first use, so that wrong arguments are refused without a Kafka. */
  #ready(): Promise<void> {
    this.#connected ??= this.#connect();
    return this.#connected;
  }

  #show(request: LogRequest, progress: LogProgress): void {
    const { offsetsDone, offsetsTotal, matches, bytes = 0, bytesEstimate, paused } = progress;
    if (bytesEstimate !== undefined && !this.#hasEstimate) this.#tellEstimate(request, bytesEstimate);
    const found = counted(matches, 'match');
    const text = paused === undefined ? `${found}, ${sizeText(bytes)} read` : `${found}, waiting: ${paused}`;
    this.#bar.show(offsetsDone / Math.max(1, offsetsTotal), text);
  }

  #tellEstimate({ isStream, matchesMax }: LogRequest, bytes: number): void {
    const { logBytesMax, logBytesPerSecond = Number.POSITIVE_INFINITY } = this.#flags;
    const verb = isStream && Number.isFinite(matchesMax) ? 'may fetch' : 'fetches';
    const estimate = `read ${verb} about ${sizeText(bytes)} from Kafka`;
    this.#hasEstimate = true;
    if (bytes > logBytesMax) {
      const cure = 'Raise --log-bytes-max, or read less with --since and --until.';
      this.note(`Warning: the whole ${estimate}, but it ends at the limit of ${sizeText(logBytesMax)}. ${cure}`);
    } else if (bytes >= Math.min(longReadBytes, longSeconds * logBytesPerSecond)) this.note(`The ${estimate}.`);
  }
}
