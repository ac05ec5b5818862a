import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import avsc from 'avsc';
import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { framingOf } from '../../../../src/formats/schema-id.ts';
import type { TopicDescription } from '../../../../src/kafka/log.ts';
import { type Clock, systemClock } from '../../../../src/runtime/clock.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { ignoreTimeout, until } from '../../../support/until.ts';

const record = (name: string, fields: Record<string, unknown>): object => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
});
const enumOf = (name: string, symbols: string[]): object => ({ type: 'enum', name, symbols });

// All versions of a schema take the same bytes. Some values mean the same in all of them, and others do not.
const kinds = [
  ['a', 'b', 'c'],
  ['a', 'c', 'b'],
];
const keySchema = (version: number): object => record('Key', { [version === 0 ? 'id' : 'number']: 'int' });
const rowSchema = (version: number): object => record('Row', { kind: enumOf('Kind', kinds[version]!) });
const eventSchema = (version: number): object =>
  record('Event', {
    after: rowSchema(0),
    source: 'string',
    op: enumOf('Op', version === 0 ? ['c', 'u', 'd'] : ['c', 'd', 'u']),
  });
const encoded = (schema: object, value: object): Buffer => avsc.Type.forSchema(schema as avsc.Schema).toBuffer(value);
const framed = (id: number, data: Buffer): Buffer => Buffer.concat([framingOf({ id }), data]);

const keys = [1, 2, 3, 4, 5, 6];
const keyIds = [1, 2];
const valueIds = [3, 4];

class LogWithId extends HeldLog {
  override async describe(): Promise<TopicDescription | undefined> {
    const description = await super.describe();
    return description && { ...description, topicId: 'id' };
  }
}

/** A topic and a registry that change at random, and the nodes that read them. */
class World {
  readonly log = new LogWithId('test');
  readonly random: Random;
  readonly #server: ScriptedRegistry;
  readonly #value: 'debezium' | 'registry';

  constructor(seed: number, value: 'debezium' | 'registry', server: ScriptedRegistry) {
    this.random = new Random(seed);
    this.#server = server;
    this.#value = value;
    // The registry does not have the other ids yet, like a replica that lags.
    for (const id of [keyIds[0]!, valueIds[0]!]) this.#register(id, 0);
    this.#setLatest(0);
  }

  write(): void {
    const { random } = this;
    const key = framed(keyIds[random.below(2)]!, encoded(keySchema(0), { id: keys[random.below(keys.length)] }));
    const row = { kind: kinds[0]![random.below(3)] };
    const event = { after: row, source: '', op: 'cud'[random.below(3)] };
    const isEvent = this.#value === 'debezium';
    const data = isEvent ? encoded(eventSchema(0), event) : encoded(rowSchema(0), row);
    this.log.appendForeign(
      0,
      key,
      isEvent || random.below(2) === 0 ? framed(valueIds[random.below(2)]!, data) : data,
      1,
    );
  }

  changeRegistry(): void {
    const { random } = this;
    if (random.below(3) === 0) this.#setLatest(random.below(2));
    else this.#register(1 + random.below(4), random.below(2));
  }

  async start(
    options: NodeOptions & { clock?: Clock; value?: FormatName; hasRegistry?: boolean } = {},
  ): Promise<TestNode> {
    const { clock = systemClock, value = this.#value, hasRegistry = true } = options;
    const registry = new SchemaRegistry({ url: this.#server.url }, { clock, logger: silentLogger });
    const format = tableFormat({ topic: 'test', key: 'connect', value, registry: hasRegistry ? registry : undefined });
    const node = await startReadyNode({ ...options, log: this.log, format, indexes: [['kind']] });
    await until(() => hasIndex(node));
    return { ...node, stop: () => node.stop().finally(() => registry.stop()) };
  }

  #register(id: number, version: number): void {
    const schemaOf = keyIds.includes(id) ? keySchema : this.#value === 'debezium' ? eventSchema : rowSchema;
    this.#server.answers[`schemas/ids/${id}`] = registered(schemaOf(version));
  }

  #setLatest(version: number): void {
    this.#server.answers['subjects/test-value/versions/latest'] = registered(rowSchema(version), { id: 10 + version });
  }
}

function hasIndex({ table }: TestNode): boolean {
  return table.indexes!.status.every(({ state }) => state === 'ready');
}

async function answersOf(node: TestNode): Promise<unknown[]> {
  const answers: unknown[] = [];
  for (const kind of kinds[0]!) {
    const body = JSON.stringify({ where: { kind }, count: true });
    answers.push(`${kind}: ${(await ask(node, 'POST', '/rpc/query', { body })).json().count}`);
  }
  for (const key of keys.flatMap((id) => [`{"id":${id}}`, `{"number":${id}}`])) {
    const answer = await ask(node, 'GET', `/rpc?key=${encodeURIComponent(key)}&consistency=linearizable`);
    answers.push(`${key}: ${answer.status} ${JSON.stringify(answer.json().value)}`);
  }
  return answers;
}

describe('a node that ran through, one from a snapshot and a new one', function () {
  this.timeout(120_000);
  let server: ScriptedRegistry;
  let folder: string;

  beforeEach(async () => {
    server = await scriptedRegistry();
    folder = await mkdtemp(join(tmpdir(), 'derived-'));
  });

  afterEach(async () => {
    await server.stop();
    await rm(folder, { recursive: true });
  });

  async function check(world: World): Promise<void> {
    const { random } = world;
    const snapshots = { path: join(folder, 'snapshot'), intervalMs: 3_600_000 };
    const once = async <T>(options: Parameters<World['start']>[0], use: (node: TestNode) => Promise<T>): Promise<T> => {
      const node = await world.start(options);
      return use(node).finally(() => node.stop());
    };
    await world.log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    const clock = new FakeClock();
    await once({ clock }, async (running) => {
      for (let round = 0; round < 6; round += 1) {
        for (let i = round === 0 ? 12 : random.below(4); i > 0; i -= 1) world.write();
        await answersOf(running);
        const other = [{ value: 'debezium', hasRegistry: false }, { value: 'auto' }][random.below(6)] as
          | object
          | undefined;
        await once({ snapshots, ...other }, async () => {});
        for (let i = 0; i < 2; i += 1) world.changeRegistry();
        const expected = await once({}, answersOf);
        expect(await once({ snapshots }, answersOf), `from a snapshot, round ${round}`).to.deep.equal(expected);
        let found: unknown;
        const hasFollowed = async (): Promise<boolean> => {
          await clock.leap(10 * 60_000);
          found = await answersOf(running);
          return isDeepStrictEqual(found, expected) && hasIndex(running);
        };
        await until(hasFollowed).catch(ignoreTimeout);
        expect(found, `ran through, round ${round}`).to.deep.equal(expected);
      }
      // Nothing has changed since the last stop.
      expect(await once({ snapshots }, async ({ table }) => table.status().startedFrom?.place)).to.equal('snapshot');
    });
  }

  const seeds = Array.from({ length: runCount(testCount(4)) }, (_, i) => testSeed + i);
  for (const seed of seeds) {
    for (const value of ['debezium', 'registry'] as const) {
      it(`give the same answers with ${value}, whatever changed meanwhile (TEST_SEED=${seed})`, () =>
        check(new World(seed, value, server)));
    }
  }
});
