import type { TableList, TableSource } from '../../node/table-settings.ts';
import type { Clock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { fileNameOf } from '../../runtime/options/file-options.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import { type ConfigFile, type FileContent, parseConfigFile } from './config-file.ts';

const ignored = 'CONFIG_FILE has changed but cannot be used, so the node goes on as before';
const needsRestart = 'CONFIG_FILE has changes that need a restart of the node';

/**
 * Watches CONFIG_FILE, and passes changes of its tables and issuers to the running node. It logs the other changes,
 * which need a restart.
 */
export class ConfigWatch implements TableSource {
  /**
   * Called after each change of the file, to apply its issuers. The callback must first call `changeTables`, which
   * applies the file's tables. Either step may refuse the file by throwing, and this order keeps the issuers unchanged
   * if the tables are refused.
   */
  onIssuers = (_issuers: FileContent['issuers'], changeTables: () => void): void => changeTables();
  readonly #file: ConfigFile;
  readonly #resolve: (content: FileContent) => TableList;
  /** The text of the file's last version that was accepted. */
  #text: string;
  #tables: TableList;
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
  }

  watch(clock: Clock, logger: Logger, change: (tables: TableList) => void): void {
    const failed = ({ message }: Error): void => {
      this.#isIgnored = true;
      logger.error(`${ignored}: ${message}`);
    };
    const changed = (): void => {
      try {
        this.#reload(logger, change);
      } catch (error) {
        if (!(error instanceof FatalError)) throw error;
        failed(error);
      }
    };
    this.#logOverridden(logger, this.#file);
    this.#file.watched.watch(clock, { changed, failed });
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

  #reload(logger: Logger, change: (tables: TableList) => void): void {
    const { path, watched } = this.#file;
    const text = watched.texts[0]!;
    const content = parseConfigFile(path, text);
    checkEnd(path, this.#text, text);
    if (this.#file.tables !== undefined && content.tables === undefined) {
      throw new FatalError(`${path} has no tables: add them, or restart the node`);
    }
    const before = this.#tables;
    const tables = this.#resolve(content);
    this.onIssuers(content.issuers, () => {
      if (JSON.stringify(tables) !== JSON.stringify(before)) change(tables);
    });
    this.#tables = tables;
    if (tables[0].name !== before[0].name) {
      logger.warn(
        `requests that name no table now go to "${tables[0].name}" instead of "${before[0].name}", ` +
          'because it is the first in CONFIG_FILE: set DEFAULT_TABLE to prevent such changes',
      );
    }
    this.#logOverridden(logger, content);
    this.#text = text;
    this.#isIgnored = false;
    this.#waiting = this.#needingRestart(content);
    if (this.#waiting.length === 0) logger.info('CONFIG_FILE has changed, and the node has read it');
    else logger.warn(`${needsRestart}: ${this.#waiting.join(', ')}`);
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
      .map(fileNameOf);
    return tables !== undefined && this.#file.tables === undefined ? [...changed, 'tables'] : changed;
  }
}

/**
 * Watches CONFIG_FILE for `bitacora broker`, and calls `change` with the issuers of each new version. `change` may
 * refuse them by throwing a `FatalError`.
 */
export function watchIssuers(
  { path, watched }: ConfigFile,
  clock: Clock,
  logger: Logger,
  change: (issuers: FileContent['issuers']) => void,
): void {
  let accepted = watched.texts[0]!;
  const failed = ({ message }: Error): void =>
    logger.error(`CONFIG_FILE has changed but cannot be used, so the previous issuers stay: ${message}`);
  const changed = (): void => {
    const text = watched.texts[0]!;
    try {
      checkEnd(path, accepted, text);
      change(parseConfigFile(path, text).issuers);
      accepted = text;
    } catch (error) {
      failed(error as Error);
    }
  };
  watched.watch(clock, { changed, failed });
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
