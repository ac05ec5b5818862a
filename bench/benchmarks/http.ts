import { match } from 'node:assert/strict';
import { makeCertificate } from '../../test/support/broker/certificate.ts';
import { bearer, TestIssuer } from '../../test/support/fakes/issuer.ts';
import type { Figure, Rounds } from '../figures.ts';
import { inWords, type Load, type Stage } from '../stage.ts';
import { producer, warmUpKafka } from '../support/broker-load.ts';
import {
  type HttpStore,
  type NodeSetup,
  type NodeStore,
  startEtcd,
  startNodeStore,
  startWebdis,
} from '../support/http-stores.ts';
import { checkWritten, fill, httpWork, setLoad, type Work } from '../support/key-loads.ts';
import { logged, startRedis, withRedis } from '../support/redis.ts';
import { newTopic } from '../support/topics.ts';

type ByName<T> = Record<string, T>;

const plain = 'a plain node';
const copy = 'a second copy';
/** Many short rounds even out a machine whose speed changes from second to second. */
const timing = { warmUpMs: 2_000, roundMs: 500, rounds: 9 };
const variantTiming = { ...timing, rounds: 7 };
const fixedPerSecond = 1_000;
const latencyRounds = 3;
const titles = {
  put: 'PUT over HTTP',
  get: 'GET over HTTP',
  proxiedGet: "GET with a proxy's headers",
  conditionalPut: 'PUT with `If-Match: *`',
  set: '`SET` without a pipeline',
};

export async function http(stage: Stage): Promise<Figure[]> {
  await warmUpKafka(stage, producer, await newTopic(stage, {}));
  const redis = await startRedis(stage, logged);
  const bitacora = await startNodeStore(stage);
  const nodes = { bitacora, [copy]: await startNodeStore(stage) };
  const peers = { Webdis: await startWebdis(stage, redis.port), etcd: await startEtcd(stage) };
  const stores: ByName<HttpStore> = { ...nodes, ...peers };
  await perProgram(stores, (store) => fill(stage, store));

  // etcd waits for its disk at each write, and the others do not, so only its reads are compared.
  const loads = {
    ...(await httpLoads(stage, { ...nodes, Webdis: peers.Webdis }, ['put'])),
    ...(await httpLoads(stage, stores, ['get', 'proxiedGet'])),
  };
  const sets = await perProgram(nodes, ({ redisPort }) => setLoad(stage, redisPort));
  loads[titles.set] = { ...sets, Redis: await setLoad(stage, redis.port) };
  const rates = await stage.ratesTogether(loads, timing);
  const putTimes = await latencies(stage, { bitacora, Webdis: peers.Webdis }, 'put');
  const getTimes = await latencies(stage, { bitacora, ...peers }, 'get');

  await perProgram({ ...nodes, Webdis: peers.Webdis }, checkWritten);
  // Webdis passes an error of Redis on with the status 200.
  const statistics = await withRedis(redis.port, (client) => client.info('commandstats'));
  match(statistics, /^cmdstat_get:.*,rejected_calls=0,failed_calls=0/m);
  match(statistics, /^cmdstat_set:.*,rejected_calls=0,failed_calls=0/m);
  const plainGets = rates.find(({ what }) => what === titles.get)!.rounds.bitacora;
  return [...rates, ...putTimes, ...getTimes].map((figure) => {
    const { [copy]: again, ...rounds } = figure.rounds;
    const baselines = {
      ...(again && { [copy]: again }),
      ...(figure.what === titles.proxiedGet && { 'a plain GET': plainGets }),
    };
    return { ...figure, rounds, baselines };
  });
}

