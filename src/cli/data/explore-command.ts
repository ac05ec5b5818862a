import { existsSync, statSync } from 'node:fs';
import { kafkaOptions } from '../../kafka/settings/kafka-options.ts';
import { withRenewal } from '../../kafka/settings/renewal.ts';
import { systemClock } from '../../runtime/clock.ts';
import { createLogger, jsonLogger, type Logger } from '../../runtime/logger.ts';
import { integer, type OptionType } from '../../runtime/options/option-types.ts';
import { type Options, readOptions, UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { counted } from '../../runtime/with-commas.ts';
import { nodeConfig } from '../../server/config/config.ts';
import { schemaPathOption } from '../../server/config/format-options.ts';
import { options } from '../../server/config/options.ts';
import { registryOptions } from '../../server/config/registry-options.ts';
import { renewedRegistry } from '../../server/config/registry-renewal.ts';
import { type CliContext, command } from '../command.ts';
import { loginFault } from '../kafka/login-fault.ts';
import { zoneFlag } from '../moments.ts';
import { percentEncoded } from '../node-request.ts';
import { noBrowserFlag, openBrowser } from '../open-browser.ts';
import { cacheOptions, cachingOf } from './cache-flags.ts';
import { checkNamedTopics, wishesFor, wishFlags, withFixedWishes } from './wish-flags.ts';

/**
 * The read timeout is long because the first query on a field of a large topic takes seconds, and a user would rather
 * wait than retry.
 */
const readTimeoutMs = 30_000;
/** The console's default port differs from a node's, so that `bitacora start` can run beside `bitacora explore`. */
const defaultPort = 8092;

const viewAddress: OptionType<string> = {
  label: 'the address of a view, such as #/keys/orders',
  placeholder: 'ADDRESS',
  // Percent-encode all but printable ASCII, because the address goes into a link and into the `Location` header of a
  // redirect.
  parse: (text) =>
    /^#?(\/(?:keys|changes|sql)\/.+)$/s.exec(text)?.[1]?.replace(/[^!-~]+/g, (other) => percentEncoded(other)),
};

/** The options of the commands that read topics without a node: `explore`, `mcp`, `search` and `sql`. */
export const readerOptions = {
  defaults: options.defaults,
  ...kafkaOptions,
  kafkaClientId: { ...kafkaOptions.kafkaClientId, defaultNote: 'bitacora-explore' },
  ...schemaPathOption,
  ...registryOptions,
  memoryMax: {
    ...options.memoryMax,
    defaultNote: 'a quarter of what the container or machine allows',
    help: 'Memory for all open tables. When it is short, the least used table is closed. A table of records takes at most half.',
  },
  ...cacheOptions,
  logBytesMax: options.logBytesMax,
  logBytesPerSecond: options.logBytesPerSecond,
  logThreads: options.logThreads,
  sqlRecords: {
    ...options.sqlRecords,
    help: 'What SQL does if memory lacks older records of a topic. complete: read the log, and fail beyond its limits. log: answer from memory beyond them, with a warning. memory: never read the log.',
  },
  sqlTimeoutMs: options.sqlTimeoutMs,
  sqlMemoryMax: { ...options.sqlMemoryMax, defaultNote: 'a quarter of the machine or container' },
  logLevel: { ...options.logLevel, default: 'error' },
} as const;

/** The options of `explore` and `mcp`, which answer the questions of others. */
export const servingOptions = { ...readerOptions, auditLog: options.auditLog } as const;

const nodeOptions = {
  ...servingOptions,
  sqlPort: {
    ...options.sqlPort,
    help: 'Port for clients of PostgreSQL, on 127.0.0.1. Their password is the token of the link. See docs/SQL.md.',
  },
} as const;

export const exploreCommand = command({
  path: ['explore'],
  summary: 'browse and search the topics of any Kafka in the console, without writing to it',
  takes: '[KAFKA]',
  flags: {
    port: {
      type: integer(0, 65535),
      defaultNote: `${defaultPort}, or a free one if that is taken`,
      help: 'Port of the console, on 127.0.0.1. 0: any free one.',
    },
    open: {
      type: viewAddress,
      help: 'The view to open in place of the list of topics. "Share" in the console gives it.',
    },
    ...noBrowserFlag,
    ...wishFlags,
    zone: {
      ...zoneFlag,
      help: 'The time zone of --since and --until, and of the console, such as Europe/Madrid. Default: UTC.',
    },
    ...nodeOptions,
  },
  unlistedFlags: { ...kafkaOptions, ...registryOptions },
  notes: [
    'KAFKA is a broker (HOST:PORT) or a client.properties. Without it, the Kafka on localhost:9092 is used. The options of "bitacora start" for Kafka and for a schema registry work too, such as --schema-registry-url.',
    'It creates no topic or group, so the rights Read and Describe are enough. Without --cache, it keeps no records on disk. The link has a random token, which lets its holder read what the login may read. See docs/EXPLORE.md.',
  ],
  examples: [
    'bitacora explore kafka-1:9092',
    'bitacora explore client.properties --schema-registry-url http://registry:8081',
    'bitacora explore kafka-1:9092 --schema-path ./schemas',
  ],
  async run({ flags: given, positionals: [kafka], sources }, context) {
    const flags = withFixedWishes(given, context.note);
    const { values, variables: environment } = readWith(nodeOptions, kafka, sources, context);
    const { isTTY: terminal } = process.stdout;
    const setUp = readerSetUp(values, { ...context, environment }, createLogger(values.logLevel, { terminal }), flags);
    const { connection } = setUp;
    const { startExplorer } = await import('../../server/explore/explorer.ts');
    const explorer = await startExplorer({
      ...setUp,
      port: flags.port,
      view: flags.zone === undefined ? flags.open : inZone(flags.open ?? '/', flags.zone),
      defaultPort,
      wishesFor: (topic) => wishesFor(flags, topic),
    }).catch(setUp.explain);
    try {
      checkNamedTopics(flags, explorer.topicNames);
      const { length } = explorer.topicNames;
      const signal = context.interrupted();
      const topics = counted(length, 'topic');
      context.note(`Kafka at ${connection.brokers.join(',')} has ${topics}. Nothing is written to it. Ctrl-C stops.`);
      if (explorer.sqlUrl !== undefined) context.note(`Clients of PostgreSQL connect to ${explorer.sqlUrl}`);
      await context.output.line(explorer.link);
      await context.output.flush();
      if (terminal && !flags.noBrowser) openBrowser(explorer.linkForOnce, context.environment);
      if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
    } finally {
      await explorer.stop();
    }
  },
});

function inZone(view: string, zone: string): string {
  return `${view}${view.includes('?') ? '&' : '?'}zone=${encodeURIComponent(zone)}`;
}

/**
 * Returns a logger that passes its messages to `note`, which prints them on stderr. Standard output then has only the
 * command's results.
 */
export function noteLogger(level: Parameters<typeof jsonLogger>[0], note: CliContext['note']): Logger {
  return jsonLogger(level, (json) => note(`bitacora: ${JSON.parse(json).msg}`));
}

/**
 * Returns the settings and connections for reading topics. The returned function `explain` rethrows an error, and adds
 * advice if the login caused it. `complete` is the flag --complete.
 */
export function readerSetUp(
  values: Omit<ValuesOf<typeof readerOptions>, `sql${string}`>,
  { environment, note }: CliContext,
  logger: Logger,
  { asksOnce = false, complete = false } = {},
) {
  const caching = cachingOf(values, note, asksOnce);
  // These commands have a switch named `strictColumns`, so the variable of that name is checked here.
  const variables = { brokerPort: options.brokerPort, strictColumns: options.strictColumns };
  const { brokerPort } = readOptions(variables, [], environment).values;
  const kafkaClientId = values.kafkaClientId ?? 'bitacora-explore';
  const all = { ...readOptions(options, [], {}).values, ...values, brokerPort, kafkaClientId, readTimeoutMs };
  if (complete) all.sqlRecords = 'complete';
  // Restore the user's own client id, so that a suggested configuration file does not get the default id of `explore`.
  const config = { ...nodeConfig(all), kafkaClientId: values.kafkaClientId };
  for (const problem of config.schemaFiles?.check() ?? []) note(`bitacora: warning: ${problem}`);
  const connection = withRenewal(config.kafka, environment, logger, systemClock);
  const registry = config.schemaRegistry && renewedRegistry(environment, logger);
  const explain = async (error: Error): Promise<never> => {
    throw (await loginFault(error.cause, 'list the topics', connection)) ?? error;
  };
  return { config, connection, registry, logger, caching, explain };
}

/**
 * Returns the values of the `known` options, with the positional argument `kafka` applied. That argument counts as
 * --kafka-config-file if it names a file, and as --broker-list otherwise. The command's flags are not parsed again:
 * `dispatch` has already copied them into `context.environment`. `sources` says where each option was set, so that a
 * flag that conflicts with `kafka` can be refused.
 */
export function readWith<O extends Options>(
  known: O,
  kafka: string | undefined,
  sources: ReadonlyMap<string, string> | undefined,
  context: CliContext,
) {
  if (kafka === undefined) return readOptions(known, [], context.environment);
  // `existsSync` comes first, because `statSync` throws for a list of brokers that is too long to be a file name.
  const isFile = /\.(properties|conf|config)$/.test(kafka) || (existsSync(kafka) && statSync(kafka).isFile());
  const [name, flag] = isFile ? ['kafkaConfigFile', '--kafka-config-file'] : ['brokerList', '--broker-list'];
  if (sources?.get(name)?.startsWith('--')) throw new UsageError(`"${kafka}" and ${flag} say the same: remove one`);
  const read = readOptions(known, [`${flag}=${kafka}`], context.environment);
  if (isFile) for (const warning of read.warnings) context.note(`bitacora: warning: ${warning}`);
  return read;
}
