import { readFileSync, writeFileSync } from 'node:fs';
import { brokerOptions } from '../../src/broker/options.ts';
import { type Command, toolConfigFile } from '../../src/cli/command.ts';
import { commands } from '../../src/cli/commands.ts';
import { commandHelp, optionLines, overview } from '../../src/cli/help.ts';
import { nodeFlags } from '../../src/cli/node-request.ts';
import { kafkaOptions } from '../../src/kafka/settings/kafka-options.ts';
import { errorTable } from '../../src/runtime/errors.ts';
import { issuersSchema } from '../../src/runtime/logins/settings.ts';
import type { Option } from '../../src/runtime/options/option-types.ts';
import { flagOf, type Options, takesValue } from '../../src/runtime/options/read-options.ts';
import { prefixed } from '../../src/runtime/options/variable-names.ts';
import { openApi } from '../../src/server/http/openapi.ts';
import { options } from '../../src/server/options.ts';
import { commandGroups } from '../../src/server/redis/commands.ts';
import { registryOptions } from '../../src/server/registry-options.ts';
import { type TableOption, tableOptions } from '../../src/server/table-settings.ts';
import { viewsSchema } from '../../src/server/view-settings.ts';
import { accessTables } from './access-table.ts';
import { configSchema, tablesSchema } from './config-schema.ts';
import { metricsTable } from './metrics-table.ts';

/** Files that are made from the source, or have a part that is, by path from the top of the repository. `npm run docs` writes them. */
export const pages: Readonly<Record<string, () => string | Promise<string>>> = {
  'docs/CONFIGURATION.md': configurationPage,
  'docs/CLI.md': cliPage,
  'docs/ACCESS.md': accessPage,
  'docs/OPERATIONS.md': operationsPage,
  'docs/REDIS.md': redisPage,
  'schemas/openapi.json': openApiDocument,
  'schemas/config.schema.json': () => `${JSON.stringify(configSchema(), null, 2)}\n`,
  'docker/helm/values.schema.json': chartSchema,
};

/** Options that the Helm chart sets itself, or that make no sense there. */
const notInChart: ReadonlySet<string> = new Set([
  ...['BROKER_LIST', 'BROKER_PORT', 'BROKER_FLUSH', 'ACCEPT_DATA_LOSS', 'DATA_DIR', 'MEMORY_MAX', 'NODENAME'],
  ...[
    'API_HOST',
    'API_PORT',
    'AVRO_PORT',
    'REDIS_PORT',
    'BITACORA_SQL_PORT',
    'API_TLS_CERT_FILE',
    'API_TLS_KEY_FILE',
    'ACCESS_FILE',
    'ALLOW_ANONYMOUS',
  ],
  ...['CLUSTER_SECRET_FILE', 'SHARD', 'REPLICAS'],
]);

/** The schema is written by hand, but for the tables, views, issuers and the names of options. Secrets have to be in files. */
function chartSchema(): string {
  const schema = JSON.parse(readFileSync(pageUrl('docker/helm/values.schema.json'), 'utf8'));
  const names = Object.values<Option>(options).map(({ env, secret }) => (secret ? `${env}_FILE` : env));
  const plain = names.filter((name) => !notInChart.has(name!)) as string[];
  // The templates look these up by their plain names.
  const checked = ['CONFIG_FILE', 'KAFKA_TOPIC', 'DEFAULT_TABLE', 'KAFKA_RACK'];
  const withPrefix = plain.filter((name) => !checked.includes(name)).map(prefixed);
  schema.properties.options.propertyNames.enum = [...new Set([...plain, ...withPrefix])];
  // Helm turns 007 into 7, and may drop an entry without a value.
  schema.properties.tables = tablesSchema(['object'], ['string']);
  schema.properties.views = viewsSchema;
  schema.properties.issuers = issuersSchema;
  return `${JSON.stringify(schema, null, 2)}\n`;
}

