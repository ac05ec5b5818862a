import { readFileSync, statSync } from 'node:fs';
import { attempt } from '../../formats/codec.ts';
import { namesIn, type TableSettings } from '../../node/table-settings.ts';
import { shareWarnings, sizeWarnings } from '../../node/write-warnings.ts';
import { insertWarning } from '../../query/insert-warning.ts';
import { NamedView } from '../../query/named-view.ts';
import { writeLimits } from '../../query/write-rule.ts';
import { AccessList } from '../../runtime/access.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import { loggerTo } from '../../runtime/logger.ts';
import { warningsOf } from '../../runtime/logins/entry.ts';
import { mayHaveSecret } from '../../runtime/options/as-typed.ts';
import { fileNameOf } from '../../runtime/options/file-options.ts';
import { type Option, oneOf } from '../../runtime/options/option-types.ts';
import { UsageError, withRefusals } from '../../runtime/options/read-options.ts';
import { type Config, nodeConfig } from '../../server/config/config.ts';
import { type ConfigFile, readWithFile } from '../../server/config/config-file.ts';
import { options } from '../../server/config/options.ts';
import { ownSettings } from '../../server/config/table-list.ts';
import { tableOptions } from '../../server/config/table-options.ts';
import { command } from '../command.ts';
import { configFileArgument } from '../dispatch.ts';
import { textTable } from '../print/output.ts';
import { checkStep } from './config-step.ts';
import { withCredentials } from './start-command.ts';
import { upgradeStepLines, upgradeSteps } from './upgrade-steps.ts';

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
  flags: {
    ...options,
    all: { help: 'Show defaults too.' },
    strict: { help: 'Fail if a file that the options name cannot be read here.' },
    step: {
      type: oneOf('start', 'stop'),
      help: 'Ask the running nodes whether each partition keeps a copy if this node starts or restarts with these options, or stops for good.',
    },
    json: { help: 'Print JSON.' },
  },
  unlistedFlags: options,
  notes: [
    'Takes the same flags, variables and file as "bitacora start", and makes the same checks, but opens no port. It connects to Kafka and the nodes only with --step. Secrets are hidden.',
    'ACCESS_FILE, the certificates of the API and the keys of issuers may exist only on the node’s machine. If one of them cannot be read here, that is a warning, unless you add --strict.',
    'It also lists the steps of an upgrade that concern these settings.',
    'Exit code 0 means that the options are valid, 1 that they are not, or that the step is not safe.',
  ],
  examples: ['bitacora config check bitacora.yaml'],
  read: (flags, argv, environment) => withRefusals(() => readWithFile(flags, argv, environment)),
  async run(input, { environment, output, note }) {
    const { flags, positionals, file, sources = new Map<string, string>(), refusals = [] } = input;
    const [path] = positionals;
    if (path !== undefined && options.configFile.type.parse(path) !== file?.path) {
      throw new UsageError('name the file once: as an argument or with --config-file');
    }
    let steps: string[] = [];
    /** Prints the steps and all refusals but the last, which it returns. */
    const refusal = (...reasons: string[]): FatalError => {
      const all = [...new Set([...refusals, ...reasons])];
      for (const line of upgradeStepLines(steps)) note(line);
      for (const reason of all.slice(0, -1)) note(`bitacora: ${reason}`);
      return new FatalError(all.at(-1)!);
    };
    // A refused value counts as unset.
    const given = new Set([...sources.keys()].filter((name) => Reflect.get(flags, name) !== undefined));
    const check = async () => {
      // The steps are found without the views, so that a refused view does not hide them.
      steps = upgradeSteps(nodeConfig(flags, file && { ...file, views: [] }), file, given);
      const config = nodeConfig(flags, file);
      return { config, ...(await rehearse(config, environment)) };
    };
    const { config, unchecked, warnings } = await check().catch((error: unknown) => {
      throw error instanceof FatalError ? refusal(error.message) : error;
    });
    if (refusals.length > 0) throw refusal();
    const gaps = unchecked.map((option) => `${option} was not checked, because it is no readable file here.`);
    if (flags.strict && gaps.length > 0) throw new FatalError(gaps.join(' '));
    const isShown = ({ value, source }: Row): boolean => value !== '' && (flags.all || source !== byDefault);
    const sourceOf = (name: string): string => sourceText(sources.get(name));
    const nodeRows = Object.entries<Option>(options)
      .filter(
        ([name, { isUnlisted }]) =>
          !isUnlisted && name !== 'configFile' && !(name === 'kafkaTopic' && config.hasTablesFromFile),
      )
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
    const step = flags.step && (await checkStep(flags.step, withCredentials(config, environment, loggerTo())));
    if (step?.isSafe === false) throw new FatalError(step.lines.join(' '));
    const report = {
      step: step?.lines[0],
      options: nodeRows.filter(isShown),
      tables: config.tables.map((table) => ({
        name: table.name,
        settings: rowsOf(table).filter((row) => row.name === 'topic' || isShown(row)),
      })),
      views: views.map(({ table, view }) => {
        const { name, fields, relations, where, log } = view.settings;
        return {
          name,
          table: table.name,
          fields,
          relations,
          claimed: view.claimed,
          where,
          log,
          writes: writesOf(view),
        };
      }),
      issuers: (config.issuers ?? []).map(({ name, url, audience, audienceClaim, keysFile = 'discovery' }) => {
        const shown = (text: string): string => (mayHaveSecret(text) ? hidden : text);
        const audiences = [audience].flat().map(shown).join(', ');
        return { name, url: shown(url), audience: audiences, audienceClaim, keys: shown(keysFile) };
      }),
      upgradeSteps: steps,
      unused: unusedIn(file),
      warnings: [
        ...views.flatMap(({ table, view }) => indexWarning(table, view) ?? []),
        ...views.flatMap(({ table, view }) => insertWarning(view, Object.keys(table.types ?? {})) ?? []),
        ...gaps,
        ...warnings,
      ],
    };
    if (flags.json) return output.json(report);
    const cells = ({ name, value, source }: Row): string[] => [name, value, source];
    const tableRows = report.tables.flatMap(({ name, settings }) => settings.map((row) => [name, ...cells(row)]));
    const issuerRows = report.issuers.map(({ name, url, audience, audienceClaim, keys }) => [
      name,
      url,
      audienceClaim === undefined ? audience : `${audience} (in aud or ${audienceClaim})`,
      keys,
    ]);
    const viewRows = report.views.map(({ name, table, claimed, fields, relations }) => [
      name,
      table,
      ...[claimed, fields, relations].map((list) => list.join() || 'none'),
    ]);
    const ruleRows = report.views.flatMap(({ name, where, log, writes }) =>
      Object.entries({ where, ...(log && { log: 'true' }), ...(writes ?? { writes: 'none' }) }).map((setting) => [
        name,
        ...setting,
      ]),
    );
    const parts = [
      ...(report.options.length > 0 ? [textTable(['OPTION', 'VALUE', 'FROM'], report.options.map(cells))] : []),
      textTable(['TABLE', 'SETTING', 'VALUE', 'FROM'], tableRows),
      ...(viewRows.length > 0 ? [textTable(['VIEW', 'TABLE', 'CLAIMS TEST', 'FIELDS', 'RELATIONS'], viewRows)] : []),
      ...(ruleRows.length > 0 ? [textTable(['VIEW', 'SETTING', 'VALUE'], ruleRows)] : []),
      ...(issuerRows.length > 0 ? [textTable(['ISSUER', 'URL', 'AUDIENCE', 'KEYS'], issuerRows)] : []),
      ...(steps.length > 0 ? [upgradeStepLines(steps).join('\n')] : []),
      ...report.unused.map(({ source, reason }) => `${source} is not used: ${reason}.`),
      ...report.warnings,
      ...(step?.lines ?? []),
      `The options are valid${gaps.length > 0 ? ' as far as they were checked' : ''}. Requests that name no table go to "${config.tables[0].name}".`,
    ];
    await output.line(parts.join('\n\n'));
  },
});

