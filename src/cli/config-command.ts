import { readFileSync, statSync } from 'node:fs';
import { attempt } from '../formats/codec.ts';
import { NamedView } from '../formats/query/named-view.ts';
import { AccessList } from '../runtime/access.ts';
import { systemClock } from '../runtime/clock.ts';
import { loggerTo } from '../runtime/logger.ts';
import { warningsOf } from '../runtime/logins/entry.ts';
import { mayHaveSecret } from '../runtime/options/as-typed.ts';
import { fileNameOf } from '../runtime/options/file-options.ts';
import type { Option } from '../runtime/options/option-types.ts';
import { UsageError } from '../runtime/options/read-options.ts';
import { type Config, nodeConfig } from '../server/config.ts';
import type { ConfigFile } from '../server/config-file.ts';
import { options } from '../server/options.ts';
import { ownSettings } from '../server/table-list.ts';
import { namesIn, type TableSettings, tableOptions } from '../server/table-settings.ts';
import { command, configFileArgument } from './command.ts';
import { textTable } from './output.ts';

interface Row {
  readonly name: string;
  readonly value: string;
  readonly source: string;
}

const byDefault = 'default';
const hidden = '(hidden)';

export const configCommand = command({
  path: ['config', 'check'],
  summary: 'check the options of a node, and show where each value comes from',
  takes: configFileArgument,
  flags: { ...options, all: { help: 'Show defaults too.' }, json: { help: 'Print JSON.' } },
  unlistedFlags: options,
  notes: [
    'Takes the same flags, variables and file as "bitacora start", and checks each value and whether they fit together. It checks ACCESS_FILE too, if it can read that file; without issuers, a mistake there is only a warning. It connects to nothing, and does not read the certificates of the API. Secrets are hidden.',
    'Exit code 0 means that the options are valid, 1 that they are not.',
  ],
  examples: ['bitacora config check bitacora.yaml'],
  async run({ flags, positionals: [path], file, sources = new Map<string, string>() }, { environment, output }) {
    if (path !== undefined && options.configFile.type.parse(path) !== file?.path) {
      throw new UsageError('name the file once: as an argument or with --config-file');
    }
    const config = nodeConfig(flags, file);
    const isShown = ({ value, source }: Row): boolean => value !== '' && (flags.all || source !== byDefault);
    const sourceOf = (name: string): string => sourceText(sources.get(name));
    const nodeRows = Object.entries<Option>(options)
      .filter(([name]) => name !== 'configFile' && !(name === 'kafkaTopic' && config.hasTablesFromFile))
      .map(([name, option]) => ({
        name,
        value: valueText(option, sources.get(name), environment),
        source: sourceOf(name),
      }));
    const rowsOf = (table: TableSettings): Row[] => {
      const entry = file?.tables?.find(({ name }) => name === table.name);
      const own = entry === undefined ? {} : ownSettings(flags, file!, entry);
      return (Object.keys(tableOptions) as (keyof typeof tableOptions)[]).map((name) => {
        const inherited = name === 'topic' ? (entry?.place ?? sourceOf('kafkaTopic')) : sourceOf(name);
        const value: unknown = table[name];
        const source = name in own ? entry!.places[name]! : inherited;
        const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? 'none');
        return { name, value: mayHaveSecret(text) ? hidden : text, source };
      });
    };
    const views = config.tables.flatMap((table) =>
      (table.views ?? []).map((view) => ({ table, view: new NamedView(view) })),
    );
    const report = {
      options: nodeRows.filter(isShown),
      tables: config.tables.map((table) => ({
        name: table.name,
        settings: rowsOf(table).filter((row) => row.name === 'topic' || isShown(row)),
      })),
      views: views.map(({ table, view: { settings, claimed } }) => {
        const { name, fields, relations } = settings;
        return { name, table: table.name, fields, relations, claimed };
      }),
      issuers: (config.issuers ?? []).map(({ name, url, audience, keysFile = 'discovery' }) => {
        const shown = (text: string): string => (mayHaveSecret(text) ? hidden : text);
        return { name, url: shown(url), audience: shown(audience), keys: shown(keysFile) };
      }),
      unused: unusedIn(file),
      warnings: [...views.flatMap(({ table, view }) => indexWarning(table, view) ?? []), ...accessWarnings(config)],
    };
    if (flags.json) return output.json(report);
    const cells = ({ name, value, source }: Row): string[] => [name, value, source];
    const tableRows = report.tables.flatMap(({ name, settings }) => settings.map((row) => [name, ...cells(row)]));
    const issuerRows = report.issuers.map(({ name, url, audience, keys }) => [name, url, audience, keys]);
    const viewRows = report.views.map(({ name, table, claimed, fields, relations }) => [
      name,
      table,
      ...[claimed, fields, relations].map((list) => list.join() || 'none'),
    ]);
    const parts = [
      ...(report.options.length > 0 ? [textTable(['OPTION', 'VALUE', 'FROM'], report.options.map(cells))] : []),
      textTable(['TABLE', 'SETTING', 'VALUE', 'FROM'], tableRows),
      ...(viewRows.length > 0 ? [textTable(['VIEW', 'TABLE', 'CLAIMS TEST', 'FIELDS', 'RELATIONS'], viewRows)] : []),
      ...(issuerRows.length > 0 ? [textTable(['ISSUER', 'URL', 'AUDIENCE', 'KEYS'], issuerRows)] : []),
      ...report.unused.map(({ source, reason }) => `${source} is not used: ${reason}.`),
      ...report.warnings,
      `The options are valid. Requests that name no table go to "${config.tables[0].name}".`,
    ];
    await output.line(parts.join('\n\n'));
  },
});

