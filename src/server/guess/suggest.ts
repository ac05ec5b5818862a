import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../../formats/codec.ts';
import { hasVersions } from '../../formats/formats.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { kafkaOptions } from '../../kafka/settings/kafka-options.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { mayHaveSecret } from '../../runtime/options/as-typed.ts';
import { fileNameOf } from '../../runtime/options/file-options.ts';
import { type Option, topicName } from '../../runtime/options/option-types.ts';
import type { ValuesOf } from '../../runtime/options/read-options.ts';
import { schemaPathOption } from '../config/format-options.ts';
import { options } from '../config/options.ts';
import { registryOptions } from '../config/registry-options.ts';
import type { Guess, GuessedSettings } from './guess-topic.ts';

/** The options for connecting to Kafka and for finding schemas. */
const connectionOptions = { ...kafkaOptions, ...schemaPathOption, ...registryOptions };

/** The options that `suggestedYaml` needs. A node's `Config` satisfies this type. */
export type SuggestConfig = Partial<ValuesOf<typeof connectionOptions>> & { readonly kafka: KafkaConnection };

export interface SuggestedTable
  extends Partial<Omit<GuessedSettings, 'allowRetention'>>,
    Partial<Pick<Guess, 'keyKind' | 'valueKind' | 'notes' | 'envelopeRatio'>> {
  readonly name: string;
  readonly topic: string;
  readonly allowRetention?: boolean | undefined;
  /** How far back a table of records reaches, in milliseconds. */
  readonly since?: number | undefined;
  /**
   * Set if this table cannot be served. The suggested configuration file then has a comment with this reason in place
   * of the table's settings.
   */
  readonly problem?: string | undefined;
}

const timeUnits = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
  ['ms', 1],
] as const;

/**
 * Returns the text of a CONFIG_FILE that serves these tables. It omits secrets, and names their variables in comments.
 */
export function suggestedYaml(config: SuggestConfig, tables: readonly SuggestedTable[]): string {
  const topics = new Set(tables.flatMap(({ topic, problem }) => (problem === undefined ? topic : [])));
  const judged = tables.map((table) => ({ ...table, problem: table.problem ?? whyNotServed(table, topics) }));
  // Topic names that end in `-members` are reserved, because nodes use such topics to find each other. Listing the
  // nodes in `peers` turns that off and frees the names. So the suggested file must set `peers` if one of its tables
  // has such a topic.
  const needsPeers = judged.some(({ topic, problem }) => problem === undefined && topic.endsWith(membersSuffix));
  const peers = `peers: ${options.apiHost.default}:${options.apiPort.default}`;
  const lines = [
    '# Save this as bitacora.yaml, and run: bitacora start --config-file bitacora.yaml',
    ...connectionLines(config),
    'readOnly: true # Remove this line to allow writes.',
    '# To join nodes that already serve these topics, set "clusterName" to the name of their cluster.',
    `# Nodes find each other in a topic NAME${membersSuffix}, which they create. With their addresses in "peers", they need none.`,
    needsPeers ? peers : `# ${peers}`,
    'tables:',
    ...judged.flatMap((table) => tableLines(table, config.schemaRegistryUrl !== undefined)),
  ];
  return `${lines.join('\n')}\n`;
}

function whyNotServed({ topic }: SuggestedTable, topics: ReadonlySet<string>): string | undefined {
  if (topicName.parse(topic) === undefined) return `A node needs the ${topicName.label}.`;
  const other = topic.slice(0, -membersSuffix.length);
  if (!topic.endsWith(membersSuffix) || !topics.has(other)) return undefined;
  return `Nodes that serve topic "${other}" keep that name for themselves. Serve it on another node.`;
}

function connectionLines(config: SuggestConfig): string[] {
  const values: Readonly<Record<string, unknown>> = {
    ...config,
    brokerList: config.brokerList ?? config.kafka.brokers,
  };
  const { kafkaConfigFile: path } = config;
  const properties = path && attempt(() => kafkaOptions.kafkaConfigFile.readSettings(path).settings);
  return Object.entries<Option>(connectionOptions).flatMap(([name, { env, type, secret }]) => {
    const value = values[name];
    const property = properties ? properties.get(env!) : undefined;
    if (value === undefined || (property && isDeepStrictEqual(type.parse(property.text), value))) return [];
    if (secret) return `# Set the variable ${env}, or name a file with it in ${fileNameOf(env!)}File.`;
    const text = textOf(value);
    if (mayHaveSecret(text)) return `# Set the variable ${env}. Its value is left out, because it may have a secret.`;
    return `${fileNameOf(env!)}: ${scalar(type.isPath ? resolve(text) : text)}`;
  });
}

/** Formats an option's value as it would be written in an environment variable. */
function textOf(value: unknown): string {
  if (typeof value !== 'object' || Array.isArray(value)) return String(value);
  return Object.entries(value!)
    .map((pair) => pair.join('='))
    .join();
}

function tableLines(table: SuggestedTable, hasRegistry: boolean): string[] {
  const {
    name,
    topic,
    keyFormat,
    valueFormat,
    rows,
    since,
    allowRetention,
    keyKind,
    valueKind,
    notes = [],
    envelopeRatio,
    problem,
  } = table;
  if (problem !== undefined) return [comment(`${topic} is left out. ${problem}`)];
  const types = Object.entries(table.types ?? {});
  const settings = {
    topic: topic === name ? undefined : topic,
    keyFormat,
    valueFormat,
    rows: rows === 'records' ? rows : undefined,
    since: since === undefined ? undefined : duration(since),
    allowRetention: allowRetention && rows !== 'records' ? 'true' : undefined,
    // This is on by default, so the file must say if the guess or the user has decided against it.
    newestSchema: hasVersions(valueFormat ?? 'auto', hasRegistry) ? String(table.newestSchema ?? false) : undefined,
  };
  return [
    ...(valueKind === undefined ? [] : [comment(`Keys: ${keyKind}. Values: ${valueKind}.`)]),
    ...notes.map(comment),
    `  ${nameScalar(name)}:`,
    ...Object.entries(settings).flatMap(([setting, text]) =>
      text === undefined ? [] : `    ${setting}: ${setting === 'topic' ? nameScalar(text) : scalar(text)}`,
    ),
    ...(types.length === 0
      ? []
      : ['    types:', ...types.map(([field, type]) => `      ${nameScalar(field)}: ${type}`)]),
    ...(envelopeRatio === undefined
      ? []
      : [
          `    # Values are about ${envelopeRatio} times as large as their rows. The next line saves that memory, and makes the table read-only.`,
          '    # keep: rows',
        ]),
  ];
}

/**
 * Returns a YAML comment of one line. It replaces control characters and line breaks, because the text may quote a
 * server.
 */
function comment(text: string): string {
  return `  # ${text.replace(/[\p{C}\p{Zl}\p{Zp}]+/gu, ' ')}`;
}

function duration(ms: number): string {
  const [unit, size] = timeUnits.find(([, each]) => ms % each === 0)!;
  return `${ms / size}${unit}`;
}

/**
 * Formats a name for YAML. It quotes names such as `007` and `on`, which other YAML readers, such as Helm, take for
 * numbers or booleans.
 */
function nameScalar(name: string): string {
  return /^(?![a-z])|^(y|n|yes|no|on|off|true|false)$/i.test(name) ? JSON.stringify(name) : scalar(name);
}

function scalar(text: string): string {
  return /^(?!null$)[\w/][\w./:,=-]*(?<!:)$/i.test(text) ? text : JSON.stringify(text);
}
