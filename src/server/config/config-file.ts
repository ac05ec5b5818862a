import { dirname } from 'node:path';
import { brokerOptions } from '../../broker/options.ts';
import type { TableSettings } from '../../node/table-settings.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { FatalError } from '../../runtime/errors.ts';
import { WatchedFiles } from '../../runtime/file-watch.ts';
import { readIssuers } from '../../runtime/logins/settings.ts';
import { byFileName, fileNameOf, nameSuggestion, valueIn, variableOf } from '../../runtime/options/file-options.ts';
import { fixedType } from '../../runtime/options/fixed-settings.ts';
import { type Option, topicName } from '../../runtime/options/option-types.ts';
import {
  type FileVariable,
  type Options,
  type ReadOptions,
  readOption,
  readOptions,
  type ValuesOf,
} from '../../runtime/options/read-options.ts';
import { foreignHint, nameIn } from '../../runtime/options/variable-names.ts';
import { parseYaml, type YamlValue } from '../../runtime/options/yaml-file.ts';
import type { FileContent, FileTable } from './file-content.ts';
import { options } from './options.ts';
import { tableOptions } from './table-options.ts';
import { readViews } from './view-settings.ts';

export type { FileContent, FileTable };

const { configFile: _, ...nodeOptions } = options;

/** The options that may stand at the top level of CONFIG_FILE, by their names in the file. */
export const fileOptions = byFileName([...Object.values<Option>(nodeOptions), ...Object.values<Option>(brokerOptions)]);

/** The top-level names of CONFIG_FILE that begin a section instead of setting an option. */
const sections = ['tables', 'views', 'issuers'];

/** The content of CONFIG_FILE as it was when the process started, and what is needed to follow its changes. */
export interface ConfigFile extends FileContent {
  readonly path: string;
  readonly watched: WatchedFiles;
  /**
   * The variable names of the options that a flag or an environment variable sets. The file's values for these options
   * are ignored.
   */
  readonly overridden: ReadonlySet<string>;
  /**
   * Returns the options that the node would have if it started with its current flags and variables, and with `content`
   * as its file.
   */
  valuesWith(content: FileContent): ValuesOf<typeof options>;
}

/**
 * Reads the options from the command line and the environment. If `flags` includes CONFIG_FILE and it is set, also
 * reads that file.
 */
export function readWithFile<const O extends Options>(
  flags: O,
  argv: readonly string[],
  environment: NodeJS.ProcessEnv,
): ReadOptions<O> & { readonly file: ConfigFile | undefined } {
  // Beside KEEP_FIELDS, users expect this variable to hide rows.
  const where = nameIn(environment, 'KEEP_WHERE');
  if ('keepFields' in flags && environment[where]) {
    throw new FatalError(`${where} is set, but is no option: give the table "keepWhere" in CONFIG_FILE, and unset it`);
  }
  const named = 'configFile' in flags ? readOption(flags, 'configFile', argv, environment) : undefined;
  if (named === undefined) return { ...readOptions(flags, argv, environment), file: undefined };
  const path = named.value as string;
  const watched = new WatchedFiles({ [options.configFile.env]: path });
  let content: FileContent;
  try {
    content = parseConfigFile(path, watched.texts[0]!);
  } catch (error) {
    if (error instanceof FatalError) error.message += foreignHint(named.source);
    throw error;
  }
  const read = readOptions(flags, argv, environment, content.variables);
  const valuesWith: ConfigFile['valuesWith'] = (next) => readOptions(options, argv, environment, next.variables).values;
  return { ...read, file: { ...content, path, watched, overridden: read.given, valuesWith } };
}

