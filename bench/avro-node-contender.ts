import { startNode } from './bench-node.ts';
import { built } from './built.ts';
import { taskOf, tell } from './contender.ts';
import type { Usage } from './http-contender.ts';

export interface AvroNodeTask {
  readonly keys: number;
  readonly valueBytes: number;
}

export interface Ports {
  readonly httpPort: number;
  readonly avroPort: number;
}

const { Tables } = await built<typeof import('../src/node/tables.ts')>('node/tables.js');
const { AvroServer } = await built<typeof import('../src/doors/avro/avro-server.ts')>('doors/avro/avro-server.js');
const { systemClock: clock } = await built<typeof import('../src/runtime/clock.ts')>('runtime/clock.js');
const { createLogger } = await built<typeof import('../src/runtime/logger.ts')>('runtime/logger.js');
const { Metrics } = await built<typeof import('../src/runtime/metrics.ts')>('runtime/metrics.js');

const { table, port: httpPort } = await startNode(taskOf<AvroNodeTask>());
const logger = createLogger('error', { terminal: false });
const metrics = new Metrics({ process: false });
const avro = new AvroServer({
  tables: new Tables([table]),
  access: undefined,
  host: '127.0.0.1',
  port: 0,
  http: { port: httpPort },
  clock,
  logger,
  metrics,
});
await avro.run();

process.on('message', () => {
  const { user, system } = process.cpuUsage();
  tell({ cpuUs: user + system } satisfies Usage);
});
tell({ httpPort, avroPort: avro.port } satisfies Ports);