export async function httpVariants(stage: Stage): Promise<Figure[]> {
  await warmUpKafka(stage, producer, await newTopic(stage, {}));
  const setups = { 'a JWT': await jwtSetup(stage), TLS: await tlsSetup(stage), '12 partitions': { partitions: 12 } };
  const figures: Figure[] = [];
  for (const [name, setup] of Object.entries<NodeSetup>(setups)) {
    const rates = await compareWithPlain(stage, setup, async (nodes) => ({
      ...(await httpLoads(stage, nodes, ['put', 'get', 'proxiedGet'])),
      [titles.set]: await perProgram(nodes, (node) =>
        setLoad(stage, node.redisPort, node === nodes.bitacora ? setup.redisFlags : []),
      ),
    }));
    figures.push(...rates.map((figure) => ({ ...figure, what: `${figure.what}, with ${name}` })));
  }
  // A conditional write gives its table owners, which changes the other writes. So it has nodes to itself.
  const conditional = await compareWithPlain(stage, {}, async (nodes) => ({
    [titles.conditionalPut]: {
      bitacora: (await httpWork(stage, nodes.bitacora!, 'conditionalPut')).load,
      [plain]: (await httpWork(stage, nodes[plain]!, 'put')).load,
    },
  }));
  return [...figures, ...conditional];
}

async function compareWithPlain(
  stage: Stage,
  setup: NodeSetup,
  loadsFor: (nodes: ByName<NodeStore>) => Promise<ByName<ByName<Load>>>,
): Promise<Figure[]> {
  const nodes = { bitacora: await startNodeStore(stage, setup), [plain]: await startNodeStore(stage) };
  await perProgram(nodes, (node) => fill(stage, node));
  const figures = await stage.ratesTogether(await loadsFor(nodes), variantTiming);
  await perProgram(nodes, checkWritten);
  return figures;
}

async function jwtSetup(stage: Stage): Promise<NodeSetup> {
  const issuer = await TestIssuer.start();
  stage.defer(() => issuer.stop());
  // With the further claim, the token is about as long as one of Keycloak.
  const token = issuer.token({ company: 'one', more: 'x'.repeat(600) });
  const environment = {
    CONFIG_FILE: stage.file('issuer.yaml', issuer.yaml()),
    ACCESS_FILE: stage.file('access.txt', 'users jwt:acme/company read write limit:requests=1000000\n'),
  };
  return { environment, headers: bearer(token), redisFlags: ['-a', token] };
}

async function tlsSetup(stage: Stage): Promise<NodeSetup> {
  const { cert, key } = await makeCertificate(stage.file(''), 'node');
  return { environment: { API_TLS_CERT_FILE: cert, API_TLS_KEY_FILE: key }, redisFlags: ['--tls', '--cacert', cert] };
}

async function httpLoads(stage: Stage, stores: ByName<HttpStore>, works: Work[]): Promise<ByName<ByName<Load>>> {
  const loads: ByName<ByName<Load>> = {};
  for (const work of works) {
    loads[titles[work]] = await perProgram(stores, async (store) => (await httpWork(stage, store, work)).load);
  }
  return loads;
}

async function latencies(stage: Stage, stores: ByName<HttpStore>, work: Work): Promise<Figure[]> {
  const programs = await perProgram(stores, async (store) => {
    const wrk = await httpWork(stage, store, work);
    return async () => (await wrk.latenciesMs(fixedPerSecond)).sort((a, b) => a - b);
  });
  const results = Object.entries(await stage.alternate(programs, stage.size(latencyRounds)));
  return [50, 99].map((percent) => {
    const percentile = (sorted: number[]): number => sorted[Math.floor((sorted.length * percent) / 100)]!;
    const rounds: ByName<readonly number[]> = Object.fromEntries(
      results.map(([name, all]) => [name, all.map(percentile)]),
    );
    return {
      what: `${titles[work]} at ${inWords(fixedPerSecond)} a second, p${percent}`,
      unit: 'ms',
      rounds: rounds as Rounds,
    };
  });
}

/** Calls `work` for one program after the other, and returns the results under the programs' names. */
async function perProgram<T, R>(programs: ByName<T>, work: (program: T) => Promise<R>): Promise<ByName<R>> {
  const results: ByName<R> = {};
  for (const [name, program] of Object.entries(programs)) results[name] = await work(program);
  return results;
}
