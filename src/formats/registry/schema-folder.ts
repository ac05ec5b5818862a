import { createHash } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { move } from '../../runtime/files.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Bundle } from './bundle.ts';
import { withoutQuery } from './paths.ts';

/**
 * The version of the files' format. Files of version 1 have no version marker, and identify a schema by its id alone.
 */
const version = 2;
/**
 * The cache key of a marker file, which is saved like a schema with this URL path. The marker records that one id may
 * name several schemas in this registry, as it does if the registry has several contexts. A cached schema must then not
 * be looked up by its id alone.
 */
const ambiguityPath = 'contexts';

/** Says why a registry that works returns no schema for a subject. */
export type Lack = 'absent' | 'forbidden';

/**
 * A cache of schemas on disk, for when the registry does not return a schema. Each schema is a JSON file, which is
 * found by the schema's URL path in the registry's API.
 */
export class SchemaFolder {
  readonly #folder: string;
  readonly #urls: readonly string[];
  readonly #logger: Logger;
  #lastWrite: Promise<void> = Promise.resolve();

  constructor(folder: string, urls: readonly string[], logger: Logger) {
    this.#folder = folder;
    this.#urls = urls;
    this.#logger = logger;
  }

  /**
   * Reads the saved schema for a URL path of the registry. Never rejects. With `byIdAlone`, it falls back to a file
   * that was saved under the id without a subject, as in format version 1. It skips that fallback if the registry is
   * known to use one id for several schemas.
   */
  async read(path: string, { byIdAlone }: { readonly byIdAlone: boolean }): Promise<Bundle | undefined> {
    await this.#lastWrite;
    const saved = await this.#readBundle(path);
    if (saved !== undefined || !byIdAlone || withoutQuery(path) === path) return saved;
    return (await this.#readFile(ambiguityPath)) === undefined ? this.#readBundle(withoutQuery(path)) : undefined;
  }

  /** Returns what the registry last said instead of a subject's latest schema, if that was saved. Never rejects. */
  async readLack(path: string): Promise<Lack | undefined> {
    await this.#lastWrite;
    const { version: found, lack } = (await this.#readFile(path)) ?? {};
    return found === version && (lack === 'absent' || lack === 'forbidden') ? lack : undefined;
  }

  /** Saves a schema, or its lack. Writes run one at a time, because two may be for the same file. Never rejects. */
  write(path: string, bundle: Bundle | Lack): Promise<void> {
    this.#lastWrite = this.#lastWrite
      .then(async () => {
        if (typeof bundle === 'string') return this.#writeFile(path, { lack: bundle });
        if (await this.#showsAmbiguity(path, bundle)) await this.#writeFile(ambiguityPath, {});
        await this.#writeFile(path, bundle);
      })
      .catch((error: unknown) => {
        this.#logger.warn(
          { err: error },
          'a schema was not saved: after a restart, the node needs the registry for it',
        );
      });
    return this.#lastWrite;
  }

  async #showsAmbiguity(path: string, bundle: Bundle): Promise<boolean> {
    if (bundle.context !== undefined && !this.#urls[0]!.includes('/contexts/')) return true;
    const old = withoutQuery(path) === path ? undefined : await this.#readBundle(withoutQuery(path));
    return old !== undefined && old.schema !== bundle.schema;
  }

  async #readBundle(path: string): Promise<Bundle | undefined> {
    const { version: found = 1, ...bundle } = (await this.#readFile(path)) ?? {};
    const isUsable = (found === 1 || found === version) && typeof bundle.schema === 'string';
    return isUsable ? (bundle as unknown as Bundle) : undefined;
  }

  /**
   * Reads the file that was saved for a URL path of the registry. Several registry URLs may be configured, and a file's
   * name is derived from the first. Their order may have changed since the file was saved, so each URL is tried.
   */
  async #readFile(path: string): Promise<Record<string, unknown> | undefined> {
    for (const url of this.#urls) {
      try {
        return JSON.parse(await readFile(this.#fileOf(url, path), 'utf8')) as Record<string, unknown>;
      } catch {
        // The file is missing or damaged.
      }
    }
    return undefined;
  }

  async #writeFile(path: string, content: object): Promise<void> {
    const file = this.#fileOf(this.#urls[0]!, path);
    await mkdir(this.#folder, { recursive: true });
    await writeFile(`${file}.new`, JSON.stringify({ version, ...content }));
    await move(`${file}.new`, file);
  }

  /**
   * Returns the name of the file for a URL path of the registry. The name also depends on the registry's own URL,
   * because each registry has its own ids.
   */
  #fileOf(url: string, path: string): string {
    const digest = createHash('sha256').update(`${url}/${path}`).digest('hex');
    return join(this.#folder, `${digest.slice(0, 32)}.json`);
  }
}