/** The API as a node with default options describes it at /openapi.json. */
function openApiDocument(): string {
  const { version } = JSON.parse(readFileSync(pageUrl('package.json'), 'utf8')) as { version: string };
  const valueBytesMax = Number(options.valueBytesMax.default);
  return `${JSON.stringify(openApi(version, valueBytesMax), null, 2)}\n`;
}

/** A page that is written by hand, but for what stands between a comment that begins with `name` and the next one. */
export function withGenerated(page: string, name: string, text: string): string {
  const part = new RegExp(`(?<=<!-- ${name}[^\\n]*-->\\n).*?(?=<!-- End. -->)`, 's');
  return page.replace(part, () => `\n${text}\n\n`);
}

function accessPage(): string {
  return withGenerated(readFileSync(pageUrl('docs/ACCESS.md'), 'utf8'), 'Generated', accessTables());
}

function redisPage(): string {
  const rows = Object.entries(commandGroups).map(
    ([group, all]) => `| ${group} | ${all.map(({ name }) => `\`${name.toUpperCase()}\``).join(', ')} |`,
  );
  const table = ['| for | commands |', '|---|---|', ...rows].join('\n');
  return withGenerated(readFileSync(pageUrl('docs/REDIS.md'), 'utf8'), 'Generated', table);
}

async function operationsPage(): Promise<string> {
  const errors = Object.entries(errorTable).map(
    ([code, { status, title, cure }]) => `| \`${code}\` | ${status} | ${title} | ${cure} |`,
  );
  const text = readFileSync(pageUrl('docs/OPERATIONS.md'), 'utf8');
  const withMetrics = withGenerated(text, 'Metrics', await metricsTable());
  return withGenerated(
    withMetrics,
    'Errors',
    ['| code | status | title | what to do |', '|---|---|---|---|', ...errors].join('\n'),
  );
}

export function configurationPage(): string {
  return [
    '# Configuration',
    '',
    'Generated from `src/server/options.ts` and the tables that it includes by `npm run docs`.',
    '',
    'Set an option by flag, by environment variable or in [a file](#the-file). A flag wins over a variable, and a variable over the file.',
    'An empty variable counts as unset. If a value is invalid, the program exits and names the option, the value and what it expected.',
    '',
    'Secrets have no flag, because everybody on the machine can see the flags of a process. In place of the variable, such as',
    '`CLUSTER_SECRET`, you can set `CLUSTER_SECRET_FILE` to the path of a file with the secret. An empty file is refused.',
    '',
    '## Variables and other programs',
    '',
    'Every variable may also have the prefix `BITACORA_`, as in `BITACORA_API_PORT` and `BITACORA_CLUSTER_SECRET_FILE`. That form wins over the',
    'plain one. A variable that is listed with the prefix has no plain form.',
    '',
    'Other programs use some of the plain names too. In these cases, the program warns on stderr, and goes on as if the variable were unset:',
    '',
    '| variable | is ignored if |',
    '|---|---|',
    `| ${commonNames.join(', ')} | its value is invalid. A value that is one letter away from a valid word, such as \`ROWS=record\`, is refused |`,
    '| `SINCE` | no table has records as rows |',
    '| `KEEP_FIELDS` | no table keeps only rows |',
    '| `DEFAULT_TABLE` | `KAFKA_TOPIC` gives the node one table, which has another name |',
    '| `INDEXES` | the tables of `KAFKA_TOPIC` cannot have these indexes |',
    '| `CONFIG_FILE` | the file has settings, and none resembles an option on this page. A file that is missing is refused |',
    '',
    'With the prefix, as a flag or in the file, each of these is refused. So use the prefix where a mistake should stop the start.',
    '',
    fileSection(),
    '## How to write values',
    '',
    '| kind | accepted |',
    '|---|---|',
    '| any value | Quotes around it, as `docker --env-file` leaves them, spaces, a byte order mark (BOM) and a carriage return are removed. |',
    '| a word from a list | Any letter case. |',
    '| true or false | Also `yes`, `on` and `1`; `no`, `off` and `0`. |',
    '| size | Bytes, or a unit in any letter case: `2GB` and `2G` count in thousands, `512MiB` and `512Mi` in 1024s. From `kB` to `TB`. |',
    '| time | Milliseconds, or units: `500ms`, `1.5s`, `5m`, `1h30m`, `7d`. |',
    '| broker | `kafka`, `kafka:9092`, `[::1]:9092` or `SASL_SSL://kafka:9093`. A protocol must agree with `KAFKA_SSL` and the `KAFKA_SASL_` options. |',
    '| text in a file | UTF-8 or UTF-16, with or without a BOM, with LF or CRLF. Only `ACCESS_FILE` may be empty. |',
    '',
    'Secrets, user names and paths are used exactly as typed, if possible. If one has quotes, a BOM, a carriage',
    'return, a blank line, a space at an end or, in a path, a leading `~`, the program warns on stderr.',
    '',
    '- A secret in a file is all of the file but its last line break. A password in UTF-16 is decoded. So is a token, which also loses its BOM and',
    '  blank lines. `CLUSTER_SECRET_FILE` is never decoded, so give all nodes the same bytes.',
    '- If no file has a path as it is written, the path without quotes, and with your home folder for `~`, is tried. `DATA_DIR` is always used as it is.',
    '',
    '## bitacora start',
    '',
    ...rowsOf(options),
    '## bitacora broker',
    '',
    'This command runs the embedded broker alone. A broker that a node starts uses the defaults of this table, except for the options',
    'that the table above has too.',
    '',
    ...rowsOf(brokerOptions),
  ].join('\n');
}