/** Returns the JSON of each of a view's rules and limits for writes, or undefined if the view is read-only. */
function writesOf({ settings, rules }: NamedView): Record<string, string> | undefined {
  const ruleTexts = Object.values(rules).map(({ kind }) => {
    const members = Object.entries(settings[kind]!).map(
      ([name, value]) => `"${name}":${typeof value === 'string' ? value : JSON.stringify(value)}`,
    );
    return [kind, `{${members}}`];
  });
  if (ruleTexts.length === 0) return undefined;
  const { rowBytesMax, rowsMax, bytesMax } = { ...writeLimits, ...settings };
  return { ...Object.fromEntries(ruleTexts), limits: JSON.stringify({ rowBytesMax, rowsMax, bytesMax }) };
}

/**
 * Returns a warning if the view filters rows by a JWT claim and no index can speed up that filter, so that queries may
 * read all rows. An index helps if one of its fields is compared with a claim, and the view's filter also tests all
 * fields that precede that one in the index.
 */
function indexWarning({ name, indexes }: TableSettings, view: NamedView): string | undefined {
  const { claimed, tested } = view;
  const leadsToClaim = (fields: readonly string[]): boolean =>
    claimed.includes(fields.find((field) => claimed.includes(field) || !tested.includes(field))!);
  if (claimed.length === 0 || indexes.some(leadsToClaim)) return undefined;
  return `Queries of view "${view.name}" may read all rows of table "${name}". Check the spelling of "${claimed[0]}", and give the table an index that begins with it.`;
}

