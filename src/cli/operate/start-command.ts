import { prepareBroker } from '../../broker/local-broker.ts';
import { withRenewal } from '../../kafka/settings/renewal.ts';
import { type Clock, systemClock } from '../../runtime/clock.ts';
import { createLogger, type Logger } from '../../runtime/logger.ts';
import type { Troubled } from '../../runtime/troubles.ts';
import { type Config, nodeConfig } from '../../server/config/config.ts';
import { options } from '../../server/config/options.ts';
import { renewedRegistry } from '../../server/config/registry-renewal.ts';
import { command } from '../command.ts';

export const startCommand = command({
  path: ['start'],
  summary: 'start a node of the database (the default command)',
  flags: options,
  isServer: true,
  notes: ['Without any options, the node uses the Kafka on localhost:9092, or starts its own broker there.'],
  async run({ flags, file }, { environment }) {
    const config = nodeConfig(flags, file);
    const logger = createLogger(config.logLevel, { terminal: process.stdout.isTTY });
    const renewing = withCredentials(config, environment, logger, systemClock);
    if (config.mayHostBroker) await prepareBroker(config.brokerPort, systemClock);
    // The node's code is imported only here, so that the other commands start faster.
    const { runNode } = await import('../../server/node.ts');
    await runNode(renewing);
  },
});

/**
 * Returns the configuration with credentials that follow their files. Throws a `FatalError` if the files cannot be used
 * now.
 */
export function withCredentials(config: Config, environment: NodeJS.ProcessEnv, logger: Logger, clock?: Clock): Config {
  const renewed: Troubled[] = [];
  const log = {
    error: (line: string) => logger.error(line),
    info: (line: string) => logger.info(line),
    register: (part: Troubled) => void renewed.push(part),
  };
  const kafka = withRenewal(config.kafka, environment, log, clock);
  return { ...config, kafka, schemaRegistry: config.schemaRegistry && renewedRegistry(environment, log), renewed };
}
