import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { onLinuxOnly, residentMib } from '../support/broker/process-use.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import {
  ConfiguredNodes,
  filledTopic,
  swapTimeoutMs,
  swapUnderReads,
  type TablesInFile,
} from '../support/nodes/configured-nodes.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

const rounds = Number(process.env.TABLE_ROUNDS ?? 50);
const collector = `v8.setFlagsFromString('--expose-gc'); process.on('SIGUSR2', () => vm.runInNewContext('gc')());`;
const collectsOnSignal = `--import=data:text/javascript,${encodeURIComponent(`import v8 from 'node:v8'; import vm from 'node:vm'; ${collector}`)}`;

describe(`tables that change while nodes run, on ${kafkaName}`, function () {
  this.timeout(1_800_000);
  let kafka: Kafka;

  before(async function () {
    kafka = await sharedKafka(this);
  });

  it('swaps 1 million keys at three nodes under reads, and swaps them back', async () => {
    const reads = await swapUnderReads(kafka, 1_000_000, [{}, { READ_THREADS: '1' }, {}]);
    console.log(`      ${reads} reads`);
  });

  it(`returns memory, open files and metrics after 200 tables were opened and closed ${rounds} times`, async function () {
    onLinuxOnly(this);
    const nodes = new ConfiguredNodes(kafka, NodeProcess);
    nodes.readTimeoutMs = swapTimeoutMs;
    const first = { first: { topic: await filledTopic(kafka, 'v', 1) } };
    const many: TablesInFile = { ...first };
    for (let i = 0; i < 200; i += 1) many[`t${i}`] = { topic: await filledTopic(kafka, 'x'.repeat(1_000), 100) };
    try {
      const node = await (
        await nodes.start(first, { SNAPSHOT_INTERVAL_MS: '60000', NODE_OPTIONS: collectsOnSignal })
      ).ready();
      const serve = async (tables: TablesInFile) => {
        nodes.configure(tables);
        const count = Object.keys(tables).length;
        const isSo = async () => {
          const served = await node.tables();
          return served.length === count && served.every(({ ready }) => ready);
        };
        await until(isSo, { timeoutMs: 120_000 });
      };
      const use = async () => {
        // Snapshots are written within a few seconds.
        await sleep(5_000);
        process.kill(node.pid, 'SIGUSR2');
        await sleep(1_000);
        const lines = (await (await node.fetch('/metrics')).text()).split('\n');
        const mib = async (name: string) => Math.round((await node.metric(name)) / 2 ** 20);
        return {
          files: readdirSync(`/proc/${node.pid}/fd`).length,
          series: lines.filter((line) => line.includes('table="')).length,
          storeBytes: await node.metric('bitacora_memory_used_bytes'),
          heapMib: await mib('nodejs_heap_size_used_bytes'),
          externalMib: await mib('nodejs_external_memory_bytes'),
          residentMib: Math.round(residentMib(node.pid)),
        };
      };
      const uses = [await use()];
      for (let round = 1; round <= rounds; round += 1) {
        await serve(many);
        await serve(first);
        if (round === 3 || round === rounds) uses.push(await use());
      }
      console.table(uses);
      const [before, warm, after] = uses as [(typeof uses)[0], (typeof uses)[0], (typeof uses)[0]];
      expect(after).to.include({ series: before.series, storeBytes: before.storeBytes });
      expect(after.files).to.be.at.most(before.files + 3);
      expect(after.heapMib + after.externalMib).to.be.at.most(before.heapMib + before.externalMib + 10);
      // The allocator keeps some of what the first rounds have taken.
      expect(after.residentMib).to.be.at.most(warm.residentMib * 1.25);
    } finally {
      await nodes.stop();
    }
  });
});
