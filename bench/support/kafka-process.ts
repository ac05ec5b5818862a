import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitUntilReady } from '../../test/support/kafka/client.ts';
import { javaKafka, killServer, logExcerpt, spawnServer } from '../../test/support/kafka/java.ts';
import { runJava } from '../../test/support/kafka/java-host.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import { type ServerSettings, serverSettings } from '../../test/support/kafka/settings.ts';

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

export interface RunningKafka {
  readonly brokers: number;
  readonly brokerList: string;
  stop(): Promise<void>;
}

/**
 * Starts a Kafka as its users run it. The one that tests share is tuned for a quick start instead. Each broker is
 * also a controller, and has a replica of every new topic.
 */
export async function startKafka(brokers: number): Promise<RunningKafka> {
  const root = await mkdtemp(join(tmpdir(), 'bitacora-kafka-'));
  const servers: ChildProcess[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(servers.splice(0).map((server) => killServer(server)));
    await rm(root, { recursive: true, force: true });
  };
  try {
    const clusterId = randomBytes(16).toString('base64url');
    const places = [];
    for (let id = 1; id <= brokers; id += 1) {
      const folder = join(root, String(id));
      const ports = { port: await freePort(), controllerPort: await freePort() };
      places.push({ id, folder, logPath: join(folder, 'server.log'), ...ports });
    }
    const voters = places.map(({ id, controllerPort }) => `${id}@${host}:${controllerPort}`).join();
    for (const place of places) {
      const configPath = await format(place.folder, clusterId, {
        ...serverSettings({ listenHost: host, advertisedHost: host, ...place }),
        'node.id': String(place.id),
        'controller.quorum.voters': voters,
        'default.replication.factor': String(brokers),
        'min.insync.replicas': String(Math.min(2, brokers)),
      });
      const args = [...jvmFlags, '-Dlog4j2.level=WARN', 'kafka.Kafka', configPath];
      servers.push(await spawnServer(await javaKafka(), args, place));
    }
    const signal = AbortSignal.timeout(startTimeoutMs);
    for (const { port, logPath } of places) {
      await waitUntilReady({ brokerList: `${host}:${port}` }, { clusterId, signal }).catch(async (error: unknown) => {
        throw new Error(`the Kafka server did not start: ${error}\n${await logExcerpt(logPath)}`);
      });
    }
    return { brokers, brokerList: places.map(({ port }) => `${host}:${port}`).join(), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Prepares a broker's folder, and returns the path of its settings. */
async function format(folder: string, clusterId: string, own: ServerSettings): Promise<string> {
  const configPath = join(folder, 'server.properties');
  const settings = { ...own, 'log.dirs': join(folder, 'data'), 'log.segment.delete.delay.ms': '1000' };
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  await mkdir(folder);
  await writeFile(configPath, lines.join(''));
  // With '=', as a random id may start with a dash.
  const args = ['format', `--cluster-id=${clusterId}`, '-c', configPath];
  await runJava({ main: 'kafka.tools.StorageTool' }, args);
  return configPath;
}