const commonNames = Object.values<Option>(options).flatMap(({ env, hasCommonName }) =>
  hasCommonName ? `\`${env}\`` : [],
);

function fileSection(): string {
  const settings = Object.entries<TableOption>(tableOptions).map(
    ([name, { type, help }]) => `| \`${name}\` | ${type.label} | ${help} |`,
  );
  const text = readFileSync(new URL('config-file-section.txt', import.meta.url), 'utf8');
  return text.replace('TABLE_SETTINGS', () => settings.join('\n'));
}

function rowsOf(options: Options): string[] {
  const rows = Object.entries(options).map(([name, option]) => {
    if (!takesValue(option)) throw new Error(`${name} has no value`);
    const fallback = option.defaultNote ?? (option.default === undefined ? '' : `\`${option.default}\``);
    const flag = option.secret ? '' : `\`${flagOf(name, option)}\``;
    return `| \`${option.env}\` | ${flag} | ${option.type.label} | ${fallback} | ${option.help} |`;
  });
  return ['| variable | flag | value | default | meaning |', '|---|---|---|---|---|', ...rows, ''];
}

/** A test runs them. */
const dataExamples = [
  '$ bitacora set city Sevilla',
  '',
  '$ bitacora get city',
  'Sevilla',
  '',
  '$ bitacora get city --json',
  '{"key":"city","value":"Sevilla","partition":0,"offset":0,"timestamp":1795254393133,"source":"log"}',
  '',
  '$ bitacora set photo < photo.jpg',
  '',
  '$ bitacora scan',
  'city',
  'photo',
  '',
  '$ bitacora delete city',
  '',
  '$ bitacora get city || echo "no city"',
  'no city',
  '',
  '$ bitacora set lock "$(hostname)" --if-absent --ttl 30s && echo "the lock is mine"',
  'the lock is mine',
];

const { json: _, ...nodeConnection } = nodeFlags;

/** The page lists these once, and not with each command. */
const sharedOptions = new Set<unknown>([
  toolConfigFile,
  ...Object.values(nodeConnection),
  ...Object.values(registryOptions),
]);

