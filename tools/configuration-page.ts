import { readFileSync } from 'node:fs';
import { brokerOptions } from '../src/broker/options.ts';
import type { Option } from '../src/runtime/options/option-types.ts';
import { flagOf } from '../src/runtime/options/read-options.ts';
import { options } from '../src/server/config/options.ts';
import { type TableOption, tableOptions } from '../src/server/config/table-options.ts';

type NamedOption = readonly [name: string, option: Option];

/** An option belongs to the first group that matches its variable, without the prefix. */
const groups: readonly { title: string; variables: RegExp; page?: string }[] = [
  {
    title: 'The first options',
    variables: /^(BROKER_LIST|KAFKA_TOPIC|VALUE_FORMAT|SCHEMA_REGISTRY_URL|API_PORT|CONFIG_FILE)$/,
  },
  {
    title: 'Topics and rows',
    variables: /^(DEFAULT_TABLE|CREATE_TOPIC|ALLOW_RETENTION|ROWS|SINCE|KEEP|READ_ONLY|(KAFKA_)?PARTITION)/,
    page: 'TABLES.md',
  },
  { title: 'Connection to Kafka', variables: /^KAFKA_/, page: 'YOUR-KAFKA.md' },
  { title: 'Formats and schemas', variables: /^(KEY_FORMAT|SCHEMA_|NEWEST_SCHEMA)/, page: 'FORMATS.md' },
  { title: 'Queries', variables: /^(ORDERED_INDEX|INDEXES|TYPES)$/, page: 'QUERIES.md' },
  { title: 'The log', variables: /^LOG_BYTES_/, page: 'LOG.md' },
  { title: 'SQL', variables: /^SQL_/, page: 'SQL.md' },
  { title: 'Redis', variables: /^REDIS_/, page: 'REDIS.md' },
  {
    title: 'Network and access',
    variables: /^(API_|AVRO_PORT|ACCESS_FILE|ALLOW|RECORD_AUTHOR|CLUSTER_SECRET)/,
    page: 'ACCESS.md',
  },
  {
    title: 'Cluster',
    variables: /^(CLUSTER_NAME|NODENAME|ZOOKEEPER_HOST|PEER|SHARD|REPLICAS|MISS_LOOKUP)/,
    page: 'CLUSTER.md',
  },
  { title: 'Embedded broker', variables: /^(BROKER_|ACCEPT_DATA_LOSS)/, page: 'BROKER.md' },
  { title: 'Resources, timeouts and monitoring', variables: /./, page: 'PRODUCTION.md' },
];

/** Table settings that need a row of their own, although a node may have an option of the same name. */
const describedSettings: ReadonlySet<string> = new Set(['memoryMax', 'types', 'indexes']);

/** Returns the label of an option's type without the parts that "How to write values" explains once. */
export function shortLabel(label: string): string {
  return label
    .replace(/, or a (time|size) such as .*/, '')
    .replace(/^name of a Kafka topic \(.*?\)/, 'name')
    .replace(/^auto, bytes, .* or protobuf\/NAME/, 'format')
    .replace(/^path of a (readable )?/, '')
    .replace(/^non-empty text/, 'text')
    .replace(/[,;] several separated by commas/, ' (list)');
}

/** Returns a help text without its last sentence if that names a page, because the option's group links to the page. */
export function withoutPointer(help: string): string {
  return help.replace(/ See docs\/\S+\.$/, '');
}

export function configurationPage(): string {
  const ofNode = Object.entries<Option>(options).filter(([, option]) => !option.isUnlisted);
  const ofBroker = Object.entries<Option>(brokerOptions);
  const nodeRows = new Set(ofNode.map(rowOf));
  const isNodeOption = (option: NamedOption) => nodeRows.has(rowOf(option));
  const settings = Object.entries<TableOption>(tableOptions);
  const isShared = (name: string) => name in options && !describedSettings.has(name);
  const parts: Readonly<Record<string, string>> = {
    KEY_FORMATS: tableOptions.keyFormat.type.label,
    SHARED_SETTINGS: codeList(settings.map(([name]) => name).filter(isShared)),
    TABLE_SETTINGS: settings
      .filter(([name]) => !isShared(name))
      .map(([name, { help }]) => `| \`${name}\` | ${withoutPointer(help)} |`)
      .join('\n'),
    NODE_OPTIONS: groupedTables(ofNode),
    SHARED_OPTIONS: codeList(ofBroker.filter(isNodeOption).map(([, { env }]) => env!)),
    BROKER_OPTIONS: tableOf(ofBroker.filter((option) => !isNodeOption(option))),
  };
  const template = readFileSync(new URL('configuration-page.txt', import.meta.url), 'utf8');
  return template.replace(new RegExp(Object.keys(parts).join('|'), 'g'), (name) => parts[name]!);
}

function groupedTables(all: readonly NamedOption[]): string {
  const groupOf = ({ env }: Option) => groups.find(({ variables }) => variables.test(env!.replace(/^BITACORA_/, '')));
  return groups
    .flatMap((group) => [
      `### ${group.title}`,
      ...(group.page === undefined ? [] : [`See [${group.page}](${group.page}).`]),
      tableOf(all.filter(([, option]) => groupOf(option) === group)),
    ])
    .join('\n\n');
}

function tableOf(listed: readonly NamedOption[]): string {
  return ['| option | value | meaning |', '|---|---|---|', ...listed.map(rowOf)].join('\n');
}

function rowOf([name, option]: NamedOption): string {
  const fallback = option.defaultNote ?? (option.default === undefined ? undefined : `\`${option.default}\``);
  const flag = option.secret ? '' : `<br>\`${flagOf(name, option)}\``;
  const meaning = withoutPointer(option.help) + (fallback === undefined ? '' : ` Default: ${fallback}.`);
  return `| \`${option.env}\`${flag} | ${shortLabel(option.type.label)} | ${meaning} |`;
}

function codeList(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(', ');
}
