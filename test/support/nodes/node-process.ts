import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { typeScriptFlags } from '../typescript/flags.ts';
import { environmentOf, RunningNode } from './running-node.ts';

export { type ReadyStatus, type TableStatus, withoutTables } from './running-node.ts';

const built = [fileURLToPath(new URL('../../../dist/cli.js', import.meta.url))];

/**
 * The program from its sources, after a module of test/support/faults has changed them. The built program is a bundle,
 * which none can change.
 */
export function changedProgram(name: string): string[] {
  const [change, program] = [`../faults/${name}.ts`, '../../../src/cli.ts'].map(
    (path) => new URL(path, import.meta.url),
  );
  return [...typeScriptFlags, '--import', change!.href, fileURLToPath(program!)];
}

export interface ProcessOptions {
  /** By default as many as the machine allows. */
  readonly openFilesMax?: number;
  /** Arguments of Node.js that run another program than the built one. */
  readonly program?: readonly string[] | undefined;
}

/**
 * The built program as a process of its own, as a user runs it. A test that needs no process starts an `InProcessNode`.
 */
export class NodeProcess extends RunningNode {
  readonly #child: ChildProcess;
  readonly #exited: Promise<number | null>;
  #output = '';

  private constructor(child: ChildProcess, environment: NodeJS.ProcessEnv) {
    super(environment);
    this.#child = child;
    child.stdout?.on('data', (chunk: Buffer) => {
      this.#output += chunk.toString();
    });
    child.stderr?.on('data', (chunk: Buffer) => {
      this.#output += chunk.toString();
    });
    this.#exited = once(child, 'exit').then(([code]) => code as number | null);
  }

  /** Starts the program; `environment` replaces the caller's, but for PATH and the like. */
  static async start(
    environment: Record<string, string>,
    argv: readonly string[] = [],
    { openFilesMax, program = built }: ProcessOptions = {},
  ): Promise<NodeProcess> {
    const env = await environmentOf(environment);
    const limit = openFilesMax === undefined ? '' : `ulimit -n ${openFilesMax} && `;
    const command = ['-c', `${limit}exec "$0" "$@"`, process.execPath, ...program, ...argv];
    const child = spawn('sh', command, { env, stdio: ['ignore', 'pipe', 'pipe'] });
    return new NodeProcess(child, env);
  }

  get output(): string {
    return this.#output;
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** The exit code, once it has ended. */
  get exited(): Promise<number | null> {
    return this.#exited;
  }

  protected get hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  /** Ends it as an orchestrator does, and answers its exit code. */
  async stop(): Promise<number | null> {
    this.#child.kill('SIGTERM');
    return this.#exited;
  }

  /** The process keeps its connections and its port but does nothing until resume(). */
  pause(): void {
    this.#child.kill('SIGSTOP');
  }

  resume(): void {
    this.#child.kill('SIGCONT');
  }

  end(): Promise<void> {
    return this.kill();
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }
}
