import { once } from 'node:events';
import { brokerOptionsOf } from '../../broker/config.ts';
import { brokerOptions } from '../../broker/options.ts';
import { systemClock } from '../../runtime/clock.ts';
import { standardOutput } from '../../runtime/log-output.ts';
import { createLogger } from '../../runtime/logger.ts';
import { listen } from '../../runtime/port.ts';
import { limitStopping } from '../../runtime/process-end.ts';
import { packageVersion } from '../../runtime/version.ts';
import { issuersOf } from '../../server/config/config-file.ts';
import { watchIssuers } from '../../server/config/config-watch.ts';
import { command } from '../command.ts';
import { metricsServer } from '../metrics-server.ts';

export const brokerCommand = command({
  path: ['broker'],
  summary: 'run the embedded broker alone, for any Kafka client',
  flags: brokerOptions,
  isServer: true,
  examples: ['bitacora broker --port 9092 --data-dir ./data'],
  async run({ flags, file }, { interrupted }) {
    const options = { ...brokerOptionsOf(flags), issuers: issuersOf(file, flags.accessFile) };
    const logger = createLogger(flags.logLevel, { terminal: process.stdout.isTTY });
    const [{ Broker }, { Metrics }] = await Promise.all([
      import('../../broker/broker.ts'),
      import('../../runtime/metrics.ts'),
    ]);
    const metrics = new Metrics();
    const broker = await Broker.start(options, { clock: systemClock, logger, metrics });
    const server = metricsServer(metrics);
    const { logins } = broker;
    if (file && logins) watchIssuers(file, systemClock, logger, (issuers) => logins.changeIssuers(issuers));
    try {
      const { metricsPort: port } = flags;
      if (port !== undefined) {
        const names = { name: 'metrics server', portOption: 'BROKER_METRICS_PORT' };
        await listen(server, { host: '127.0.0.1', port, logger, ...names });
      }
      const addresses = broker.listeners.map(({ advertisedHost: host, advertisedPort }) =>
        host.includes(':') ? `[${host}]:${advertisedPort}` : `${host}:${advertisedPort}`,
      );
      const { port: openPort } = (server.address() ?? {}) as { port?: number };
      const more = openPort === undefined ? '' : `, metrics at http://127.0.0.1:${openPort}/metrics`;
      const stopping = interrupted();
      // The addresses are printed and not logged, because programs that start the broker on any free port have to read
      // them.
      standardOutput().write(
        `bitacora broker ${packageVersion()} listens at ${addresses.join(', ')}, data in ${options.folder}${more}\n`,
      );
      if (!stopping.aborted) await once(stopping, 'abort');
      limitStopping();
      logger.info('stopping; a second signal ends the broker at once');
    } finally {
      file?.watched.stop();
      server.close();
      server.closeAllConnections();
      await broker.stop();
    }
  },
});
