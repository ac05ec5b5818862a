import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type ScriptedRegistry, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { type Registry, startRegistry } from '../support/registry/registry.ts';

const context = ':.shop:';
const record = (name: string, field: string, type: string): string =>
  JSON.stringify({ type: 'record', name, fields: [{ name: field, type }] });

async function register(registry: Registry, subject: string, body: object): Promise<number> {
  const response = await fetch(`${registry.url}/subjects/${subject}/versions`, {
    method: 'POST',
    headers: { 'content-type': 'application/vnd.schemaregistry.v1+json' },
    body: JSON.stringify(body),
  });
  return ((await response.json()) as { id: number }).id;
}

/**
 * Apicurio has no contexts, so one instance stands for each. This server chooses between them as Confluent's registry
 * does: a subject that names no context is looked for in the default one first, and a response names the context in
 * which it was found.
 */
async function withContexts(standard: Registry, shop: Registry): Promise<Server> {
  const has = async ({ url }: Registry, subject: string) => (await fetch(`${url}/subjects/${subject}/versions`)).ok;
  const server = createServer(async (request, response) => {
    const path = decodeURIComponent(request.url!);
    const [, subject = ''] = /(?:subjects\/|subject=)([^/]+)/.exec(path.replace(context, '')) ?? [];
    const isShop = path.includes(context) || (subject && !(await has(standard, subject)) && (await has(shop, subject)));
    const found = await fetch((isShop ? shop : standard).url + path.replace(context, ''));
    const body = { ...((await found.json()) as object), ...(isShop && { subject: context + subject }) };
    response.writeHead(found.status).end(JSON.stringify(body));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return server;
}

describe(`tables whose schemas have the same id in two contexts, on ${kafkaName}`, () => {
  const people = freshTopicName('people');
  const prices = freshTopicName('prices');
  const expected = [{ person: { age: 42 } }, { price: { cents: 42 } }];
  const registries: Registry[] = [];
  const nodes: NodeProcess[] = [];
  let environment: Record<string, string>;
  let front: Server;
  let broken: ScriptedRegistry;

  before(async function () {
    const kafka = await sharedKafka(this);
    for (const [topic, field, inner] of [
      [people, 'person', 'age'],
      [prices, 'price', 'cents'],
    ] as const) {
      const registry = await orSkip(this, startRegistry());
      registries.push(registry);
      await register(registry, 'part', { schema: record('Part', inner, 'int') });
      const references = [{ name: 'Part', subject: 'part', version: 1 }];
      expect(await register(registry, `${topic}-value`, { schema: record('Row', field, 'Part'), references })).to.equal(
        2,
      );
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(kafka, topic, [{ key: 'row', value: Buffer.from([0, 0, 0, 0, 2, 84]) }]);
    }
    front = await withContexts(registries[0]!, registries[1]!);
    broken = await scriptedRegistry();
    broken.isDown = true;
    environment = {
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: `${people},${prices}`,
      KEY_FORMAT: 'string',
      DATA_DIR: await mkdtemp(join(tmpdir(), 'bitacora-contexts-')),
      SCHEMA_REGISTRY_URL: `${broken.url},http://127.0.0.1:${(front.address() as AddressInfo).port}`,
    };
  });

  afterEach(() => Promise.all(nodes.map((node) => node.kill())));

  after(async () => {
    front?.close();
    await Promise.all([broken?.stop(), ...registries.map((registry) => registry.stop())]);
    if (environment !== undefined) await rm(environment.DATA_DIR!, { recursive: true });
  });

  const valuesOfNewNode = async (): Promise<unknown[]> => {
    const node = await NodeProcess.start(environment);
    nodes.push(node);
    await node.ready();
    const read = async (topic: string) => (await node.fetch(`/rpc?table=${topic}&key=row`)).json();
    return [await read(people), await read(prices)].map((found) => (found as { value: unknown }).value);
  };

  it('are each decoded with their own schema and references', async () => {
    expect(await valuesOfNewNode()).to.deep.equal(expected);
  });

  it('are still decoded so after a restart without the registry', async () => {
    front.close();
    front.closeAllConnections();
    expect(await valuesOfNewNode()).to.deep.equal(expected);
  });
});
