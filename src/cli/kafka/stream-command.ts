import { once } from 'node:events';
import { existsSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { RunningStream, StreamStatus, Topology } from '../../embed/embed.ts';
import { type BitacoraError, FatalError } from '../../runtime/errors.ts';
import { logLevels } from '../../runtime/log-levels.ts';
import { standardOutput } from '../../runtime/log-output.ts';
import { createLogger } from '../../runtime/logger.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import { host, integer, oneOf } from '../../runtime/options/option-types.ts';
import { listen } from '../../runtime/port.ts';
import { limitStopping } from '../../runtime/process-end.ts';
import { options } from '../../server/config/options.ts';
import { kafkaCommand } from '../command.ts';
import { type Health, metricsServer } from '../metrics-server.ts';
import { checkLogin } from './with-brokers.ts';

type Statuses = ReadonlyMap<string, StreamStatus>;

export const streamCommand = kafkaCommand({
  path: ['stream'],
  summary: 'run the streams that a JavaScript file exports',
  takes: 'FILE',
  flags: {
    defaults: options.defaults,
    onError: {
      type: oneOf('stop', 'retry', 'dead-letter'),
      default: 'stop',
      help: 'What to do with a record for which a function throws. dead-letter writes it to SOURCE-to-TARGET-dead-letters, and goes on.',
    },
    port: {
      type: integer(0, 65535),
      default: '0',
      help: 'Port for /health and /metrics, in Prometheus’ format. 0 takes any free one, which is printed at the start.',
    },
    host: {
      type: host,
      default: '127.0.0.1',
      help: 'Address of that port. Everybody who can connect sees the names of topics, and error messages.',
    },
    logLevel: {
      env: 'LOG_LEVEL',
      type: oneOf(...logLevels),
      default: 'info',
      help: 'Log messages of this level and above.',
    },
  },
  notes: [
    'examples/totals.js is such a file. docs/EMBED.md explains it. TypeScript files (.ts) need Node.js 22.18 or later.',
    'Start the same command several times, also on other machines, to share the work. It ends after an error, so let a supervisor restart it.',
  ],
  examples: ['bitacora stream examples/totals.js --on-error dead-letter --port 9100'],
  async run({ flags, positionals, connection }, { interrupted }) {
    const logger = createLogger(flags.logLevel, { terminal: process.stdout.isTTY });
    const streams = await streamsOf(positionals[0]!);
    const { Metrics } = await import('../../runtime/metrics.ts');
    const metrics = new Metrics();
    const running: RunningStream[] = [];
    let statuses: Statuses = new Map();
    const server = metricsServer(metrics, async (): Promise<Health> => {
      statuses = new Map(await Promise.all(running.map(async (each) => [each.name, await each.status()] as const)));
      const isReady = [...statuses.values()].every((status) => status.isReady);
      return { isReady, details: Object.fromEntries(statuses) };
    });
    registerMetrics(metrics, () => statuses);
    const stopping = interrupted();
    stopping.addEventListener('abort', () => limitStopping());
    try {
      const start = async (stream: Topology): Promise<void> => {
        // Pass connection settings and not a Kafka client. The user's file may import another copy of this package, and
        // that copy would not recognize the errors that a client of this copy throws.
        const started = await stream.run({ ...connection, logger, onError: flags.onError });
        // `Promise.race` below reports the error if the stream fails.
        started.ended.catch(() => {});
        running.push(started);
      };
      await checkLogin(connection, 'start the streams');
      await Promise.all(streams.map(start));
      const { host, port } = flags;
      await listen(server, { host, port, logger, name: 'health server', portOption: '--port' });
      const { port: openPort } = server.address() as AddressInfo;
      const names = running.map(({ name }) => name).join(', ');
      standardOutput().write(
        `running ${names}; health and metrics at http://${host}:${openPort}/health and /metrics\n`,
      );
      const stopped = stopping.aborted ? Promise.resolve() : once(stopping, 'abort');
      await Promise.race([stopped, ...running.map(({ ended }) => ended)]);
    } catch (error) {
      const { detail, message } = error as Partial<BitacoraError> & Error;
      const reason = detail ?? message;
      throw error instanceof FatalError ? error : new FatalError(reason, { cause: error });
    } finally {
      server.close();
      server.closeAllConnections();
      await Promise.all(running.map((each) => each.close()));
    }
  },
});

async function streamsOf(file: string): Promise<readonly Topology[]> {
  if (!existsSync(file)) throw new FatalError(`there is no file ${file}`);
  const exported: Record<string, unknown> = await import(pathToFileURL(resolve(file)).href).catch((error) => {
    if (error.code !== 'ERR_UNKNOWN_FILE_EXTENSION') throw error;
    throw new FatalError(`Node.js ${process.version} cannot run ${file}: use Node.js 22.18 or later, or a .js file`);
  });
  const isTopology = (value: unknown): value is Topology => typeof (value as Topology | undefined)?.run === 'function';
  const streams = [...new Set(Object.values(exported))].filter(isTopology);
  if (streams.length > 0) return streams;
  throw new FatalError(`${file} exports no stream. Write: export const name = stream('topic', …)`);
}

function registerMetrics(metrics: Metrics, statuses: () => Statuses): void {
  const each = (pick: (status: StreamStatus) => number) => () =>
    [...statuses()].map(([stream, status]) => ({ labels: { stream }, value: pick(status) }));
  const labelNames = ['stream'];
  metrics.counter(
    'bitacora_stream_records_total',
    'Records that this process has read, and whose results are committed.',
    each(({ records }) => records),
    ...labelNames,
  );
  metrics.counter(
    'bitacora_stream_failures_total',
    'How often work on a partition was interrupted by an error.',
    each(({ failures }) => failures),
    ...labelNames,
  );
  metrics.counter(
    'bitacora_stream_dead_letters_total',
    'Records that were given up, and written to the dead-letter topic.',
    each(({ deadLetters }) => deadLetters),
    ...labelNames,
  );
  metrics.gauge(
    'bitacora_stream_lag_records',
    'Records that this process still has to read.',
    each(({ partitions }) => partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0)),
    ...labelNames,
  );
}