/**
 * Builds a node as `bitacora start` does, without running it, and so throws the `FatalError` that the start would. It
 * leaves out the files that cannot be read, because this command may run on another machine than the node, and returns
 * the names of their options.
 */
async function rehearse(
  config: Config,
  environment: NodeJS.ProcessEnv,
): Promise<{ unchecked: string[]; warnings: string[] }> {
  const unchecked: string[] = [];
  const isThere = (option: string, path: string | undefined): boolean => {
    // Only a regular file is read, because reading a pipe would consume the content that is meant for the node.
    if (path === undefined || attempt(() => statSync(path).isFile() && readFileSync(path))) return true;
    unchecked.push(option);
    return false;
  };
  const { tls, issuers = [], tables } = config;
  const path = isThere('ACCESS_FILE', config.accessFile) ? config.accessFile : undefined;
  const hasTls = [
    isThere('API_TLS_CERT_FILE', tls?.certFile),
    isThere('API_TLS_KEY_FILE', tls?.keyFile),
    isThere('API_TLS_CLIENT_CA_FILE', tls?.clientCaFile),
  ].every(Boolean);
  const withKeys = issuers.filter(({ name, keysFile }) => isThere(`keysFile of issuer "${name}"`, keysFile));
  const clock = systemClock;
  const logger = loggerTo();
  const checked = { ...config, accessFile: path, tls: hasTls ? tls : undefined, issuers: withKeys };
  const { createNode } = await import('../../server/node.ts');
  // A check creates no audit file, which would belong to another user than the node's.
  createNode({ ...withCredentials(checked, environment, logger), auditLog: undefined }, logger, () => {});
  const jwtLines = path === undefined ? [] : new AccessList({ path, clock, logger }).jwtLines;
  const warnings = [
    ...warningsOf(jwtLines, issuers, namesIn(tables)),
    ...shareWarnings(jwtLines, tables),
    ...sizeWarnings(jwtLines, tables),
  ];
  return { unchecked, warnings };
}

/**
 * Formats the origin of an option's value for the report. An origin in a file ends with the option's name, which is
 * removed because the row shows it already.
 */
function sourceText(source: string | undefined): string {
  return source?.replace(/: \w+$/, '').replace(/^the text in /, '') ?? byDefault;
}

function valueText(option: Option, source: string | undefined, variables: NodeJS.ProcessEnv): string {
  if (source === undefined) return option.default ?? option.defaultNote ?? '';
  // Values from a client.properties file are hidden too. Two of its lines may be joined by mistake, so any value may
  // contain a secret.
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
