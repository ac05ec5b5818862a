import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CliProcess } from '../nodes/cli-process.ts';
import { NodeProcess } from '../nodes/node-process.ts';
import type { KafkaCluster } from './cluster.ts';
import { clusterFile } from './compose.ts';
import { freePort } from './ports.ts';

const services = ['node1', 'node2', 'node3'] as const;

/**
 * The nodes of docker/cluster.yaml: with the environment that they have there, but addresses and folders of this
 * machine.
 */
export class ComposeNodes {
  readonly nodes = new Map<string, NodeProcess>();
  readonly #environments = new Map<string, Record<string, string>>();
  readonly #folder: string;
  readonly #cluster: KafkaCluster;

  private constructor(cluster: KafkaCluster, folder: string) {
    this.#cluster = cluster;
    this.#folder = folder;
  }

  static async start(cluster: KafkaCluster): Promise<ComposeNodes> {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-compose-'));
    const { entrypoint, command } = clusterFile.services.secrets!;
    const [program, ...args] = [...entrypoint!, ...command!];
    await promisify(execFile)(program!, args, { cwd: folder });
    const started = new ComposeNodes(cluster, folder);
    await Promise.all(services.map((service) => started.#start(service)));
    return started;
  }

  /** `docker compose exec SERVICE bitacora ...` */
  exec(service: string, argv: readonly string[]): CliProcess {
    const cli = new CliProcess(this.#cluster, argv, this.#environments.get(service));
    cli.child.stdin!.end();
    return cli;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.kill()));
    await rm(this.#folder, { recursive: true, force: true });
  }

  async #start(service: string): Promise<void> {
    const asThere = Object.entries(clusterFile.services[service]!.environment).map(([name, value]) => [
      name,
      this.#cluster.localize(value).replace('/secrets', this.#folder).replace(service, '127.0.0.1'),
    ]);
    const apiPort = await freePort();
    const avroPort = await freePort();
    const environment = {
      ...Object.fromEntries(asThere),
      API_PORT: String(apiPort),
      AVRO_PORT: String(avroPort),
      DATA_DIR: join(this.#folder, service),
      // Other tests set these.
      CREATE_TOPIC: '',
      SNAPSHOT_INTERVAL_MS: '',
    };
    this.#environments.set(service, environment);
    this.nodes.set(service, await (await NodeProcess.start(environment)).ready());
  }
}
