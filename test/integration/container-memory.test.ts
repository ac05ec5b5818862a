import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { onLinuxOnly } from '../support/broker/process-use.ts';
import { seededBytes } from '../support/generators/seeds.ts';
import { checksLimits } from '../support/judges/limits.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const value = 'x'.repeat(16_000);
const batchKeys = 50;

describe('with default settings, resident memory [limits]', function () {
  this.timeout(600_000);
  let broker: EmbeddedBroker | undefined;
  let node: NodeProcess | undefined;

  before(async function () {
    onLinuxOnly(this);
    if (!checksLimits) this.skip();
    broker = await EmbeddedBroker.launch();
  });
  afterEach(() => node?.kill());
  after(() => broker?.stop());

  /** Returns false if memory is full. */
  async function write(keyOf: (i: number) => number): Promise<boolean> {
    const writes = Array.from({ length: batchKeys }, (_, i) => ({ key: `k${keyOf(i)}`, value }));
    const headers = { 'content-type': 'application/json' };
    const response = await node!.fetch('/rpc/batch', { method: 'POST', headers, body: JSON.stringify({ writes }) });
    const isFull = (await response.text()).includes('memory_full');
    if (!isFull) expect(response.status).to.equal(200);
    return !isFull;
  }

  for (const containerMib of [512, 2_048]) {
    it(`stays below a container's ${containerMib} MiB while a full table is overwritten`, async () => {
      const report = `data:text/javascript,process.constrainedMemory=()=>${containerMib * 2 ** 20}`;
      // V8 sizes its heap by the container, too.
      const heap = `--max-old-space-size=${containerMib / 2} --max-semi-space-size=${containerMib / 256}`;
      const environment = { BROKER_LIST: broker!.brokerList, KAFKA_TOPIC: freshTopicName('container') };
      node = await NodeProcess.start({ ...environment, NODE_OPTIONS: `${heap} --import=${report}` });
      await node.ready();
      let keys = 0;
      while (await write((i) => keys + i)) keys += batchKeys;
      expect((keys * value.length) / 2 ** 20, 'values, in MiB').to.be.above(0.65 * containerMib);
      for (let i = -batchKeys; i < 2 * batchKeys; i += 1) {
        await (await node.fetch(`/rpc?key=k${keys + i}`, { method: 'DELETE' })).text();
      }
      const draws = seededBytes(4 * keys);
      for (let at = 0; at < keys / 2; at += batchKeys) {
        expect(await write((i) => draws.readUInt32LE(4 * (at + i)) % (keys - batchKeys))).to.equal(true);
      }
      const peakKib = Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${node.pid}/status`, 'utf8'))![1]);
      expect(peakKib / 1024).to.be.below(containerMib);
    });
  }
});
