import { kafkaOptions } from '../../kafka/settings/kafka-options.ts';
import { registryOptions } from '../../server/config/registry-options.ts';
import { command } from '../command.ts';
import { zoneFlag } from '../moments.ts';
import { noteLogger, readerSetUp, readWith, servingOptions } from './explore-command.ts';
import { checkNamedTopics, wishesFor, wishFlags, withFixedWishes } from './wish-flags.ts';

export const mcpCommand = command({
  path: ['mcp'],
  summary: 'let an agent read the topics of any Kafka, by MCP over standard input and output',
  takes: '[KAFKA]',
  flags: {
    ...wishFlags,
    zone: { ...zoneFlag, help: 'The time zone of --since and --until, such as Europe/Madrid. Default: UTC.' },
    ...servingOptions,
    oneBlock: { help: 'Return each result as one block of text, for hosts that read only the first.' },
  },
  unlistedFlags: { ...kafkaOptions, ...registryOptions },
  notes: [
    'The host of the agent starts this command. KAFKA is a broker (HOST:PORT) or a client.properties, as for "bitacora explore". The options of "bitacora start" for Kafka and for a schema registry work too, such as --schema-registry-url.',
    'It reads a topic when a tool first names it, writes nothing to Kafka, and opens no port. The agent can read all that the login may read. See docs/AGENTS.md.',
  ],
  examples: ['bitacora mcp kafka-1:9092', 'bitacora mcp client.properties --schema-registry-url http://registry:8081'],
  async run({ flags: given, positionals: [kafka], sources }, context) {
    const flags = withFixedWishes(given, context.note);
    const { stdin: input, output, note } = context;
    const { values, variables: environment } = readWith(servingOptions, kafka, sources, context);
    const setUp = readerSetUp(values, { ...context, environment }, noteLogger(values.logLevel, note), flags);
    const { serveTopics } = await import('../../server/explore/mcp-stdio.ts');
    await serveTopics({
      ...setUp,
      wishesFor: (topic) => wishesFor(flags, topic),
      onTopics: (names) => checkNamedTopics(flags, names),
      oneBlock: flags.oneBlock,
      input,
      write: (text) => output.write(text),
      signal: AbortSignal.any([context.interrupted(), output.closed]),
    }).catch(setUp.explain);
  },
});
