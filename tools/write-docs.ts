import { readFileSync, writeFileSync } from 'node:fs';
import { commands } from '../src/cli/commands.ts';
import { overview } from '../src/cli/help.ts';
import { openApi } from '../src/doors/http/openapi.ts';
import { commandGroups } from '../src/doors/redis/commands.ts';
import { errorTable } from '../src/runtime/errors.ts';
import { issuersSchema } from '../src/runtime/logins/settings.ts';
import type { Option } from '../src/runtime/options/option-types.ts';
import { prefixed } from '../src/runtime/options/variable-names.ts';
import { troubleTable } from '../src/runtime/troubles.ts';
import { options } from '../src/server/config/options.ts';
import { viewsSchema } from '../src/server/config/view-settings.ts';
import { accessTables } from './access-table.ts';
import { configSchema, tablesSchema } from './config-schema.ts';
import { configurationPage } from './configuration-page.ts';
import { metricsTable } from './metrics-table.ts';

/**
 * Files that are made from the source, or have a part that is, by path from the top of the repository. `npm run docs`
 * writes them.
 */
export const pages: Readonly<Record<string, () => string | Promise<string>>> = {
  'docs/CONFIGURATION.md': configurationPage,
  'docs/CLI.md': cliPage,
  'docs/reference/LOGINS.md': accessPage,
  'docs/reference/OPERATIONS.md': operationsPage,
  'docs/REDIS.md': redisPage,
  'schemas/openapi.json': openApiDocument,
  'schemas/config.schema.json': () => `${JSON.stringify(configSchema(), null, 2)}\n`,
  'docker/helm/values.schema.json': chartSchema,
};

/** Options that the Helm chart sets itself, or that make no sense there. */
const notInChart: ReadonlySet<string> = new Set([
  'BROKER_LIST',
  'BROKER_PORT',
  'BROKER_FLUSH',
  'ACCEPT_DATA_LOSS',
  'DATA_DIR',
  'NODENAME',
  'API_HOST',
  'API_PORT',
  'AVRO_PORT',
  'REDIS_PORT',
  'BITACORA_SQL_PORT',
  'API_TLS_CERT_FILE',
  'API_TLS_KEY_FILE',
  'ACCESS_FILE',
  'ALLOW_ANONYMOUS',
  'CLUSTER_SECRET_FILE',
  'SHARD',
  'REPLICAS',
]);

/**
 * The schema is written by hand, but for the tables, views, issuers and the names of options. Secrets have to be in
 * files.
 */
function chartSchema(): string {
  const schema = JSON.parse(readFileSync(pageUrl('docker/helm/values.schema.json'), 'utf8'));
  const names = Object.values<Option>(options).map(({ env, secret }) => (secret ? `${env}_FILE` : env));
  const plain = names.filter((name) => !notInChart.has(name!)) as string[];
  // The templates look these up by their plain names.
  const checked = ['CONFIG_FILE', 'KAFKA_TOPIC', 'DEFAULT_TABLE', 'KAFKA_RACK', 'MEMORY_MAX'];
  const withPrefix = plain.filter((name) => !checked.includes(name)).map(prefixed);
  schema.properties.options.propertyNames.enum = [...new Set([...plain, ...withPrefix])];
  // Helm turns 007 into 7, and may drop an entry without a value.
  const sections = { tables: tablesSchema(['object'], ['string']), views: viewsSchema, issuers: issuersSchema };
  for (const [name, section] of Object.entries(structuredClone(sections))) {
    // The chart also takes a section as a text, which Helm leaves alone.
    schema.properties[name] = { ...section, type: [(section as { type: unknown }).type, 'string'].flat() };
  }
  // Helm reads the name `on` as true, and the chart changes it back.
  const relation = schema.properties.tables.additionalProperties.properties.relations.additionalProperties.properties;
  relation.true = relation.on;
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
  return withGenerated(readFileSync(pageUrl('docs/reference/LOGINS.md'), 'utf8'), 'Generated', accessTables());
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
  const text = readFileSync(pageUrl('docs/reference/OPERATIONS.md'), 'utf8');
  const withMetrics = withGenerated(text, 'Metrics', await metricsTable());
  const troubles = Object.entries(troubleTable).map(
    ([code, { severity, title, advice }]) => `| \`${code}\` | ${severity} | ${title} | ${advice} |`,
  );
  const troubleRows = ['| code | severity | meaning | what to do |', '|---|---|---|---|', ...troubles];
  return withGenerated(
    withGenerated(withMetrics, 'Troubles', troubleRows.join('\n')),
    'Errors',
    ['| code | status | title | what to do |', '|---|---|---|---|', ...errors].join('\n'),
  );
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

function cliPage(): string {
  return [
    '# Command line',
    '',
    '<!-- Generated from src/cli by `npm run docs`. -->',
    '',
    '```text',
    overview(commands, []).trimEnd(),
    '```',
    '',
    '## Shared options',
    '',
    'Commands for data use the node at `http://localhost:8082`, unless you set `--node` or `BITACORA_URL`. `--table` names the table, and `BITACORA_TOKEN` logs in.',
    '',
    '```console',
    ...dataExamples,
    '```',
    '',
    'Tools for Kafka connect to `localhost:9092`, and take [a node’s options for Kafka](CONFIGURATION.md#connection-to-kafka), `--broker-list` and `--config-file`.',
    'As in Kafka’s own tools, `--bootstrap-server` and `--command-config` work too. `search`, `query --broker-list`, `sql` and `load --topic` also take the options for a schema registry.',
    '`topics create`, `alter` and `delete` wait up to 15 seconds until all reachable brokers show the change. If some do not, the command says so, and still succeeds.',
    '',
    '## bitacora doctor',
    '',
    'This command checks the login, the rights and the topics in [your Kafka](YOUR-KAFKA.md), and whether the nodes’ settings agree. It changes nothing.',
    '',
    '## Output and exit codes',
    '',
    'Add `--json` to get output for programs. The exit code is 0 for success, 1 for a failure, 2 for wrong arguments, and 3 if a node could not serve a request for data.',
    '',
    'Control characters appear as JSON’s escapes, such as `\\n`, and a terminal shows other bytes that are no text as `\\xff`. A backslash stays as it is.',
    'Commands take escapes in a key as text. For a key with `\\u0000` or `\\xff` that is not JSON, `set`, `delete` and a failed `get` also say how to name its bytes with `--key-encoding base64`. To get the exact bytes, send `get` or `consume` to a pipe or a file,',
    'or add `--raw` to `scan` or `watch`. `set` stores standard input byte for byte; `produce` and `import` read UTF-8 and UTF-16.',
    'For the first key that reads as text but does not fit the table’s key format, `scan`, `watch` and the table of `query` say how to name it.',
    '',
  ].join('\n');
}

export function pageUrl(path: string): URL {
  return new URL(`../${path}`, import.meta.url);
}

if (import.meta.filename === process.argv[1]) {
  for (const [path, text] of Object.entries(pages)) writeFileSync(pageUrl(path), await text());
}
