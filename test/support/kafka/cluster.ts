import type { Admin, KafkaConfig, PartitionMetadata } from 'kafkajs';
import type { Context } from 'mocha';
import { patiently, until } from '../until.ts';
import { kafkajsClient, lacksLeader } from './client.ts';
import { clusterFile, serverSettingsOf } from './compose.ts';
import { runJava, tryJava } from './java-host.ts';
import { onTeardown, orSkip } from './kafka.ts';
import { LocalBroker } from './local-broker.ts';
import { freePort } from './ports.ts';
import type { ServerSettings } from './settings.ts';

const brokerIds = [1, 2, 3] as const;
/** In lists of controllers, such an address has an id before it and a disk's id behind. */
const listedAddress = /,(?:\d+@)?((?:kafka|controller)\d:\d+)(?::[\w-]+)?/g;
const serviceAddress = /\b(?:kafka|controller)\d:\d+\b/g;
/** The jars may have to be downloaded first. */
const launchTimeoutMs = 300_000;

export type BrokerId = (typeof brokerIds)[number];

export interface ClusterOptions {
  /** Server properties beside, or instead of, those of docker/cluster.yaml. */
  readonly settings?: ServerSettings;
  /** Further server properties of single services, such as `kafka1`. */
  readonly settingsOf?: Readonly<Record<string, ServerSettings>>;
  /** How many of the file's controllers to start. One starts faster, and nobody else then has to be paused with it. */
  readonly controllers?: 1 | 3;
}

let shared: Promise<KafkaCluster> | undefined;

/**
 * The one cluster of this mocha run, whose brokers a test may kill and pause if it heals them afterwards. Elections
 * take 3 s instead of 9.
 */
export function sharedCluster(context: Context): Promise<KafkaCluster> {
  context.timeout(launchTimeoutMs);
  const settings = { 'broker.session.timeout.ms': '3000', 'broker.heartbeat.interval.ms': '500' };
  shared ??= KafkaCluster.launch({ settings });
  return orSkip(context, shared);
}

/**
 * The brokers of docker/cluster.yaml with the settings that they have there, each a process that tests may kill, pause
 * and restart.
 */
export class KafkaCluster {
  readonly how = 'maven';
  readonly #options: ClusterOptions;
  /** Addresses on this machine, by those in the file. */
  readonly #addresses = new Map<string, string>();
  /** By the names of their services. */
  readonly #servers = new Map<string, LocalBroker>();

  private constructor(options: ClusterOptions) {
    this.#options = options;
  }

  /** Skips the suite, or fails it under CI, where there is no Java or no way to get Kafka's jars. */
  static start(context: Context, options?: ClusterOptions): Promise<KafkaCluster> {
    context.timeout(launchTimeoutMs);
    return orSkip(context, KafkaCluster.launch(options));
  }

