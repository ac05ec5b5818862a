import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { runWell } from '../support/conformance/program.ts';
import { codeBlocks, stepsOf } from '../support/judges/code-blocks.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName, rawRecords } from '../support/kafka/topics.ts';
import { program as cli } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));

/** Runs after the recipes, and uses the functions that they only define. */
const trial = `
import { setTimeout as sleep } from 'node:timers/promises';

const until = async (isSo: () => unknown) => { while (!(await isSo())) await sleep(5); };
const [forgetting, copying] = [forgetChanges(), copyUsers()];

await db.put('user:1', 'Ana');
await until(() => users.get('user:1')?.toString() === 'Ana');
await until(async () => (await cached('user:1'))?.value.toString() === 'Ana');
await db.put('user:1', 'Eva');
await until(async () => (await cached('user:1'))?.value.toString() === 'Eva');
await db.delete('user:1');
await until(() => users.size === 0);

const order: number[] = [];
await Promise.all([1, 2, 3, 4].map(async (owner) => {
  const held = await lock('lock', String(owner), 60_000);
  order.push(held.offset);
  await sleep(20);
  order.push(held.offset);
  await db.delete('lock', { onlyIf: held });
}));
const isSound = order.every((fence, i) => i === 0 || (i % 2 === 1 ? fence === order[i - 1] : fence > order[i - 1]!));
console.log('one owner at a time, with growing numbers:', isSound);
await lock('lock', 'dead', 500);
await lock('lock', 'next', 500);
console.log('an expired lock is taken over');
await db.close();
await Promise.all([forgetting, copying]);
`;

describe('docs/RECIPES.md', () => {
  let kafka: Kafka;
  let node: NodeProcess;
  let folder: string;

  before(async function () {
    kafka = await sharedKafka(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-recipes-'));
    node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: freshTopicName('recipes') });
    await node.ready();
    await node.until(async () => (await node.fetch('/rpc/scan')).ok);
  });

  after(async () => {
    await node?.kill();
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  it('replays a dead letter without the headers of its failure', async () => {
    const topic = freshTopicName('replay');
    const steps = stepsOf('docs/RECIPES.md', 'Replay dead letters').map(({ command }) => command);
    const script = ['bitacora() { "$NODE" "$CLI" "$@"; }', ...steps].join('\n').replaceAll('orders', topic);
    const env = { NODE: process.execPath, CLI: cli, BROKER_LIST: kafka.brokerList };
    await runWell('sh', ['-ec', script], { cwd: folder, env });
    const records = await rawRecords(kafka, topic);
    expect(records.map(({ key, value, headers }) => [`${key}`, `${value}`, headers])).to.deep.equal([
      ['10643', '{"id":10643}', { trace: Buffer.from('7f3a') }],
    ]);
  });

  it('has TypeScript that works as it stands there', async () => {
    await mkdir(join(folder, 'node_modules'));
    await symlink(root, join(folder, 'node_modules', 'bitacora-db'));
    const recipes = codeBlocks('docs/RECIPES.md', 'ts').join('\n').replaceAll('8182', String(node.avroPort));
    const program = join(folder, 'recipes.mts');
    await writeFile(program, recipes + trial);
    const { stdout } = await runWell(process.execPath, ['--import', 'tsx', program], { cwd: root });
    expect(stdout.replace(/\d+\n/, 'N\n').split('\n')).to.deep.equal([
      'fencing number: N',
      'visits: 3',
      'node 1 leads',
      'one owner at a time, with growing numbers: true',
      'an expired lock is taken over',
      '',
    ]);
  });
});
