import type { ReadStream } from 'node:tty';
import { numberKeysAdvice } from '../../../query/hints/number-keys.ts';
import { BitacoraError, FatalError } from '../../../runtime/errors.ts';
import { integer } from '../../../runtime/options/option-types.ts';
import { UsageError } from '../../../runtime/options/read-options.ts';
import { counted, withCommas } from '../../../runtime/with-commas.ts';
import { ttlMsMax } from '../../../server/key-problem.ts';
import type { CliContext, CommandInput } from '../../command.ts';
import { NodeError, nodeFlags } from '../../node-request.ts';
import { plainCommand } from '../../plain-command.ts';
import { printableJson } from '../../print/escapes.ts';
import { type Output, progressTo, textTable } from '../../print/output.ts';
import { duration } from '../../value-types.ts';
import { checkRowFile, type RowFile, rowFlags, rowOptionsOf } from '../row-files/row-file.ts';
import type { SieveRules } from '../row-files/row-sieve.ts';
import { checkRows } from './check-rows.ts';
import { confirmDeletions } from './confirm-deletions.ts';
import { NodeTarget } from './node-target.ts';
import type { Entry, LoadTarget } from './target.ts';
import { EntryWriter } from './write-rows.ts';

const previewRows = 5;
const previewLengthMax = 500;
const { node, table, token } = nodeFlags;

/** The options that apply to a load through a node, and also to one with --topic. */
export const loadFlags = {
  ...rowFlags,
  ttl: {
    type: duration,
    help: 'Time after which each row expires, from its write, such as 30s, 5m, 12h or 7d. A row of a dump keeps an earlier expiry.',
  },
  sync: {
    help: 'Also delete the keys that the file lacks. To delete more than a tenth of the keys, a script needs --max-deletes, and a terminal asks.',
  },
  maxDeletes: {
    type: integer(0, 1_000_000_000),
    help: 'Let --sync delete up to this many keys without asking, and change nothing if it would delete more. Default: a tenth of the keys.',
  },
  dryRun: { help: 'Show the types and the first rows, check all rows, and write nothing.' },
  table: {
    ...table,
    help: 'Table to write to. Default: the first one of the node. With --topic, the table in CONFIG_FILE whose settings count.',
  },
  node,
  token,
} as const;

export const loadHead = {
  path: ['load'],
  summary: 'write the rows of a CSV or JSON file to a table',
  takes: 'FILE',
} as const;

/** The `load` command without --topic and its options. Their code takes longer to import than all the rest. */
export const nodeLoadCommand = plainCommand({ ...loadHead, flags: loadFlags, run: load });

/** Loads a file into the target that `open` gives, which is the node by default. */
export async function load(
  { flags, positionals: [path = ''] }: CommandInput<typeof loadFlags>,
  context: CliContext,
  open = (): Promise<LoadTarget> => NodeTarget.open({ ...flags, json: false }),
): Promise<void> {
  const { sync, maxDeletes, dryRun } = flags;
  const { note, output, stdin } = context;
  if (path === '-' && (stdin as Partial<ReadStream>).isTTY) throw new UsageError('standard input is a terminal');
  if (maxDeletes !== undefined && !sync) {
    throw new UsageError('--max-deletes has no effect without --sync: remove it');
  }
  if ((flags.ttl ?? 0) > ttlMsMax) throw new UsageError(`--ttl may be up to ${Math.floor(ttlMsMax / 86_400_000)}d`);
  const rowOptions = rowOptionsOf(flags);
  const progress = progressTo(note);
  let target: LoadTarget | undefined;
  let file: RowFile | undefined;
  try {
    // The target is opened first, so that a wrong address or table is reported before a large file has been read.
    if (!dryRun) target = await open();
    const onProgress = (rows: number): void => progress(`${counted(rows, 'row')} read`);
    file = await checkRowFile(path === '-' ? stdin : path, { ...rowOptions, onProgress });
    for (const line of file.notes) note(line);
    if (dryRun) await preview(file, output);
    target ??= await open().catch((error: unknown) => {
      if (sync || !(error instanceof NodeError) || error.code !== undefined) throw error;
      note(`The rows were not compared with a table: ${error.message}`);
      return undefined;
    });
    if (target === undefined) {
      return await output.line(`The file has ${counted(file.count, 'row')}${leftOutText(file)}.`);
    }
    const areNumbers = rowOptions.rowNumbers ? file.count > 9 : hasNumberKeys(file);
    if (!target.hasKeyFormat && areNumbers) note(`The keys are numbers. ${numberKeysAdvice}`);
    const stale = sync ? await target.storedKeys() : new Set<string>();
    const storedCount = stale.size;
    file = await check(file, target, stale, rowOptions, progress);
    const { keyDoubt } = target;
    const hidden =
      keyDoubt && (await (await import('./other-spellings.ts')).keysWithOtherSpellings(file, stale, keyDoubt));
    const loss = `--sync would delete ${withCommas(stale.size)} of ${counted(storedCount, 'key')} in ${target.name}`;
    if (maxDeletes !== undefined && stale.size > maxDeletes) {
      throw new FatalError(
        `${loss}, and --max-deletes allows ${maxDeletes}: check the file, or raise the limit. Nothing was changed`,
      );
    }
    const deletions = sync ? ` and delete ${counted(stale.size, 'key')}` : '';
    const plan = `write ${counted(file.count, 'row')} to ${target.name}${deletions}`;
    const needsConsent = maxDeletes === undefined && stale.size * 10 > storedCount;
    if (dryRun) {
      if (needsConsent) note(`More than a tenth of the keys would go, so a script needs --max-deletes ${stale.size}.`);
      return await output.line(`Without --dry-run, this would ${plan}${leftOutText(file)}.`);
    }
    if (needsConsent) await confirmDeletions(loss, stale.size, path === '-', context);
    if (sync) note(`Going to ${plan}.`);
    await write(file, stale, hidden, target, context);
    const deleted = sync ? ` and deleted ${counted(stale.size, 'key')}` : '';
    await output.line(`Wrote ${counted(file.count, 'row')} to ${target.name}${deleted}${leftOutText(file)}.`);
  } catch (error) {
    throw error instanceof BitacoraError ? new FatalError(error.detail, { cause: error }) : error;
  } finally {
    await Promise.all([file?.close(), target?.close()]);
  }
}

