import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { pythonWith } from '../conformance/python.ts';

export interface DuckAnswer {
  readonly rows: readonly (readonly (string | null)[])[];
  /** Measured inside DuckDB's process. */
  readonly ms: number;
}

/** An empty DuckDB in memory, on one thread. It ends with this process. */
export class DuckDb {
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string>;
  readonly #closed: Promise<unknown>;

  private constructor(python: string) {
    const script = fileURLToPath(new URL('duckdb-sql.py', import.meta.url));
    this.#child = spawn(python, [script], { stdio: ['pipe', 'pipe', 'inherit'] });
    // If it ends early, `sql` reports that.
    this.#child.stdin.on('error', () => undefined);
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    this.#closed = once(this.#child, 'close');
  }

  /** Installs DuckDB on first use. Throws `Unavailable` if that fails. */
  static async launch(): Promise<DuckDb> {
    return new DuckDb(await pythonWith('duckdb==2.0.1'));
  }

  async sql(statement: string): Promise<DuckAnswer> {
    this.#child.stdin.write(`${JSON.stringify(statement)}\n`);
    const line = await this.#lines.next();
    if (line.done) throw new Error('DuckDB has ended');
    const answer = JSON.parse(line.value) as DuckAnswer | { readonly error: string };
    if ('error' in answer) throw new Error(`DuckDB: ${answer.error}`);
    return answer;
  }

  async stop(): Promise<void> {
    this.#child.stdin.end();
    await this.#closed;
  }
}
