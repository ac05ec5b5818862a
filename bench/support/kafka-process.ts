import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitUntilReady } from '../../test/support/kafka/client.ts';
import { javaKafka, killServer, logExcerpt, spawnServer } from '../../test/support/kafka/java.ts';
import { runJava } from '../../test/support/kafka/java-host.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import { serverSettings } from '../../test/support/kafka/settings.ts';

const host = '127.0.0.1';
const startTimeoutMs = 120_000;

/** Kafka's own scripts set these flags, in `KAFKA_JVM_PERFORMANCE_OPTS` and `KAFKA_HEAP_OPTS`. */
const jvmFlags = [
  '-server',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
  '-Djava.awt.headless=true',
  '-Xms1G',
  '-Xmx1G',
];

/** Starts a Kafka as its users run it. The one that tests share is tuned for a quick start instead. */
export async function startKafka(): Promise<{ readonly brokerList: string; stop(): Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-kafka-'));
  let server: ChildProcess | undefined;
  const stop = async (): Promise<void> => {
    await killServer(server);
    await rm(folder, { recursive: true, force: true });
  };
  try {
    const port = await freePort();
    const brokerList = `${host}:${port}`;
    const { clusterId, configPath } = await format(folder, port);
    const place = { folder, logPath: join(folder, 'server.log') };
    const args = [...jvmFlags, '-Dlog4j2.level=WARN', 'kafka.Kafka', configPath];
    server = await spawnServer(await javaKafka(), args, place);
    const signal = AbortSignal.timeout(startTimeoutMs);
    await waitUntilReady({ brokerList }, { clusterId, signal }).catch(async (error: unknown) => {
      throw new Error(`the Kafka server did not start: ${error}\n${await logExcerpt(place.logPath)}`);
    });
    return { brokerList, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function format(folder: string, port: number): Promise<{ clusterId: string; configPath: string }> {
  const clusterId = randomBytes(16).toString('base64url');
  const configPath = join(folder, 'server.properties');
  const listeners = { listenHost: host, advertisedHost: host, port, controllerPort: await freePort() };
  const settings = {
    ...serverSettings(listeners),
    'log.dirs': join(folder, 'data'),
    'log.segment.delete.delay.ms': '1000',
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  await writeFile(configPath, lines.join(''));
  // With '=', as a random id may start with a dash.
  const args = ['format', `--cluster-id=${clusterId}`, '-c', configPath];
  await runJava({ main: 'kafka.tools.StorageTool' }, args);
  return { clusterId, configPath };
}
