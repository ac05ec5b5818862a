import { prepareBroker } from '../broker/local-broker.ts';
import { withRenewal } from '../kafka/settings/renewal.ts';
import { systemClock } from '../runtime/clock.ts';
import { createLogger } from '../runtime/logger.ts';
import { nodeConfig } from '../server/config.ts';
import { options } from '../server/options.ts';
import { renewedRegistry } from '../server/registry-renewal.ts';
import { command } from './command.ts';

export const startCommand = command({
  path: ['start'],
  summary: 'start a node of the database (the default command)',
  flags: options,
  isServer: true,
  notes: ['Without any options, the node uses the Kafka on localhost:9092, or starts its own broker there.'],
  async run({ flags, file }, { environment }) {
    const config = nodeConfig(flags, file);
    const logger = createLogger(config.logLevel, { terminal: process.stdout.isTTY });
    const kafka = withRenewal(config.kafka, environment, logger, systemClock);
    const schemaRegistry = config.schemaRegistry && renewedRegistry(environment, logger);
    if (config.mayHostBroker) await prepareBroker(config.brokerPort, systemClock);
    // The node's code is imported only here, so that the other commands start faster.
    const { runNode } = await import('../server/node.ts');
    await runNode({ ...config, kafka, schemaRegistry });
  },
});
