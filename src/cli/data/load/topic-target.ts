import { fileTypeOf, isFileFormatName } from '../../../formats/formats.ts';
import { kafkaConnection } from '../../../kafka/settings/kafka-connection.ts';
import { kafkaOptions } from '../../../kafka/settings/kafka-options.ts';
import { withRenewal } from '../../../kafka/settings/renewal.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { readOptions, suggestion, UsageError, type ValuesOf } from '../../../runtime/options/read-options.ts';
import type { ConfigFile, FileTable } from '../../../server/config/config-file.ts';
import { schemaFilesOf, schemaPathOption } from '../../../server/config/format-options.ts';
import { options } from '../../../server/config/options.ts';
import { registryConnection, registryOptions } from '../../../server/config/registry-options.ts';
import { ownSettings } from '../../../server/config/table-list.ts';
import { formatOf } from '../../../server/config/table-options.ts';
import type { CliContext, CommandInput } from '../../command.ts';
import type { LoadTarget } from './target.ts';

/** The options of a node that also apply to `load --topic`. */
export const topicFlags = {
  defaults: options.defaults,
  keyFormat: options.keyFormat,
  valueFormat: options.valueFormat,
  kafkaPartitions: { ...options.kafkaPartitions, help: 'Number of partitions if --topic has to be created.' },
  keepPast: { ...options.keepPast, help: 'How long Kafka keeps old values for an undo, if --topic has to be created.' },
  partitioner: { ...options.partitioner, help: 'How the partition of a key is chosen. Set it as for the nodes.' },
  valueBytesMax: { ...options.valueBytesMax, help: 'Largest value. Set it as for the nodes.' },
  allowRetention: { ...options.allowRetention, help: 'Write to a topic from which Kafka deletes old records.' },
  ...kafkaOptions,
  ...schemaPathOption,
  ...registryOptions,
} as const;

type Flags = ValuesOf<typeof topicFlags> & {
  readonly table: string | undefined;
  readonly sync: boolean;
  readonly ttl: number | undefined;
};

export async function openTopic(
  topic: string,
  { flags, file, sources }: Omit<CommandInput<never>, 'flags'> & { readonly flags: Flags },
  { environment, note }: CliContext,
): Promise<LoadTarget> {
  const { brokerPort } = readOptions({ brokerPort: options.brokerPort }, [], environment, file?.variables).values;
  const say = (line: string): void => note(`bitacora: ${line}`);
  const kafka = withRenewal(kafkaConnection(flags, brokerPort, 'bitacora-cli'), environment, { error: say, info: say });
  const entry = file && entryOf(file, topic, flags.table);
  const name = entry?.name ?? flags.table ?? topic;
  const own =
    entry === undefined
      ? {}
      : ownSettings({ ...flags, readOnly: false } as unknown as ValuesOf<typeof options>, file!, entry);
  const settings = {
    ...flags,
    keyFormat: formatOf(flags.keyFormat, name),
    valueFormat: formatOf(flags.valueFormat, name),
    // A flag on the command line wins over the table's setting in the file, because the flag is meant for this very
    // table.
    ...Object.fromEntries(Object.entries(own).filter(([setting]) => !sources?.get(setting)?.startsWith('--'))),
  };
  const { keyFormat, valueFormat } = settings;
  if (entry === undefined && flags.table !== undefined) {
    note(`No CONFIG_FILE has table "${name}", so keys get the format ${keyFormat}, and values ${valueFormat}.`);
  }
  const schemaRegistry = registryConnection(flags);
  if ([keyFormat, valueFormat].includes('registry') && schemaRegistry === undefined) {
    throw new FatalError('the format "registry" needs a schema registry: set SCHEMA_REGISTRY_URL');
  }
  const schemaFiles = schemaFilesOf(flags);
  for (const format of [keyFormat, valueFormat].filter(isFileFormatName)) fileTypeOf(format, schemaFiles);
  // These modules are imported only here, because a load through a node needs no Kafka client.
  const { checkLogin } = await import('../../kafka/with-brokers.ts');
  const { TopicLoad } = await import('../../../server/topic-load.ts');
  await checkLogin(kafka, `write to topic "${topic}"`);
  const load = await TopicLoad.open({
    ...settings,
    topic,
    kafka,
    schemaRegistry,
    schemaFiles,
    listsKeys: flags.sync,
    ttlMs: flags.ttl,
  });
  if (load.warning !== undefined) note(load.warning);
  return load;
}

/**
 * Returns the table in the configuration file whose settings apply to the topic, or undefined if the file defines no
 * tables.
 */
function entryOf({ path, tables }: ConfigFile, topic: string, table: string | undefined): FileTable | undefined {
  if (tables === undefined) return undefined;
  const names = tables.map(({ name }) => name);
  const user = tables.find((each) => each.topic === topic);
  const name = table ?? user?.name ?? (names.length === 1 ? names[0] : undefined);
  if (name === undefined) {
    throw new UsageError(`${path} has several tables: say with --table which one the topic is for`);
  }
  const entry = tables.find((each) => each.name === name);
  if (entry === undefined) throw new UsageError(`${path} has no table "${name}"${suggestion(name, names)}`);
  if (user === undefined || user === entry) return entry;
  throw new UsageError(`in ${path}, topic "${topic}" belongs to table "${user.name}": choose another --topic`);
}
