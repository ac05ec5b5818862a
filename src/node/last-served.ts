import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Cluster } from '../cluster/cluster.ts';
import { FatalError } from '../runtime/errors.ts';
import { moveSync } from '../runtime/files.ts';
import type { Service } from '../runtime/lifecycle.ts';
import type { Logger } from '../runtime/logger.ts';
import type { TableSettings } from './table-settings.ts';

type Served = Pick<TableSettings, 'name' | 'topic'>;

const formatVersion = 1;

/** Returns the refusal of settings that change the default table, although DEFAULT_TABLE is not set. */
export function defaultTableChange(from: string, tables: readonly Served[], where: string): FatalError {
  const { name } = tables[0]!;
  const keep = tables.some((table) => table.name === from) ? `"${from}" to keep that, or to ` : '';
  return new FatalError(
    `requests that name no table have gone to "${from}" ${where}, and would now go to "${name}": ` +
      `set DEFAULT_TABLE (defaultTable in CONFIG_FILE) to ${keep}"${name}" if the change is meant`,
  );
}

/**
 * Keeps a start from changing the default table unless DEFAULT_TABLE is set. It throws a `FatalError` if the last run
 * had another default. A node that has none of that run's tables is new, or does other work. The returned service then
 * asks the other nodes, and calls `onFatal` if their default is another of this node's tables.
 */
export function defaultTableCheck(
  { tables, defaultTable }: { readonly tables: readonly Served[]; readonly defaultTable: string | undefined },
  lastServed: LastServed,
  cluster: Pick<Cluster, 'askAll' | 'defaultTables'>,
  onFatal: (error: FatalError) => void,
): Service {
  const [first, ...others] = tables.map(({ name }) => name);
  const isNew = tables.every(({ name }) => lastServed.topicOf(name) === undefined);
  if (defaultTable === undefined && !isNew && first !== lastServed.defaultTable) {
    throw defaultTableChange(lastServed.defaultTable!, tables, `in the last run (${lastServed.path})`);
  }
  const askOthers = async (): Promise<void> => {
    if (defaultTable !== undefined || !isNew || others.length === 0) return;
    await cluster.askAll();
    const other = cluster.defaultTables.find(({ table }) => others.includes(table));
    if (other === undefined) return;
    lastServed.forget();
    onFatal(defaultTableChange(other.table, tables, `at node ${other.id}`));
  };
  return { name: 'default table', run: async () => void askOthers(), stop: async () => {} };
}

/**
 * Remembers the tables that a node has served, with the default table first, in a file in DATA_DIR. The file is named
 * after the node's port and not after its host, because a container may get another host name at each start.
 */
export class LastServed {
  readonly path: string;
  readonly #logger: Logger;
  #tables: readonly Served[];
  #isGivenUp = false;

  constructor({ dataDir, apiPort }: { readonly dataDir: string; readonly apiPort: number }, logger: Logger) {
    this.path = join(dataDir, `tables-${apiPort}.json`);
    this.#logger = logger;
    this.#tables = readTables(this.path);
  }

  get defaultTable(): string | undefined {
    return this.#tables[0]?.name;
  }

  topicOf(table: string): string | undefined {
    return this.#tables.find(({ name }) => name === table)?.topic;
  }

  /** Saves the tables if they have changed. */
  note(tables: readonly Served[]): void {
    const isSame = ({ name, topic }: Served, at: number) =>
      this.#tables[at]?.name === name && this.#tables[at].topic === topic;
    if (this.#isGivenUp || (tables.length === this.#tables.length && tables.every(isSame))) return;
    this.#tables = tables;
    try {
      mkdirSync(dirname(this.path), { recursive: true });
      writeFileSync(`${this.path}.new`, `${JSON.stringify({ version: formatVersion, tables })}\n`);
      moveSync(`${this.path}.new`, this.path);
    } catch (error) {
      const { message } = error as Error;
      this.#logger.warn(`the node cannot remember its tables for its next start: make DATA_DIR writable (${message})`);
    }
  }

  /** Removes the file, and saves no other. Call it if the node's tables turn out to be wrong. */
  forget(): void {
    this.#isGivenUp = true;
    try {
      rmSync(this.path);
    } catch {
      // The node has saved no file.
    }
  }
}

/** Returns no tables if the file is missing, damaged or of another version. */
function readTables(path: string): readonly Served[] {
  try {
    const { version, tables } = JSON.parse(readFileSync(path, 'utf8')) as { version: unknown; tables: Served[] };
    const isServed = ({ name, topic }: Served) => typeof name === 'string' && typeof topic === 'string';
    return version === formatVersion && tables.every(isServed) ? tables : [];
  } catch {
    return [];
  }
}