  static async launch(options: ClusterOptions = {}): Promise<KafkaCluster> {
    const { controllers = 1 } = options;
    const cluster = new KafkaCluster(options);
    const first = Array.from({ length: controllers }, (_, i) => `controller${i + 1}`);
    const brokers = brokerIds.map((id) => `kafka${id}`);
    for (const service of [...first, ...brokers]) await cluster.#findPort(service);
    onTeardown(() => cluster.stop());
    const launching = first.map((service) => cluster.#launch(service));
    // Brokers of Kafka 4.1 that see a leader whose election is not confirmed never register.
    if (controllers > 1) await Promise.all(launching).then(() => cluster.#hasController());
    const launched = await Promise.allSettled([...launching, ...brokers.map((service) => cluster.#launch(service))]);
    const failure = launched.find((each) => each.status === 'rejected');
    if (failure) {
      await cluster.stop();
      throw failure.reason;
    }
    await cluster.#poll(async (admin) => (await admin.describeCluster()).brokers.length === brokers.length);
    return cluster;
  }

  /** Starts a service of docker/cluster.yaml that has not run yet. */
  async add(service: string): Promise<void> {
    await this.#findPort(service);
    await this.#launch(service);
  }

  get brokerList(): string {
    const brokers = [...this.#servers].filter(([service]) => service.startsWith('kafka'));
    return brokers.map(([, { brokerList }]) => brokerList).join();
  }

  /**
   * Has addresses of this machine in place of those of docker/cluster.yaml. Servers that do not run are left out of
   * lists.
   */
  localize(text: string): string {
    return text
      .replaceAll(listedAddress, (item, address) => (this.#addresses.has(address) ? item : ''))
      .replaceAll(serviceAddress, (address) => this.#addresses.get(address)!);
  }

  has(service: string): boolean {
    return this.#servers.has(service);
  }

  /** A server by the name of its service. */
  server(service: string): LocalBroker {
    const server = this.#servers.get(service);
    if (server === undefined) throw new Error(`${service} was not started`);
    return server;
  }

  /** The only controller, unless the test wanted three. */
  get controller(): LocalBroker {
    return this.server('controller1');
  }

  broker(id: BrokerId): LocalBroker {
    return this.server(`kafka${id}`);
  }

  /** The brokers that are neither killed nor paused: clients without a deadline of their own hang at the others. */
  get reachable(): { readonly brokerList: string } {
    const up = [...this.#servers].filter(([service, { isUp }]) => service.startsWith('kafka') && isUp);
    return { brokerList: up.map(([, { brokerList }]) => brokerList).join() };
  }

  async admin<T>(use: (admin: Admin) => Promise<T>, config: Partial<KafkaConfig> = {}): Promise<T> {
    const admin = kafkajsClient(this.reachable, { requestTimeout: 5_000, ...config }).admin();
    await admin.connect();
    try {
      return await use(admin);
    } finally {
      await admin.disconnect();
    }
  }

  /** Resolves with the topic's partitions, in order, once all of them are as wanted. */
  async until(topic: string, isWanted: (partition: PartitionMetadata) => boolean): Promise<PartitionMetadata[]> {
    let partitions: PartitionMetadata[] = [];
    await this.#poll(async (admin) => {
      const { topics } = await admin.fetchTopicMetadata({ topics: [topic] });
      partitions = topics[0]!.partitions.sort((a, b) => a.partitionId - b.partitionId);
      return partitions.every(isWanted);
    });
    return partitions;
  }

  /** Resolves once some partition of the topic has no leader: `until` never sees those. */
  async lacksLeader(topic: string): Promise<void> {
    await this.#poll((admin) => admin.fetchTopicMetadata({ topics: [topic] }).then(() => false, lacksLeader));
  }

  /** Resolves once every replica of the topic is in sync. */
  async inSync(topic: string): Promise<void> {
    await this.until(topic, ({ isr, replicas }) => isr.length === replicas.length);
  }

  async leaderOf(topic: string, partition = 0): Promise<BrokerId> {
    const partitions = await this.until(topic, () => true);
    return partitions[partition]!.leader as BrokerId;
  }

  /** Moves the partition to these brokers, and its leadership to the first of them. */
  async reassign(topic: string, partition: number, replicas: readonly BrokerId[]): Promise<void> {
    const topics = [{ topic, partitionAssignment: [{ partition, replicas: [...replicas] }] }];
    // Again, because kafkajs refuses everything while some partition has no leader.
    await this.#poll((admin) => admin.alterPartitionReassignments({ topics }).then(() => true));
    await this.until(
      topic,
      (each) =>
        each.partitionId !== partition ||
        (each.replicas.join() === replicas.join() && each.isr.length === replicas.length),
    );
    if ((await this.leaderOf(topic, partition)) !== replicas[0]) await this.elect(topic, partition, 'preferred');
  }

  /** Has the controller elect a leader: the first replica, or any one that is alive, whatever it lacks. */
  async elect(topic: string, partition: number, type: 'preferred' | 'unclean'): Promise<void> {
    await runJava({ main: 'org.apache.kafka.tools.LeaderElectionCommand' }, [
      '--bootstrap-server',
      this.reachable.brokerList,
      '--election-type',
      type,
      '--topic',
      topic,
      '--partition',
      String(partition),
    ]);
  }

  /** Resumes and starts what a test has paused and killed. */
  async heal(): Promise<void> {
    const servers = [...this.#servers.values()];
    for (const server of servers) server.resume();
    await Promise.all(servers.filter(({ isUp }) => !isUp).map((server) => server.start()));
  }

  /** Ends all servers for good and removes their data. */
  async stop(): Promise<void> {
    await Promise.all([...this.#servers.values()].map((each) => each.stop()));
  }

  async #hasController(): Promise<void> {
    const args = ['--bootstrap-controller', this.controller.brokerList, 'describe', '--status'];
    await until(
      async () => (await tryJava({ main: 'org.apache.kafka.tools.MetadataQuorumCommand' }, args)).exitCode === 0,
      patiently,
    );
  }

  async #findPort(service: string): Promise<void> {
    const [address] = /[^/]+$/.exec(clusterFile.services[service]!.environment.KAFKA_ADVERTISED_LISTENERS!)!;
    this.#addresses.set(address, `127.0.0.1:${await freePort()}`);
  }

  async #launch(service: string): Promise<void> {
    const { CLUSTER_ID: clusterId, FORMAT_FLAGS: flags } = clusterFile.services[service]!.environment;
    const ofFile = Object.entries(serverSettingsOf(service)).map(([name, value]) => [name, this.localize(value)]);
    const settings = {
      ...Object.fromEntries(ofFile),
      ...this.#options.settings,
      ...this.#options.settingsOf?.[service],
    };
    settings.listeners = settings['advertised.listeners'];
    const port = Number(/\d+$/.exec(settings.listeners)![0]);
    const formatFlags = flags === undefined ? [] : [this.localize(flags)];
    const options = { port, clusterId: clusterId!, settings, formatFlags };
    this.#servers.set(service, await LocalBroker.launchServer(options));
  }

  /** Asks again and again until the answer is true; one that cannot be had counts as false. */
  async #poll(question: (admin: Admin) => Promise<boolean>): Promise<void> {
    const config = { retry: { retries: 0 } };
    await until(() => this.admin(question, config).catch(() => false), patiently);
  }
}