function ownHelp(command: Command): string {
  const shared = Object.entries(command.flags).filter(([, option]) => sharedOptions.has(option));
  const unlistedFlags = { ...command.unlistedFlags, ...Object.fromEntries(shared) };
  return commandHelp({ ...command, unlistedFlags }, { withConnection: false });
}

/** Names the tools that have an option. A group, such as `topics`, stands for its commands if all of them have it. */
function toolsWith(option: unknown): string {
  const has = ({ isServer, flags }: Command) => !isServer && Object.values<unknown>(flags).includes(option);
  const names = commands
    .filter(has)
    .map(({ path }) => (commands.filter((other) => other.path[0] === path[0]).every(has) ? path[0] : path.join(' ')));
  return [...new Set(names)].map((name) => `\`${name}\``).join(', ');
}

function cliPage(): string {
  const text = (lines: string) => ['```text', lines.trimEnd(), '```'];
  return [
    '# Command line',
    '',
    'Generated from `src/cli` by `npm run docs`.',
    '',
    '`get`, `set`, `delete`, `scan`, `watch`, [`query`](QUERIES.md) and [`sql`](SQL.md#in-one-command) read and write the data of a node: the one at `http://localhost:8082`, unless you set `BITACORA_URL`',
    'or `--node`. If it has an `ACCESS_FILE`, set `BITACORA_TOKEN`.',
    '',
    '```console',
    ...dataExamples,
    '```',
    '',
    'The other tools work with any Kafka. They connect to `localhost:9092` unless you set `BROKER_LIST` or `--broker-list`',
    '([shared options](#shared-options)). Add `--json` to get output for programs.',
    '',
    'Exit codes: 0 for success, 1 for a failure, 2 for wrong arguments, 3 if a node could not serve a request for data.',
    'One line on stderr says what is wrong.',
    '',
    'Keys, values, names and messages of servers cannot command your terminal or forge a line: control characters appear as the escapes of JSON,',
    'such as `\\n` and `\\u001b`. A backslash stays as it is, so use `--json` where a program must tell the two apart. To get the exact bytes, send',
    '`get` or `consume` to a pipe or a file, or add `--raw` to `scan` or `watch`.',
    '',
    '`produce` and `import` read UTF-8 and UTF-16, with a byte order mark, and with LF or CRLF. `set` stores standard input byte for byte.',
    'Values of options may be [written in several ways](CONFIGURATION.md#how-to-write-values).',
    '',
    ...text(overview(commands, [])),
    ...commands.flatMap((command) => [
      '',
      `## bitacora ${command.path.join(' ')}`,
      '',
      ...(command.isServer
        ? [`See [its options](CONFIGURATION.md#bitacora-${command.path[0]}).`]
        : text(ownHelp(command))),
    ]),
    '',
    '## Shared options',
    '',
    'The sections above leave these out. `--help` lists all options of a command.',
    '',
    `**A node**, for ${toolsWith(nodeConnection.node)}:`,
    '',
    ...text(optionLines(nodeConnection).join('\n')),
    '',
    `**Kafka**, for ${toolsWith(kafkaOptions.brokerList)}:`,
    '[the options of a node](CONFIGURATION.md#bitacora-start) from `--broker-list` to `--kafka-request-bytes-max`. As in Kafka’s tools, `--bootstrap-server` stands',
    'for `--broker-list`, and `--command-config` for `--kafka-config-file`.',
    '',
    '**A schema registry**, for `sql` and `load --topic`: the options of a node that begin with `SCHEMA_REGISTRY_`.',
    '',
    '**A file**, for the commands that connect to Kafka and for `access add`:',
    '',
    ...text(optionLines({ configFile: toolConfigFile }).join('\n')),
    '',
  ].join('\n');
}

export function pageUrl(path: string): URL {
  return new URL(`../../${path}`, import.meta.url);
}

if (import.meta.filename === process.argv[1]) {
  for (const [path, text] of Object.entries(pages)) writeFileSync(pageUrl(path), await text());
}
