import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Broker } from '../src/broker/broker.ts';
import { embeddedBroker } from '../src/broker/config.ts';
import { systemClock } from '../src/runtime/clock.ts';
import { Metrics } from '../src/runtime/metrics.ts';
import { createNode } from '../src/server/node.ts';
import { freePort } from '../test/support/kafka/ports.ts';
import { configOf } from '../test/support/nodes/arguments.ts';
import { silentLogger } from '../test/support/rigs/kafka-log.ts';

/** Every metric of a node and of the embedded broker, but for those of Node.js itself, as a table in Markdown. */
export async function metricsTable(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'bitacora-metrics-'));
  const [port, avroPort, redisPort, brokerPort] = await Promise.all([freePort(), freePort(), freePort(), freePort()]);
  const config = configOf({
    BROKER_LIST: `127.0.0.1:${brokerPort}`,
    API_PORT: String(port),
    AVRO_PORT: String(avroPort),
    REDIS_PORT: String(redisPort),
    BITACORA_SQL_PORT: String(await freePort()),
    DATA_DIR: folder,
  });
  const metrics = new Metrics({ process: false });
  const options = embeddedBroker({ ...config, brokerPort, brokerFlush: 'none' });
  const broker = await Broker.start(options, { clock: systemClock, logger: silentLogger, metrics });
  const node = createNode(config, silentLogger, (error) => {
    throw error;
  });
  try {
    await node.run();
    const text = (await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()) + (await metrics.text());
    const described = text.matchAll(/^# HELP (bitacora_\w+) (.+)\n# TYPE \w+ (\w+)$/gm);
    const rows = [...described].map(([, name, help, type]) => `| \`${name}\` | ${type} | ${help} |`);
    return ['| metric | type | meaning |', '|---|---|---|', ...rows.sort()].join('\n');
  } finally {
    await node.stop();
    await broker.stop();
    await rm(folder, { recursive: true });
  }
}
