import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { InProcessNode } from '../../nodes/in-process-node.ts';
import { until } from '../../until.ts';
import type { Row } from './answers.ts';
import { indexes, relations } from './relations.ts';
import { type ByTable, byTable, type Shop } from './shop.ts';
import { jsonColumn, tableNames } from './tables.ts';

export type Keep = 'all' | 'rows';

/**
 * A node with the three tables of a shop. It returns JSON columns as `keep: rows` has them, so that all responses
 * compare.
 */
export class ShopNode {
  readonly node: InProcessNode;
  readonly #keep: Keep;
  readonly #folder: string;

  private constructor(node: InProcessNode, keep: Keep, folder: string) {
    this.node = node;
    this.#keep = keep;
    this.#folder = folder;
  }

  static async start({ kafka, topics }: Shop, keep: Keep): Promise<ShopNode> {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-shop-'));
    const formats = { keyFormat: 'connect', valueFormat: 'debezium' };
    const tables = byTable((table) => ({
      topic: topics[table],
      ...formats,
      keep,
      indexes: indexes[table],
      relations: relations[table],
    }));
    const CONFIG_FILE = join(folder, 'bitacora.json');
    await writeFile(CONFIG_FILE, JSON.stringify({ brokerList: kafka.brokerList, tables }));
    // Two such nodes, their producer and their clients share one thread, on a machine that other tests keep busy.
    const node = await InProcessNode.start({ CONFIG_FILE, DATA_DIR: folder, READ_TIMEOUT_MS: '60000' });
    return new ShopNode(await node.ready(), keep, folder);
  }

  /** Sends a POST if there is a body. Returns undefined for a key without a value, and throws for other errors. */
  async ask<T>(path: string, parameters: Record<string, string>, body?: object): Promise<T | undefined> {
    const url = `${path}?${new URLSearchParams(parameters)}`;
    const response = await this.node.fetch(url, body && { method: 'POST', body: JSON.stringify(body) });
    const text = await response.text();
    if (response.ok) return this.parse(text);
    if (JSON.parse(text).code === 'key_not_found') return undefined;
    throw new Error(`${path} ${JSON.stringify({ ...parameters, ...body })} got ${text}`);
  }

  parse<T>(json: string): T {
    if (this.#keep === 'rows') return JSON.parse(json);
    return JSON.parse(json, (name, value: Row | string) =>
      name === jsonColumn && typeof value === 'string' ? JSON.parse(value) : value,
    );
  }

  async applied(recordCounts: ByTable<number>): Promise<void> {
    await until(
      async () => {
        const { partitions } = await this.node.status();
        const applied = byTable((name) =>
          partitions.reduce((sum, { table, position }) => sum + (table === name ? position : 0), 0),
        );
        return tableNames.every((table) => applied[table] === recordCounts[table]);
      },
      { what: `the node to apply ${JSON.stringify(recordCounts)}` },
    );
  }

  async stop(): Promise<void> {
    await this.node.stop();
    await rm(this.#folder, { recursive: true, force: true });
  }
}