function hasNumberKeys({ columns, keyColumns }: RowFile): boolean {
  return keyColumns.length === 1 && columns.some(({ name, type }) => name === keyColumns[0] && type === 'number');
}

/** Returns the end of the summary, which counts the rows that are left out. */
function leftOutText({ leftOut }: RowFile): string {
  const parts = [
    leftOut?.repeated && `${counted(leftOut.repeated, 'row')} with a repeated key`,
    leftOut?.missing && `${counted(leftOut.missing, 'row')} without a key`,
  ].filter(Boolean);
  return parts.length === 0 ? '' : `, leaving out ${parts.join(' and ')}`;
}

async function preview(file: RowFile, output: Output): Promise<void> {
  const columns = file.columns.map(({ name, type }) => [name, file.keyColumns.includes(name) ? `${type}, key` : type]);
  if (columns.length > 0) await output.line(`${textTable(['COLUMN', 'TYPE'], columns)}\n`);
  let left = previewRows;
  for await (const rows of file.rows()) {
    for (const { key, json } of rows.slice(0, left)) {
      const line = printableJson(`{"key":${JSON.stringify(key)},"value":${json}}`);
      await output.line(line.length > previewLengthMax ? `${line.slice(0, previewLengthMax)}…` : line);
    }
    left -= rows.length;
    if (left <= 0) break;
  }
}

/**
 * Checks that the target accepts all rows. With --sync, `stale` must hold the canonical texts of all stored keys. The
 * file's keys are removed from that set, which leaves the keys to delete. Returns the rows to write.
 */
async function check(
  file: RowFile,
  target: LoadTarget,
  stale: Set<string>,
  rules: SieveRules,
  progress: (line: string) => void,
): Promise<RowFile> {
  if (file.count === 0 && stale.size > 0) {
    throw new FatalError(
      `the file has no rows, so --sync would delete everything in ${target.name}: check the file. Nothing was deleted`,
    );
  }
  return checkRows(file, target, stale, rules, (rows) => progress(`${counted(rows, 'row')} checked`));
}

/**
 * Writes the file's rows, and then deletes the `stale` keys, which are the stored keys that the file lacks. Last, it
 * writes the rows with the `hidden` keys a second time.
 *
 * `hidden` has the keys of the file that a deletion may hit by accident. For example, nodes may treat the deleted key
 * `1.0` and the file's key `1` as the same key.
 */
async function write(
  file: RowFile,
  stale: ReadonlySet<string>,
  hidden: ReadonlySet<string> | undefined,
  target: LoadTarget,
  { note, interrupted }: CliContext,
): Promise<void> {
  const progress = progressTo(note);
  await target.begin();
  const signal = interrupted();
  const rows = new EntryWriter(target, signal);
  const deletions = new EntryWriter(target, signal);
  const rowsProgress = (): string => `${withCommas(rows.written)} of ${counted(file.count, 'row')} written`;
  const deletionsProgress = (): string => `${withCommas(deletions.written)} of ${counted(stale.size, 'key')} deleted`;
  try {
    await rows.writeFile(file, () => progress(rowsProgress()));
    await deletions.writeAll(deletionsOf(stale), () => progress(deletionsProgress()));
    if (hidden?.size) await new EntryWriter(target, signal).writeAll(rowsWith(hidden, file), () => {});
    await target.finish();
  } catch (error) {
    const unknown = rows.unknown + deletions.unknown;
    const doubt = unknown === 0 ? '' : `; the outcome of ${counted(unknown, 'more write')} is unknown`;
    note(
      `${rowsProgress()}${stale.size === 0 ? '' : `, ${deletionsProgress()}`}${doubt}. Run the command again to finish the load.`,
    );
    throw error;
  }
}

async function* rowsWith(keys: ReadonlySet<string>, file: RowFile): AsyncGenerator<readonly Entry[]> {
  for await (const rows of file.rows()) yield rows.filter(({ key }) => keys.has(key));
}

function* deletionsOf(ids: Iterable<string>): Generator<readonly Entry[]> {
  for (const key of ids) yield [{ key, json: null }];
}
