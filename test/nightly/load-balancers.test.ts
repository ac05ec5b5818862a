import { writeFile } from 'node:fs/promises';
import { Agent } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { type Answer, ask, type RequestParts } from '../support/clients/http-client.ts';
import { startNginxWith } from '../support/conformance/nginx.ts';
import { codeBlocks } from '../support/judges/code-blocks.ts';
import { findPeer, PeerServer } from '../support/judges/peer-program.ts';
import { type Kafka, kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { Unavailable } from '../support/kafka/unavailable.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { nodeNumbers, type SettingsOf, ThreeNodes } from '../support/nodes/three-nodes.ts';
import { patiently, until } from '../support/until.ts';

type Send = (method: string, path: string, parts?: RequestParts) => Promise<Answer>;
/** Makes the requests of one round, and throws if one fails. Nobody else writes `key`. */
type Client = (send: Send, key: string) => Promise<unknown>;

const clients: Readonly<Record<string, Client>> = {
  read: (send) => send('GET', '/rpc?key=constant'),
  write: (send, key) => send('POST', `/rpc?key=${key}`, { body: 'v', headers: { 'Content-Type': 'text/plain' } }),
  // If a balancer repeated a write that has taken effect, its condition would fail.
  async conditional(send, key) {
    const { headers } = await send('PUT', `/rpc?key=${key}&value=1`, { headers: { 'If-None-Match': '*' } });
    await send('PUT', `/rpc?key=${key}&value=2`, { headers: { 'If-Match': headers.etag! } });
  },
};

const recipe = (language: 'properties' | 'haproxy' | 'nginx'): string =>
  codeBlocks('docs/PRODUCTION.md', language, 'Rolling restarts')[0]!;

/** Returns the manual's configuration of a balancer, with the addresses of this test. */
function configuration(language: 'haproxy' | 'nginx', nodes: ThreeNodes, port: number): string {
  return recipe(language)
    .replace(/:?8080/, `127.0.0.1:${port}`)
    .replace(/node(\d):8082/g, (_, number) => `127.0.0.1:${nodes.at(number - 1).port}`);
}

async function startHaproxy(nodes: ThreeNodes, mode: 'http' | 'tcp'): Promise<PeerServer> {
  const howToGet = 'apt-get install haproxy';
  const program = await findPeer({ name: 'HAProxy', file: 'haproxy', variable: 'HAPROXY', howToGet });
  if (program === undefined) throw new Unavailable('there is no HAProxy');
  return PeerServer.start(
    program,
    async ({ port, folder }) => {
      const file = join(folder, 'haproxy.cfg');
      await writeFile(file, configuration('haproxy', nodes, port).replace('mode http', `mode ${mode}`));
      return ['-db', '-f', file];
    },
    (port) => ask({ port }, 'GET', '/health/live'),
  );
}

describe(`three nodes on ${kafkaName} restart in turn as the manual says, and no request fails`, function () {
  this.timeout(300_000);
  let kafka: Kafka;

  before(async function () {
    kafka = await sharedKafka(this);
  });

  async function expectNoFailure(
    context: Mocha.Context,
    startBalancer: (nodes: ThreeNodes) => Promise<PeerServer>,
    settingsOf?: SettingsOf,
  ): Promise<void> {
    const topic = freshTopicName('balanced');
    await createTopic(kafka, topic, { partitions: 6, config: { 'cleanup.policy': 'compact' } });
    const nodes = await ThreeNodes.start(NodeProcess, (node, peers) => ({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      ...Object.fromEntries([recipe('properties').trim().split('=')]),
      ...settingsOf?.(node, peers),
    }));
    let balancer: PeerServer | undefined;
    let load: Load | undefined;
    try {
      balancer = await orSkip(context, startBalancer(nodes));
      expect((await ask(balancer, 'PUT', '/rpc?key=constant&value=v')).status).to.equal(200);
      for (const node of nodeNumbers) await ask(nodes.at(node), 'GET', '/rpc?key=constant&consistency=linearizable');
      load = new Load(balancer);
      await load.continues();
      for (const node of nodeNumbers) {
        await nodes.restart(node);
        await until(async () => (await nodes.at(node).fetch('/health/ready?strict=true')).ok, patiently);
        await load.continues();
      }
      await load.stop();
      const { failures, requests } = load;
      expect(failures.slice(0, 10), `${failures.length} of ${requests} requests failed`).to.deep.equal([]);
    } finally {
      await load?.stop();
      await Promise.all([balancer?.stop(), nodes.end()]);
    }
  }

  it('behind HAProxy', function () {
    return expectNoFailure(this, (nodes) => startHaproxy(nodes, 'http'));
  });

  it('behind nginx', function () {
    return expectNoFailure(this, (nodes) => startNginxWith((port) => configuration('nginx', nodes, port)));
  });

  it('behind a balancer of TCP connections, as a Service of Kubernetes is, with reader threads', function () {
    const settingsOf: SettingsOf = () => ({ READ_THREADS: '1' });
    return expectNoFailure(this, (nodes) => startHaproxy(nodes, 'tcp'), settingsOf);
  });

  it('with SHARD, and a BITACORA_DRAIN_MS above the time limit for stopping', function () {
    const settingsOf: SettingsOf = (node) => ({ SHARD: `${node}/3`, BITACORA_DRAIN_MS: '15000' });
    return expectNoFailure(this, (nodes) => startHaproxy(nodes, 'http'), settingsOf);
  });
});

/** Runs each kind of client with and without keep-alive. No client repeats a request. */
class Load {
  readonly failures: string[] = [];
  requests = 0;
  readonly #balancer: PeerServer;
  readonly #rounds: number[] = [];
  readonly #running: Promise<void>[];
  #isStopped = false;

  constructor(balancer: PeerServer) {
    this.#balancer = balancer;
    this.#running = Object.keys(clients).flatMap((name) =>
      [true, true, true, false].map((keepAlive) => this.#repeat(name, keepAlive)),
    );
  }

  /** Resolves when each client has made some more requests. */
  async continues(): Promise<void> {
    const before = [...this.#rounds];
    await until(() => this.#rounds.every((rounds, i) => rounds >= before[i]! + 10), patiently);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
  }

  async #repeat(name: string, keepAlive: boolean): Promise<void> {
    const number = this.#rounds.push(0) - 1;
    const agent = new Agent({ keepAlive });
    const send: Send = async (method, path, parts) => {
      this.requests += 1;
      const answer = await ask(this.#balancer, method, path, { ...parts, agent });
      if (answer.status !== 200) throw new Error(`${answer.status} ${answer.text}`);
      return answer;
    };
    for (; !this.#isStopped; this.#rounds[number]! += 1) {
      await clients[name]!(send, `${number}-${this.#rounds[number]}`).catch((error: Error) => {
        this.failures.push(`${name}, ${keepAlive ? 'with' : 'without'} keep-alive: ${error.message}`);
      });
      // The load must leave a small machine the time to start a node.
      await sleep(20);
    }
    agent.destroy();
  }
}
