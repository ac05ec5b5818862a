import { SchemaRegistry } from '../../formats/registry.ts';
import { KafkaClient } from '../../kafka/client.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import { systemClock } from '../../runtime/clock.ts';
import { BitacoraError, FatalError } from '../../runtime/errors.ts';
import { createLogger } from '../../runtime/logger.ts';
import { topicName } from '../../runtime/options/option-types.ts';
import { suggestion, UsageError } from '../../runtime/options/read-options.ts';
import { schemaFilesOf, schemaPathOption } from '../../server/config/format-options.ts';
import { registryConnection, registryOptions } from '../../server/config/registry-options.ts';
import { isInternal } from '../../server/explore/hint.ts';
import { type GuessOptions, guessTopic } from '../../server/guess/guess-topic.ts';
import { type SuggestedTable, suggestedYaml } from '../../server/guess/suggest.ts';
import { kafkaCommand } from '../command.ts';
import { loginFault } from '../kafka/login-fault.ts';
import { keepingAlive } from '../keep-alive.ts';

/**
 * The most topics that the command suggests if the user names none. The limit exists because a node keeps all its
 * tables in memory.
 */
const unnamedMax = 100;
const guessedAtOnce = unnamedMax;

export const suggestCommand = kafkaCommand({
  path: ['config', 'suggest'],
  summary: 'guess the formats of topics, and print a configuration file that serves them',
  takes: '[TOPIC]...',
  flags: { ...schemaPathOption, ...registryOptions },
  notes: [
    `Reads a few of the newest records of each topic, and writes nothing to Kafka. Without TOPIC, it takes all topics but the internal ones, if there are at most ${unnamedMax}. The file has no secret: comments name the variables to set.`,
    'A topic that cannot be read is left out, with the reason. Exit code 1 means that a named topic was left out, or that none is left.',
  ],
  examples: ['bitacora config suggest orders profiles > bitacora.yaml'],
  async run({ flags, positionals, connection }, { output, note }) {
    const invalid = positionals.find((topic) => topicName.parse(topic) === undefined);
    if (invalid !== undefined) throw new UsageError(`expected the ${topicName.label}, not ${JSON.stringify(invalid)}`);
    const parts = { clock: systemClock, logger: createLogger('silent', { terminal: false }) };
    const schemaFiles = schemaFilesOf(flags);
    for (const problem of schemaFiles?.check() ?? []) note(`bitacora: warning: ${problem}`);
    const registrySettings = registryConnection(flags);
    const registry = registrySettings && new SchemaRegistry(registrySettings, parts);
    const kafka = new KafkaClient({ connection, isReadOnly: true, writeTimeoutMs: 0, ...parts });
    try {
      const known = await kafka.topicNames().catch(async (error: unknown) => {
        const fault = await loginFault(error, 'list the topics', connection);
        throw fault ?? new FatalError(asLogError(error, 'list the topics').detail, { cause: error });
      });
      const topics = positionals.length > 0 ? [...new Set(positionals)] : allOf(known);
      const tables: SuggestedTable[] = [];
      for (let at = 0; at < topics.length; at += guessedAtOnce) {
        const some = topics.slice(at, at + guessedAtOnce);
        const guesses = some.map((topic) => tableOf({ kafka, topic, registry, schemaFiles }, known));
        tables.push(...(await keepingAlive(Promise.all(guesses))));
      }
      const leftOut = tables.filter(({ problem }) => problem !== undefined);
      for (const { topic, problem, notes = [] } of tables) {
        for (const line of problem === undefined ? notes : [problem]) note(`bitacora: ${topic}: ${line}`);
      }
      if (leftOut.length === tables.length) {
        throw new FatalError('no topic could be read, so there is nothing to serve');
      }
      await output.write(suggestedYaml({ ...flags, kafka: connection }, tables));
      if (positionals.length > 0 && leftOut.length > 0) {
        throw new FatalError(`the file lacks ${leftOut.length} of the ${tables.length} topics`);
      }
    } finally {
      registry?.stop();
      await kafka.stop();
    }
  },
});

function allOf(known: readonly string[]): string[] {
  const names = new Set(known);
  const topics = known.filter((topic) => !isInternal(topic, names)).sort();
  if (topics.length === 0) throw new FatalError('Kafka shows this login no topics, except for internal ones');
  if (topics.length <= unnamedMax) return topics;
  throw new FatalError(
    `Kafka has ${topics.length} topics, which is more than ${unnamedMax}: name those to serve ("bitacora topics list" shows all)`,
  );
}

async function tableOf(options: GuessOptions, known: readonly string[]): Promise<SuggestedTable> {
  const { topic } = options;
  try {
    const { settings, ...guess } = await guessTopic(options);
    return { name: topic, topic, ...settings, ...guess };
  } catch (error) {
    if (!(error instanceof BitacoraError)) throw error;
    const hint = error.code === 'table_unknown' ? suggestion(topic, known) : '';
    return { name: topic, topic, problem: hint === '' ? error.detail : error.detail.replace(/\.$/, hint) };
  }
}
