import { existsSync } from 'node:fs';
import { SchemaRegistry } from '../../formats/registry.ts';
import { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import { progressText } from '../../kafka/follow/catch-up.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { blindWriterOf, whyUnpacked } from '../../node/pack-guard.ts';
import type { TableSettings } from '../../node/table-settings.ts';
import { AccessList } from '../../runtime/access.ts';
import { systemClock } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import { createLogger } from '../../runtime/logger.ts';
import { readOptions, suggestion, UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { inMiB, sizeText } from '../../runtime/size-text.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import { schemaFilesOf } from '../../server/config/format-options.ts';
import { options } from '../../server/config/options.ts';
import { registryConnection } from '../../server/config/registry-options.ts';
import { ownSettings, tableList } from '../../server/config/table-list.ts';
import { guessTopic } from '../../server/guess/guess-topic.ts';
import { type Measured, measureTable } from '../../server/sizing/measure.ts';
import { checkMachine, fitsOneNode, type NodePlan, planNode, planNodes } from '../../server/sizing/plan.ts';
import type { CliContext, CommandInput } from '../command.ts';
import { loginFault } from '../kafka/login-fault.ts';
import { keepingAlive } from '../keep-alive.ts';
import { ProgressBar } from '../print/progress-bar.ts';
import type { SizeFlags } from './size-flags.ts';

type Input = Omit<CommandInput<unknown>, 'flags'> & { readonly flags: SizeFlags; readonly connection: KafkaConnection };
type Values = ValuesOf<typeof options>;

export async function size(input: Input, { environment, output, note, terminal }: CliContext): Promise<void> {
  const { flags, connection, file, sources } = input;
  const topic = input.positionals[0]!;
  let values: Values = readOptions(options, [], environment).values;
  const config = { ...values, mayHostBroker: values.brokerList === undefined && values.kafkaConfigFile === undefined };
  if (flags.memory !== undefined) checkMachine(config, flags.memory);
  else if (sources?.get('replicas')?.startsWith('--')) throw new UsageError('--replicas goes with --memory');
  const parts = { clock: systemClock, logger: createLogger('silent', { terminal: false }) };
  const schemaFiles = schemaFilesOf(flags);
  const registrySettings = registryConnection(flags);
  const registry = registrySettings && new SchemaRegistry(registrySettings, parts);
  const kafka = new KafkaClient({ connection, isReadOnly: true, writeTimeoutMs: 0, ...parts });
  const source = { kafka, registry, schemaFiles };
  const bar = new ProgressBar(terminal);
  try {
    const known = await keepingAlive(kafka.topicNames()).catch(async (error: unknown) => {
      const fault = await loginFault(error, 'list the topics', connection);
      throw fault ?? new FatalError(asLogError(error, 'list the topics').detail, { cause: error });
    });
    if (!known.includes(topic)) throw new FatalError(`Kafka lists no topic "${topic}"${suggestion(topic, known)}`);
    let settings = file?.tables && listedSettings(input, values, topic);
    if (settings === undefined) {
      const given = (name: 'keyFormat' | 'valueFormat'): TableSettings[typeof name] | undefined =>
        sources?.has(name) ? (values[name].get(topic) ?? values[name].get('')) : undefined;
      const wishes = { rows: 'keys', keyFormat: given('keyFormat'), valueFormat: given('valueFormat') } as const;
      const guess = await keepingAlive(guessTopic({ ...source, topic, settings: wishes }));
      for (const line of guess.doubts) note(`bitacora: ${line}`);
      values = {
        ...values,
        kafkaTopic: [topic, ...values.kafkaTopic.filter((other) => other !== topic)],
        defaultTable: undefined,
        keyFormat: new Map(values.keyFormat).set(topic, guess.settings.keyFormat),
        valueFormat: new Map(values.valueFormat).set(topic, guess.settings.valueFormat),
      };
      [settings] = tableList(values, undefined);
    }
    if (settings.rows === 'records') {
      throw new FatalError('a table of records needs no sizing, because it keeps what fits: set its memoryMax');
    }
    settings = { ...settings, pack: settings.pack ?? packsByRights(settings, values.accessFile, note) };
    const measure = (measured: TableSettings): Promise<Measured> =>
      keepingAlive(
        measureTable({
          ...source,
          settings: measured,
          sampleBytes: flags.sample,
          onProgress: (progress) => bar.show(progress.percent / 100, progressText(progress)),
        }),
      ).finally(() => bar.erase());
    const whole = await measure(settings);
    // A node with SHARD keeps a tombstone for each row that it leaves out, and so does a whole node that has several
    // partitions and no PARTITIONER. So a table that has to be divided is measured again without PARTITIONER.
    const isDivided = flags.memory !== undefined && !fitsOneNode(whole, config, flags.memory);
    const omitsRows = settings.partitioner !== 'auto' && leavesRowsOut(settings);
    const table = isDivided && omitsRows ? await measure({ ...settings, partitioner: 'auto' }) : whole;
    const plan =
      flags.memory === undefined
        ? planNode(whole, config)
        : planNodes({ whole, divided: table }, config, flags.memory, flags.replicas ?? 2);
    const { keyFormat, valueFormat, keep, pack } = settings;
    if (flags.json) await output.json({ topic, keyFormat, valueFormat, keep, pack, ...table, ...plan });
    else await output.write(reportOf(settings, table, plan));
  } finally {
    registry?.stop();
    await kafka.stop();
  }
}

const leavesRowsOut = ({ maxAge, keepWhere }: TableSettings): boolean => (maxAge ?? keepWhere) !== undefined;

/** Returns whether a node with this access file would pack the table's values. */
function packsByRights(table: TableSettings, path: string | undefined, note: CliContext['note']): boolean {
  if (path === undefined) return true;
  if (!existsSync(path)) {
    throw new FatalError(
      `ACCESS_FILE ${JSON.stringify(path)} decides whether the table is packed, but it is not there: set --pack true or --pack false`,
    );
  }
  const { entries } = new AccessList({ path, clock: systemClock, logger: createLogger('silent', { terminal: false }) });
  const writer = blindWriterOf(entries.values(), table);
  if (writer !== undefined) note(`bitacora: ${whyUnpacked(writer, table.name)}`);
  return writer === undefined;
}

/** Returns the settings of the topic's table in CONFIG_FILE. Throws if a flag would lose to one of them. */
function listedSettings({ file, sources }: Input, values: Values, topic: string): TableSettings | undefined {
  const entry = file!.tables!.find(({ name, own }) => (own.topic ?? name) === topic);
  if (entry === undefined) return undefined;
  const own = Object.keys(ownSettings(values, file!, entry));
  const flag = own.map((name) => sources?.get(name)).find((source) => source?.startsWith('--'));
  if (flag !== undefined) {
    throw new UsageError(`the table "${entry.name}" in ${file!.path} has its own value for ${flag}: remove one`);
  }
  return tableList(values, file).find(({ name }) => name === entry.name);
}

function reportOf(settings: TableSettings, table: Measured, plan: NodePlan): string {
  const { sampledShare } = table;
  const { nodes } = plan;
  const count = (figure: number): string =>
    sampledShare === 1 ? withCommas(figure) : `about ${withCommas(Number(figure.toPrecision(3)))}`;
  const measured = sampledShare === 1 ? 'all keys' : `${Number((100 * sampledShare).toPrecision(2))}% of the keys`;
  const formats = `KEY_FORMAT=${settings.keyFormat} VALUE_FORMAT=${settings.valueFormat}`;
  const indexes = table.indexes.length === 0 ? '' : ` INDEXES=${table.indexes.map(({ fields }) => fields.join('+'))}`;
  const shards = `${nodes}, with SHARD=0/${nodes} to ${nodes - 1}/${nodes} and REPLICAS=${plan.replicas}`;
  const absent = leavesRowsOut(settings) ? 'tombstones of deleted or left-out' : 'deleted';
  const lines: (readonly [string, string])[] = [
    ['read', `all ${withCommas(table.recordsRead)} records with keys, and measured ${measured}`],
    ['settings', `${formats} KEEP=${settings.keep}${indexes}, with ${settings.pack ? 'packed' : 'unpacked'} values`],
    ['rows', `${count(table.rows)}, and ${count(table.tombstones)} ${absent} keys`],
    ['table', `${sizeText(table.bytes)}, probably between ${sizeText(table.bytesMin)} and ${sizeText(table.bytesMax)}`],
    ...table.indexes.map(
      ({ fields, bytes }) => ['index', `${sizeText(bytes)} of that for ${fields.join('+')}`] as const,
    ),
    ['nodes', nodes === 1 ? '1 keeps the whole table' : shards],
    ['set', `MEMORY_MAX=${inMiB(plan.memoryMax)}MiB, which leaves the table room to grow by a fifth or more`],
    ['machine', `${withCommas(inMiB(plan.machineBytes))} MiB for each node's container or machine`],
  ];
  const sql =
    plan.sqlBytes === 0
      ? 'SQL needs memory on top of that.'
      : `A node that chooses its own MEMORY_MAX reserves ${sizeText(plan.sqlBytes)} of that for SQL. BITACORA_SQL_PROCESSES_MAX=0 frees it for tables.`;
  return `${lines.map(([name, text]) => `${name.padEnd(10)}${text}\n`).join('')}\n${sql}\n`;
}
