import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { runWell } from '../../support/conformance/program.ts';
import { codeBlocks } from '../../support/judges/code-blocks.ts';
import { type Kafka, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const outputs = [
  'Ana\neu/42 Ana\n',
  'dark-mode is on\n',
  'b1 450\n1\nbikes 1350\n',
  'left: 99\nhere: 99\n',
  'ana has spent 12\n',
];

describe('docs/EMBED.md', () => {
  let kafka: Kafka;
  let folder: string;

  before(async function () {
    kafka = await sharedKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-embed-'));
    await mkdir(join(folder, 'node_modules'));
    await symlink(root, join(folder, 'node_modules/bitacora-db'));
    await writeFile(join(folder, 'package.json'), '{"type":"module"}');
  });
  after(() => rm(folder, { recursive: true, force: true }));

  for (const [i, code] of codeBlocks('docs/EMBED.md', 'ts').entries()) {
    it(`has a program that prints ${JSON.stringify(outputs[i])}`, async () => {
      const topic = freshTopicName('docs');
      if (i === 0) await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      const orders = freshTopicName('orders');
      const spent = freshTopicName('spent');
      if (code.includes('stream(')) {
        await createTopic(kafka, orders);
        await produceRaw(kafka, orders, [{ value: '{"customer":"ana","amount":12,"paid":true}' }]);
      }
      const program = code
        .replace("stream('orders'", `stream('${orders}'`)
        .replaceAll("'spent-by-customer'", `'${spent}'`)
        .replace(
          "'localhost:9092'",
          kafka.brokerList
            .split(',')
            .map((broker) => `'${broker}'`)
            .join(),
        )
        .replace(/topic: '\w+'/, `topic: '${topic}'`);
      const path = join(folder, `program-${i}.ts`);
      await writeFile(path, program);
      const { stdout } = await runWell(process.execPath, [
        '--import',
        join(root, 'node_modules/tsx/dist/loader.mjs'),
        path,
      ]);
      expect(stdout).to.equal(outputs[i]);
    });
  }
});