/**
 * Returns a warning if the view filters rows by a JWT claim and no index can speed up that filter, so that queries may read all rows. An index helps if
 * one of its fields is compared with a claim, and the view's filter also tests all fields that precede that one in the index.
 */
function indexWarning({ name, indexes }: TableSettings, view: NamedView): string | undefined {
  const { claimed, tested } = view;
  const leadsToClaim = (fields: readonly string[]): boolean =>
    claimed.includes(fields.find((field) => claimed.includes(field) || !tested.includes(field))!);
  if (claimed.length === 0 || indexes.some(leadsToClaim)) return undefined;
  return `Queries of view "${view.name}" may read all rows of table "${name}". Check the spelling of "${claimed[0]}", and give the table an index that begins with it.`;
}

/**
 * Checks the access file and returns warnings about it. A mistake in the file throws a `FatalError` if JWT issuers are configured. Without issuers it is only a
 * warning, because earlier releases accepted such a configuration. A missing file is a warning too, because this command may run on another machine than the
 * node.
 */
function accessWarnings({ accessFile: path, issuers = [], tables }: Config): string[] {
  if (path === undefined) return [];
  // Only a regular file is read, because reading a pipe would consume the content that is meant for the node.
  if (!attempt(() => statSync(path).isFile() && readFileSync(path)))
    return ['ACCESS_FILE was not checked, because it is no readable file here.'];
  try {
    const { jwtLines } = new AccessList({ path, clock: systemClock, logger: loggerTo() });
    return warningsOf(jwtLines, issuers, namesIn(tables));
  } catch (error) {
    // If no JWT issuers are configured, a mistake in the access file is only a warning. Earlier releases did not check the file, so users may run this
    // command with a mere template of it, and that must keep working.
    if (issuers.length > 0) throw error;
    return [`A node would not start with this file: ${(error as Error).message}`];
  }
}

/**
 * Formats the origin of an option's value for the report. An origin in a file ends with the option's name, which is removed because the row shows it
 * already.
 */
function sourceText(source: string | undefined): string {
  return source?.replace(/: \w+$/, '').replace(/^the text in /, '') ?? byDefault;
}

function valueText(option: Option, source: string | undefined, variables: NodeJS.ProcessEnv): string {
  if (source === undefined) return option.default ?? option.defaultNote ?? '';
  // Values from a client.properties file are hidden too. Two of its lines may be joined by mistake, so any value may contain a secret.
  if (option.secret || option.hidden || source === options.kafkaConfigFile.env) return hidden;
  const text = variables[option.env!]!;
  return mayHaveSecret(text) ? hidden : text;
}

/** Returns the options in the file that have no effect on a node, each with the reason. */
function unusedIn(file: ConfigFile | undefined): { source: string; reason: string }[] {
  return [...(file?.variables ?? [])].flatMap(([env, { source }]) => {
    if (file!.overridden.has(env)) return [{ source, reason: 'a flag or a variable wins over it' }];
    const name = fileNameOf(env);
    const isNodeOption = name in options || name.replace(/File$/, '') in options;
    return isNodeOption ? [] : [{ source, reason: 'only "bitacora broker" has this option' }];
  });
}
