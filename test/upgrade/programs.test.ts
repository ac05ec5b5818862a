import { expect } from 'chai';
import { Redis } from 'ioredis';
import { isShortForm } from '../support/generators/counts.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile } from '../support/nodes/access-file.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { type Build, current, released, releases } from '../support/nodes/release.ts';
import { patientWithPeers, type RunningNode } from '../support/nodes/running-node.ts';

for (const commit of releases) {
  describe(`programs of release ${commit}`, function () {
    this.timeout(120_000);
    let old: Build;
    let kafka: Kafka;
    let topic: string;
    const nodes: RunningNode[] = [];

    before(async function () {
      kafka = await sharedKafka(this);
      old = await released(this, commit);
    });

    beforeEach(() => {
      topic = freshTopicName('upgrade');
    });

    afterEach(() => Promise.all(nodes.splice(0).map((node) => node.end())));

    async function start(build: Build, own: Record<string, string> = {}): Promise<RunningNode> {
      const environment = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, KAFKA_PARTITIONS: '3', ...own };
      const node = await build.start(environment);
      nodes.push(node);
      return node.ready();
    }

    it('find every export, command, flag, variable, route and parameter that they had, and are told what their nodes lack', async () => {
      for (const entry of ['client', 'library'] as const) {
        const [before, now] = [await old[entry](), await current[entry]()] as Record<string, { prototype?: object }>[];
        const namesIn = (module: typeof before) =>
          Object.entries(module!).flatMap(([name, { prototype = {} }]) => [
            name,
            ...Object.getOwnPropertyNames(prototype).map((method) => `${name}.${method}`),
          ]);
        expect(namesIn(now)).to.include.members(namesIn(before));
      }
      const commands = [...(await old.command(['--help'])).matchAll(/^ {2}([a-z]+(?: [a-z-]+)?)(?: [A-Z[]| {2})/gm)];
      expect(commands).to.have.length.above(25);
      for (const [, command] of commands) {
        const help = (build: Build) => build.command([...command!.split(' '), '--help']);
        const [before, now] = await Promise.all([help(old), help(current)]);
        const namesIn = (text: string) => text.match(/^ {2}--[a-z-]+|(?<=\(or )[A-Z_]+/gm) ?? [];
        expect(namesIn(now), command).to.include.members(namesIn(before));
      }
      const routesOf = async (node: RunningNode) => {
        const { paths } = (await (await node.fetch('/openapi.json')).json()) as {
          paths: Record<string, Record<string, { parameters?: { name?: string; $ref?: string }[] }>>;
        };
        return Object.entries(paths).flatMap(([path, methods]) =>
          Object.entries(methods).flatMap(([method, { parameters = [] }]) =>
            ['', ...parameters.map(({ name, $ref }) => name ?? $ref)].map((name) => `${method} ${path} ${name}`),
          ),
        );
      };
      const oldNode = await start(old);
      if (releases.indexOf(commit) < releases.indexOf('5d5a4538')) await expectNoGroups(oldNode);
      expect(await routesOf(await start(current))).to.include.members(await routesOf(oldNode));
    });

    it('the TypeScript client, at a new node', async () => {
      const node = await start(current);
      const db = await (await old.client()).connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
      try {
        const version = await db.put('city', 'Sevilla', { contentType: 'text/plain', ttlMs: 60_000, onlyIf: 'absent' });
        const refusal = await db.put('city', 'Lugo', { onlyIf: 'absent' }).catch((error) => error);
        expect(refusal).to.include({ code: 'condition_failed', status: 412 });
        await db.expire('city', 120_000, { onlyIf: version });
        expect(await db.get('city', { consistency: 'linearizable' })).to.include({ contentType: 'text/plain' });
        await db.putMany([{ key: 'river', value: 'Tajo' }], { atomic: true });
        const outcomes = await db.getMany(['city', 'river']);
        const values = outcomes.map((outcome) => outcome.status === 'fulfilled' && String(outcome.value?.value));
        expect(values).to.deep.equal(['Sevilla', 'Tajo']);
        await db.delete('city');
        const seen = [];
        for await (const { key } of db.scan()) seen.push(String(key));
        for await (const { type } of db.watch()) if (seen.push(type) === 3) break;
        expect(seen).to.deep.equal(['river', 'put', 'synced']);
      } finally {
        await db.close();
      }
    });

    /** The new client and commands tell what a node from before 0.2.0 lacks. */
    async function expectNoGroups(node: RunningNode): Promise<void> {
      const db = await (await current.client()).connect({ nodes: [`127.0.0.1:${node.avroPort}`] });
      try {
        await db.put('a', '{"n":1}');
        const refusal = await db
          .groups({ by: ['n'] })
          .next()
          .catch((error) => error);
        expect(refusal.message).to.match(/^message_unknown: .*older version/);
        expect(
          await db
            .query({ include: ['a'] })
            .next()
            .catch(String),
        ).to.match(/message_unknown: .*older version/);
      } finally {
        await db.close();
      }
      for (const argv of [
        'query --group n',
        'query --live',
        'dump --where n=1',
        'get a --include b',
        'query --include b',
      ]) {
        const outcome = await current.command(argv.split(' '), { BITACORA_URL: node.url }).catch(String);
        expect(outcome, argv).to.match(/ended with 3: .*older version/);
      }
    }

    it('the commands, at a new node', async () => {
      const node = await start(current);
      const environment = { BITACORA_URL: node.url, BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic };
      const run = (...argv: string[]) =>
        isShortForm ? old.command(argv, environment) : old.commandProcess(argv, environment);
      await run('set', 'city', 'Sevilla', '--if-absent', '--ttl', '60s');
      await run('set', 'river', 'Tajo');
      expect(await run('get', 'city')).to.equal('Sevilla');
      await run('delete', 'city');
      expect(await run('scan')).to.equal('river\n');
      const report = (command: string) => run(command, `127.0.0.1:${node.port}`).catch(({ stdout }) => stdout);
      expect(await report('status')).to.match(new RegExp(`${node.port} +(ready|serving)`));
      // It may complain about the one broker, and about nodes of other tests.
      const findings = await report('doctor');
      expect(findings).to.contain(topic).and.not.to.contain(String(node.port));
    });

    it('their node, as the new status reports it', async () => {
      const access = new AccessFile({});
      const node = await start(old, { ACCESS_FILE: access.path }).finally(() => access.remove());
      const address = `127.0.0.1:${node.port}`;
      const { stdout } = await runCli(kafka, ['status', '--json', address]);
      const { problems, nodes: found, allIsWell, notes } = JSON.parse(stdout.toString());
      expect(found.find(({ id }: { id: string }) => id.endsWith(`:${node.port}`))).to.include({ ready: true });
      expect(allIsWell).to.equal(false);
      expect(notes.find((note: string) => note.includes('were not checked'))).to.include(`:${node.port}`);
      // It may complain about nodes of other tests.
      expect(JSON.stringify(problems)).not.to.include(`:${node.port}`);
    });

    it('the library, beside a new node', async () => {
      const node = await start(current);
      const { openTable, string } = await old.library();
      const table = await openTable({ brokers: [kafka.brokerList], topic, value: string });
      try {
        await table.put('a', 'library');
        const response = await node.fetch('/rpc?key=a&consistency=linearizable');
        const headers = { 'if-match': response.headers.get('etag')! };
        expect((await node.fetch('/rpc?key=a&value=node', { method: 'PUT', headers })).status).to.equal(200);
        await node.until(async () => table.get('a')?.value === 'node');
      } finally {
        await table.close();
      }
    });

    const clusters = [
      ['old', 'new', false],
      ['new', 'old', true],
      ['old', 'new', true],
      ['new', 'old', false],
    ] as const;
    // In the short form, each release has one cluster without SHARD, and the two latest also one with it.
    const inShortForm = clusters.slice(0, releases.slice(-2).includes(commit) ? 2 : 1);
    for (const [first, second, isSharded] of isShortForm ? inShortForm : clusters) {
      it(`a cluster whose first node is ${first} and whose second is ${second}${isSharded ? ', with SHARD' : ''}`, async () => {
        const clients: Redis[] = [];
        const join = async (age: 'old' | 'new') => {
          const port = await freePort();
          const shard = isSharded ? { SHARD: `${nodes.length}/2`, REPLICAS: '1', ...patientWithPeers } : {};
          const own = { REDIS_PORT: String(port), CLUSTER_SECRET: 'a secret of both nodes', ...shard };
          await start(age === 'old' ? old : current, own);
          clients.push(new Redis({ port, host: '127.0.0.1', retryStrategy: null }));
        };
        await join(first);
        if (!isSharded) expect(await clients[0]!.incr('before')).to.equal(1);
        await join(second);
        for (const node of nodes) {
          await node.until(async () => {
            const { members } = (await (await node.fetch('/cluster')).json()) as { members: { ready: boolean }[] };
            return members.filter(({ ready }) => ready).length === 2;
          });
        }
        const keys = ['a', 'b', 'c', 'd'];
        const count = async (client: Redis) => {
          const replies = [];
          for (let i = 0; i < 40; i += 1) replies.push(`${keys[i % 4]} ${await client.incr(keys[i % 4]!)}`);
          return replies;
        };
        const replies = (await Promise.all(clients.map(count))).flat();
        for (const client of clients) client.disconnect();
        expect(replies).to.have.members(keys.flatMap((key) => Array.from({ length: 20 }, (_, i) => `${key} ${i + 1}`)));
        for (const [i, node] of nodes.entries()) {
          await node.fetch(`/rpc?key=plain&value=${i}`, { method: 'PUT' });
          const response = await nodes[1 - i]!.fetch('/rpc?key=plain&consistency=linearizable');
          expect(await response.json()).to.include({ value: String(i) });
          expect(node.output).not.to.contain('cannot be reached');
        }
        if (!isSharded) return;
        // A node before 0.3.0 would take a relative constant for an object, and find nothing.
        const asked = nodes[first === 'new' ? 0 : 1]!;
        const ask = async (query: object) =>
          (await asked.fetch('/rpc/query', { method: 'POST', body: JSON.stringify(query) })).json();
        const answer = await ask({ where: { ts: { $lt: { $now: '0s' } } } });
        if (releases.indexOf(commit) >= releases.indexOf('72cf484d')) expect(answer).to.have.property('entries');
        else expect(answer).to.have.property('detail').that.includes('too old');
      });
    }
  });
}
