import { parentPort } from 'node:worker_threads';
import { systemClock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import { jsonLogger } from '../runtime/logger.ts';
import { Metrics } from '../runtime/metrics.ts';
import { tuneThread } from '../runtime/tune-thread.ts';
import { Broker } from './broker.ts';
import { FolderInUseError } from './folder-lock.ts';
import type { FromWorker, ToWorker, WorkerData } from './hosted-broker.ts';
import { PortUnavailableError } from './server/broker-server.ts';

tuneThread();

/**
 * The port to `HostedBroker`, which starts this thread. The thread first loads its modules, then waits for its broker's
 * options.
 */
const port = parentPort!;
const tell = (message: FromWorker): void => port.postMessage(message);
const metrics = new Metrics({ process: false });
/** Resolves with the broker, or with undefined if it has not started. */
let broker: Promise<Broker | undefined> = Promise.resolve(undefined);

async function start({ options, logLevel, lockToken }: WorkerData): Promise<Broker | undefined> {
  try {
    const logger = jsonLogger(logLevel, (json) => tell({ kind: 'log', json })).child({ part: 'broker' });
    const started = await Broker.start(options, {
      clock: systemClock,
      logger,
      metrics,
      lockToken,
      onDamage: ({ path, message }) => tell({ kind: 'damage', path, message }),
    });
    const addresses = started.listeners.map((each) => `${each.advertisedHost}:${each.advertisedPort}`);
    tell({ kind: 'started', addresses });
    return started;
  } catch (error) {
    const isTaken = error instanceof FolderInUseError || (error instanceof PortUnavailableError && error.isInUse);
    const message = error instanceof FatalError ? error.message : ((error as Error).stack ?? String(error));
    tell({ kind: 'failed', isTaken, message });
    port.close();
    return undefined;
  }
}

port.on('message', (message: ToWorker) => {
  if (message.kind === 'start') broker = start(message.data);
  // Changing the JWT issuers reads their key files. That should succeed, because the node has just read them. If it
  // fails, this thread ends and is restarted.
  else if (message.kind === 'access') {
    void broker.then((started) => {
      started?.logins?.changeIssuers(message.issuers);
      started?.accessList?.changeGuards(message.guards);
    });
  } else if (message.kind === 'metrics') {
    metrics.text().then(
      (text) => tell({ kind: 'metrics', id: message.id, text }),
      (error: unknown) => tell({ kind: 'metrics', id: message.id, text: `# ${String(error)}\n` }),
    );
  } else {
    broker
      .then((started) => started?.stop())
      .then(
        () => port.close(),
        () => port.close(),
      );
  }
});