/** Parses the text of CONFIG_FILE. Throws a `FatalError` that names the faulty line. */
export function parseConfigFile(path: string, text: string): FileContent {
  const variables = new Map<string, FileVariable>();
  const entries = parseYaml(path, text).entries();
  const named = (name: string): YamlValue | undefined => entries.find((entry) => entry.name === name);
  for (const entry of entries) {
    const { name } = entry;
    if (sections.includes(name) || name === '$schema') continue;
    const option = fileOptions.get(name);
    if (option === undefined) {
      const hint = nameSuggestion(name, [...fileOptions.keys(), ...sections]) || '; see docs/CONFIGURATION.md';
      throw entry.fault(`unknown option ${JSON.stringify(name)}${hint}`);
    }
    if (option.secret && named(`${name}File`)) throw entry.fault(`${name} and ${name}File are both set: remove one`);
    variables.set(option.env!, variableOf(option, entry, dirname(path)));
  }
  const issuers = readIssuers(named('issuers'), dirname(path));
  const listed = named('tables');
  const views = readViews(named('views'));
  if (listed === undefined) return { variables, issuers, views, tables: undefined };
  const { env } = options.kafkaTopic;
  const rival = named(fileNameOf(env));
  if (rival !== undefined) throw rival.fault(`${rival.name} and tables both say what to serve: remove one`);
  const tables = tablesIn(listed);
  variables.set(env, { source: `${listed.place}: tables`, text: tables.map(({ topic }) => topic).join() });
  return { variables, issuers, views, tables };
}

/**
 * Returns the file's issuers. Throws a `FatalError` if there are issuers but no access file, because everybody would
 * then have all rights.
 */
export function issuersOf(file: ConfigFile | undefined, accessFile: string | undefined): FileContent['issuers'] {
  if (file?.issuers.length && accessFile === undefined) {
    throw new FatalError(`${file.path} has issuers, whose tokens get their rights from ACCESS_FILE: set that too`);
  }
  return file?.issuers ?? [];
}

function tablesIn(listed: YamlValue): FileTable[] {
  const tables = listed.kind === 'nothing' ? [] : listed.entries({ apart: true }).map(tableIn);
  if (tables.length === 0) throw listed.fault('tables is empty: name at least one table');
  const byTopic = new Map(tables.toReversed().map((table) => [table.topic, table]));
  for (const table of tables) {
    const { name, topic } = table;
    const fault = (message: string): FatalError =>
      new FatalError(`${table.places.topic ?? table.place}: table "${name}" has topic "${topic}", ${message}`);
    const first = byTopic.get(topic)!;
    if (first !== table) throw fault(`which table "${first.name}" has too: give each table its own topic`);
    const other = topic.slice(0, -membersSuffix.length);
    if (topic.endsWith(membersSuffix) && byTopic.has(other)) {
      throw fault(`but nodes that serve topic "${other}" use that name to find each other: choose another topic`);
    }
  }
  return tables;
}

function tableIn(table: YamlValue): FileTable {
  const { name, place } = table;
  if (topicName.parse(name) === undefined) {
    throw table.fault(`a table cannot be named ${JSON.stringify(name)}: use 1 to 241 of A-Z a-z 0-9 . _ -`);
  }
  if (table.kind === 'text') throw table.fault(`to name the topic of a table, write "${name}: { topic: TOPIC }"`);
  const entries = table.kind === 'nothing' ? [] : table.entries();
  const fixed = entries.find((entry) => entry.name === 'strictColumns');
  if (fixed !== undefined) valueIn(fixed, fixedType('strictColumns'));
  const chosen = entries.filter((entry) => entry !== fixed);
  const own: Partial<TableSettings> = Object.fromEntries(chosen.map((entry) => [entry.name, settingIn(entry, name)]));
  const places = Object.fromEntries(entries.map((entry) => [entry.name, entry.place]));
  return { name, topic: own.topic ?? name, place, own, places };
}

function settingIn(entry: YamlValue, table: string): unknown {
  const { name } = entry;
  if (Object.hasOwn(tableOptions, name)) return tableOptions[name as keyof typeof tableOptions].read(entry);
  if (fileOptions.has(name)) throw entry.fault(`${name} is the same for all tables: move it to the top of the file`);
  const known = Object.keys(tableOptions);
  const hint = nameSuggestion(name, known) || `; expected ${known.join(', ')}`;
  throw entry.fault(`table "${table}" has the unknown setting ${JSON.stringify(name)}${hint}`);
}
