import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../../formats/codec.ts';
import { membersOf } from '../../formats/json/text.ts';
import { includesOf } from '../../node/includable.ts';
import { defaultTableChange } from '../../node/last-served.ts';
import type { TableList, TableSource } from '../../node/table-settings.ts';
import type { Clock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { FileWatcher } from '../../runtime/file-watch.ts';
import type { Logger } from '../../runtime/logger.ts';
import { fileNameOf } from '../../runtime/options/file-options.ts';
import { parseYaml, readLoosely } from '../../runtime/options/yaml-file.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import { type ConfigFile, type FileContent, parseConfigFile } from './config-file.ts';

const ignored =
  'CONFIG_FILE has changed but cannot be used, so the node only withdraws removed tables, and views and issuers that differ';
const needsRestart = 'CONFIG_FILE has changes that need a restart of the node';

/**
 * Watches CONFIG_FILE, and passes changes of its tables and issuers to the running node. It logs the other changes,
 * which need a restart. A file with a mistake adds nothing, but still withdraws the tables that it lacks, and the views
 * and issuers that it no longer has unchanged.
 */
export class ConfigWatch implements TableSource {
  /**
   * Called after each change of the file, to apply its issuers. The callback must first call `changeTables`, which
   * applies the file's tables. Either step may refuse the file by throwing, and this order keeps the issuers unchanged
   * if the tables are refused. `tables` is undefined if a file with a mistake only withdraws views and issuers.
   */
  onIssuers = (_issuers: FileContent['issuers'], changeTables: () => void, _tables?: TableList): void => changeTables();
  readonly #file: ConfigFile;
  readonly #resolve: (content: FileContent) => TableList;
  /** The text of the file's last version that was accepted. */
  #text: string;
  #tables: TableList;
  #issuers: FileContent['issuers'];
  /** Whether the file's latest version was refused. */
  #isIgnored = false;
  /** The options whose accepted changes wait for a restart. */
  #waiting: readonly string[] = [];

  /**
   * `resolve` returns the tables that the running node would serve with the file's new content, or throws a
   * `FatalError`.
   */
  constructor(file: ConfigFile, tables: TableList, resolve: (content: FileContent) => TableList) {
    this.#file = file;
    this.#resolve = resolve;
    this.#text = file.watched.texts[0]!;
    this.#tables = tables;
    this.#issuers = file.issuers;
  }

  watch(clock: Clock, logger: Logger, change: (tables: TableList) => void): void {
    const failed = ({ message }: Error): void => {
      this.#isIgnored = true;
      logger.error(`${ignored}: ${message}`);
      this.#withdraw(change);
    };
    this.#logOverridden(logger, this.#file);
    const read = () => this.#read(logger, change);
    this.#file.watched.watch(clock, retrying(read, failed));
  }

  stop(): void {
    this.#file.watched.stop();
  }

  get troubles(): Trouble[] {
    if (this.#isIgnored) return [trouble('config_file_ignored', ignored)];
    return this.#waiting.length === 0
      ? []
      : [trouble('restart_needed', `${needsRestart}: ${this.#waiting.join(', ')}`)];
  }

  /** Checks the file, and returns a function that applies it. */
  #read(logger: Logger, change: (tables: TableList) => void): () => void {
    const { path, watched } = this.#file;
    const text = watched.texts[0]!;
    const content = parseConfigFile(path, text);
    checkEnd(path, this.#text, text);
    if (this.#file.tables !== undefined && content.tables === undefined) {
      throw new FatalError(`${path} has no tables: add them, or restart the node`);
    }
    const before = this.#tables;
    const tables = this.#resolve(content);
    if (tables[0].name !== before[0].name && this.#file.valuesWith(content).defaultTable === undefined) {
      throw defaultTableChange(before[0].name, tables, 'so far');
    }
    return () => {
      const changeTables = (): void => {
        if (JSON.stringify(tables) !== JSON.stringify(this.#tables)) change(tables);
      };
      this.onIssuers(content.issuers, changeTables, tables);
      this.#issuers = content.issuers;
      this.#tables = tables;
      this.#logOverridden(logger, content);
      this.#text = text;
      this.#isIgnored = false;
      this.#waiting = this.#needingRestart(content);
      if (this.#waiting.length === 0) logger.info('CONFIG_FILE has changed, and the node has read it');
      else logger.warn(`${needsRestart}: ${this.#waiting.join(', ')}`);
    };
  }

  #withdraw(change: (tables: TableList) => void): void {
    const isUnchanged = comparisonWith(this.#text, this.#file.watched);
    const removed = this.#removedTables();
    const byName = new Map(this.#tables.map((table) => [table.name, table]));
    // The relations of a view's tables say which rows and fields it includes.
    const keepsRelations = (table: string, plan: ReturnType<typeof includesOf>): boolean =>
      plan.every(
        ({ name, source, include }) =>
          isUnchanged('tables', table, 'relations', name) &&
          !removed.includes(source.name) &&
          keepsRelations(source.name, include),
      );
    const staying = this.#tables.filter(({ name }) => !removed.includes(name));
    const tables = staying.map((table) => {
      const views = table.views?.filter(
        (view) => isUnchanged('views', view.name) && keepsRelations(table.name, includesOf(view, table.name, byName)),
      );
      // A table stays open for as long as a relation reads it.
      const all = membersOf(table.relations ?? '{}');
      const kept = all.filter(([, json]) => !removed.some((name) => json.includes(`"table":"${name}"`)));
      const json = `{${kept.map(([name, relation]) => `${JSON.stringify(name)}:${relation}`)}}`;
      return { ...table, views, relations: kept.length === all.length ? table.relations : json };
    }) as unknown as TableList;
    this.#issuers = this.#issuers.filter(({ name }) => isUnchanged('issuers', name));
    this.onIssuers(this.#issuers, () => {
      if (JSON.stringify(tables) !== JSON.stringify(this.#tables)) change(tables);
    });
    this.#tables = tables;
  }

  /**
   * Lists the tables that a refused file no longer names anywhere. A closed table must be read again, so a wrong
   * indentation closes none, nor does a file that is cut off or no YAML. The default table stays, or another would get
   * its requests.
   */
  #removedTables(): string[] {
    const { path, watched, tables } = this.#file;
    const text = watched.texts[0]!;
    const isWhole = attempt(() => {
      checkEnd(path, this.#text, text);
      const sections = parseYaml(path, text).entries();
      return !this.#text.startsWith(text) && sections.some(({ name, kind }) => name === 'tables' && kind === 'map');
    });
    if (tables === undefined || watched.isLost || !isWhole) return [];
    const words = new Set(text.replace(/(^|\s)#.*/g, '').split(/[^\w.-]+/));
    return this.#tables.slice(1).flatMap(({ name }) => (words.has(name) ? [] : name));
  }

  #logOverridden(logger: Logger, { variables }: FileContent): void {
    const names = [...variables.keys()].filter((env) => this.#file.overridden.has(env)).map(fileNameOf);
    if (names.length > 0) logger.info(`flags or variables win over these options of CONFIG_FILE: ${names.join(', ')}`);
  }

  /**
   * Lists the changed options that take effect only after a restart. It returns only their names, because values may be
   * secrets.
   */
  #needingRestart({ variables, tables }: FileContent): string[] {
    const { variables: atStart, overridden } = this.#file;
    const changed = [...new Set([...atStart.keys(), ...variables.keys()])]
      .filter((env) => !overridden.has(env) && atStart.get(env)?.text !== variables.get(env)?.text)
      .filter((env) => env !== 'KAFKA_TOPIC' || tables === undefined)
      .filter((env) => env !== 'DEFAULT_TABLE' || this.#file.tables === undefined)
      .map(fileNameOf);
    return tables !== undefined && this.#file.tables === undefined ? [...changed, 'tables'] : changed;
  }
}

/**
 * Watches CONFIG_FILE for `bitacora broker`, and calls `change` with the issuers of each new version. `change` may
 * refuse them by throwing a `FatalError`.
 */
export function watchIssuers(
  { path, watched, issuers: atStart }: ConfigFile,
  clock: Clock,
  logger: Logger,
  change: (issuers: FileContent['issuers']) => void,
): void {
  let accepted = watched.texts[0]!;
  let issuers = atStart;
  const failed = ({ message }: Error): void => {
    logger.error(`CONFIG_FILE has changed but cannot be used, so only its unchanged issuers stay: ${message}`);
    const isUnchanged = comparisonWith(accepted, watched);
    issuers = issuers.filter(({ name }) => isUnchanged('issuers', name));
    change(issuers);
  };
  const read = (): (() => void) => {
    const text = watched.texts[0]!;
    checkEnd(path, accepted, text);
    const listed = parseConfigFile(path, text).issuers;
    return () => {
      change(listed);
      issuers = listed;
      accepted = text;
    };
  };
  watched.watch(clock, retrying(read, failed));
}

/**
 * Returns a watcher that calls `read` after each change, and then its result, which applies the file. Either may refuse
 * the file with a `FatalError`. The second step is repeated until it succeeds, because it depends on more than the
 * file: a `keysFile` may still arrive, or the access file may change.
 */
function retrying(read: () => () => void, refuse: (error: Error) => void): FileWatcher {
  let apply: (() => void) | undefined;
  let reason: string | undefined;
  const advance = (isNew: boolean): void => {
    try {
      if (isNew) apply = read();
      apply?.();
      apply = undefined;
    } catch (error) {
      if (!(error instanceof FatalError)) throw error;
      if (isNew || error.message !== reason) refuse(error);
      reason = error.message;
    }
  };
  return {
    changed() {
      apply = undefined;
      advance(true);
    },
    failed(error) {
      apply = undefined;
      refuse(error);
    },
    unchanged: () => advance(false),
  };
}

/** Returns a function that tells whether the file, mistakes and all, still has at a path what `accepted` has there. */
function comparisonWith(accepted: string, watched: ConfigFile['watched']): (...path: string[]) => boolean {
  const [before, after] = [accepted, watched.isLost ? '' : watched.texts[0]!].map(readLoosely);
  const at = (root: unknown, path: string[]): unknown => path.reduce((value, name) => Object(value)[name], root);
  return (...path) => isDeepStrictEqual(at(before, path), at(after, path));
}

/**
 * Throws a `FatalError` if the file looks half written. Truncated YAML often still parses, so this checks whether the
 * new text has lost the final "..." line or ends in the middle of a line.
 */
function checkEnd(path: string, before: string, text: string): void {
  const endMarker = /\n\.\.\.\s*$/;
  if (endMarker.test(before) && !endMarker.test(text)) {
    throw new FatalError(`${path} has lost its last line "...", so it may be half written: add that line`);
  }
  if (before.endsWith('\n') && !/[\n}] *$/.test(text) && !endMarker.test(text)) {
    throw new FatalError(`${path} ends in the middle of a line, so it may be half written: end it with a line break`);
  }
}
