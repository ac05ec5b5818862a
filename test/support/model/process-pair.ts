import { getOrAdd } from '../../../src/runtime/maps.ts';
import { freePort } from '../kafka/ports.ts';
import { AccessFile, tokenOf } from '../nodes/access-file.ts';
import { NodeProcess } from '../nodes/node-process.ts';
import { type Environment, patience } from './cluster.ts';
import { Doors } from './doors.ts';

/** The nodes 0 and 1 as processes, which a test can kill. The token `app` must be able to read. */
export class ProcessPair {
  readonly #environment: Environment;
  readonly #access: AccessFile;
  readonly #ports: number[] = [];
  readonly #running: { readonly node: NodeProcess; readonly doors: Map<string, Doors> }[] = [];

  constructor(environment: Environment, rights: Readonly<Record<string, readonly string[]>>) {
    this.#access = new AccessFile(rights);
    const login = { ACCESS_FILE: this.#access.path, CLUSTER_SECRET: 'the secret of the model tests' };
    this.#environment = { ...patience, ...login, ...environment };
  }

  async start(numbers: readonly number[]): Promise<void> {
    while (this.#ports.length < 2) this.#ports.push(await freePort());
    const PEERS = this.#ports.map((port) => `127.0.0.1:${port}`).join();
    for (const number of numbers) {
      const node = await NodeProcess.start({ ...this.#environment, PEERS, API_PORT: String(this.#ports[number]) });
      this.#running[number] = { node, doors: new Map() };
    }
    for (const { node } of this.#running) await node.ready();
  }

  doors(number: number, name = 'app'): Doors {
    const { node, doors } = this.#running[number]!;
    return getOrAdd(doors, name, () => new Doors({ http: node.port, avro: node.avroPort, redis: 0 }, tokenOf(name)));
  }

  /** Resolves when both nodes have applied all that the topic has now. */
  async catchUp(): Promise<void> {
    const query = { consistency: 'linearizable', limit: 1, keysOnly: true };
    await Promise.all([0, 1].map((number) => this.doors(number).ok('GET', '/rpc/scan', { query })));
  }

  async kill(number: number): Promise<void> {
    const { node, doors } = this.#running[number]!;
    await node.kill();
    await Promise.all([...doors.values()].map((each) => each.close()));
  }

  async remove(): Promise<void> {
    for (const number of this.#running.keys()) await this.kill(number);
    this.#access.remove();
  }
}
