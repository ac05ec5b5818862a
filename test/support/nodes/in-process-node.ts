import { jsonLogger } from '../../../src/runtime/logger.ts';
import { nodeConfig } from '../../../src/server/config/config.ts';
import { readWithFile } from '../../../src/server/config/config-file.ts';
import { options } from '../../../src/server/config/options.ts';
import { createNode, type Node } from '../../../src/server/node.ts';
import { countingClock } from '../fakes/counted-work.ts';
import { environmentOf, RunningNode } from './running-node.ts';

/**
 * A node in the test's own process, on real ports. It starts in a tenth of the processor time of a `NodeProcess`, but
 * nobody can kill or pause it, and it needs `BROKER_LIST`.
 */
export class InProcessNode extends RunningNode {
  readonly clock = countingClock();
  readonly #node: Node;
  #output = '';
  #hasFailed = false;
  #stopped: Promise<void> | undefined;

  private constructor(environment: NodeJS.ProcessEnv) {
    super(environment);
    const { values, file } = readWithFile(options, [], environment);
    const config = nodeConfig(values, file);
    const logger = jsonLogger(config.logLevel, (line) => {
      this.#output += line;
    });
    this.#node = createNode(config, logger, (error) => this.#fail(error), { clock: this.clock });
    this.#node.run().catch((error: Error) => this.#fail(error));
  }

  /** Resolves before the node listens, as `NodeProcess.start` does. */
  static async start(environment: Record<string, string>): Promise<InProcessNode> {
    return new InProcessNode(await environmentOf(environment));
  }

  /** Lets a test look into the node's stores. */
  get openTables(): Node['tables'] {
    return this.#node.tables;
  }

  get output(): string {
    return this.#output;
  }

  protected get hasEnded(): boolean {
    return this.#stopped !== undefined;
  }

  async stop(): Promise<number> {
    await this.end();
    return this.#hasFailed ? 1 : 0;
  }

  end(): Promise<void> {
    this.#stopped ??= this.#node.stop();
    return this.#stopped;
  }

  #fail(error: Error): void {
    this.#output += `bitacora: ${error.message}\n`;
    this.#hasFailed = true;
    void this.end();
  }
}
