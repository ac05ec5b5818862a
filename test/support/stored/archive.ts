// Writes and opens the archives in test/fixtures/releases. Each has what one release has stored in all cases.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { homedir, hostname, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Kafka } from '../kafka/kafka.ts';
import { freePort } from '../kafka/ports.ts';
import { NodeProcess } from '../nodes/node-process.ts';
import { Build, buildOf, current, isAtLeast, type Release } from '../nodes/release.ts';
import { fileCases } from './file-cases.ts';
import { recordCases } from './record-cases.ts';
import { snapshotCases } from './snapshot-cases.ts';
import { Stage, type StoredCase } from './stage.ts';

const run = promisify(execFile);

/**
 * Snapshots, offsets, caches and rows expire. So every release writes on this day, whatever the real date is, and the
 * tests open its data an hour later.
 */
const writtenAtMs = Date.UTC(2022, 0, 1);
const openedAtMs = writtenAtMs + 3_600_000;

export function casesOf(release: Release): StoredCase[] {
  return [...fileCases, ...recordCases, ...snapshotCases].filter(
    ({ since, upTo = release }) => isAtLeast(release, since) && isAtLeast(upTo, release),
  );
}

const fileOf = (release: Release): string =>
  fileURLToPath(new URL(`../../fixtures/releases/${release}.tar.gz`, import.meta.url));

/** An unpacked archive: a folder for each case, and that of a broker with their topics. */
export class Archive {
  readonly #release: Release;
  readonly #folder: string;
  readonly #build: Build;
  readonly #restoreClock: () => void;
  #broker: NodeProcess | undefined;
  #kafka!: Kafka;

  /** Sets the clock of this process, and that of the programs which it starts, until `close`. */
  private constructor(release: Release, folder: string, build: Build, nowMs: number) {
    this.#release = release;
    this.#folder = folder;
    const { now } = Date;
    const shiftMs = nowMs - now();
    Date.now = () => now() + shiftMs;
    this.#restoreClock = () => {
      Date.now = now;
    };
    const shifting = `data:text/javascript,const { now } = Date; Date.now = () => now() + ${shiftMs};`;
    this.#build = new Build(build.folder, ['--import', shifting]);
  }

  /** Lets the release run its cases, and saves all that it has stored. Returns the archive's path. */
  static async write(release: Release): Promise<string> {
    const archive = new Archive(release, await newFolder(), await buildOf(release), writtenAtMs);
    try {
      await archive.#startBroker();
      for (const each of casesOf(release)) await archive.#write(each);
      await archive.#broker!.stop();
      await removeTraces(archive.#folder);
      await run('tar', ['--numeric-owner', '-czf', fileOf(release), '.'], { cwd: archive.#folder });
      return fileOf(release);
    } finally {
      await archive.close();
    }
  }

  /** Unpacks the release's archive, and starts this version's broker on its topics. */
  static async unpack(release: Release): Promise<Archive> {
    const folder = await newFolder();
    await run('tar', ['--no-same-owner', '-xzf', fileOf(release)], { cwd: folder });
    const archive = new Archive(release, folder, current, openedAtMs);
    await archive.#startBroker().catch(async (error: unknown) => {
      await archive.close();
      throw error;
    });
    return archive;
  }

  async open(each: StoredCase): Promise<void> {
    const stage = this.#stageOf(each);
    const { facts } = JSON.parse(await readFile(stage.path('facts.json'), 'utf8'));
    await each.open(stage, facts).finally(() => stage.end());
  }

  async close(): Promise<void> {
    this.#restoreClock();
    await this.#broker?.end();
    await rm(this.#folder, { recursive: true });
  }

  async #write(each: StoredCase): Promise<void> {
    const stage = this.#stageOf(each);
    await mkdir(stage.folder);
    try {
      await writeFile(stage.path('facts.json'), JSON.stringify({ facts: await each.write(stage) }));
    } catch (cause) {
      throw new Error(`Release ${this.#release} has not stored ${each.title}`, { cause });
    } finally {
      await stage.end();
    }
  }

  #stageOf({ name }: StoredCase): Stage {
    const folder = join(this.#folder, name);
    return new Stage({ build: this.#build, release: this.#release, kafka: this.#kafka, topic: name, folder });
  }

  async #startBroker(): Promise<void> {
    const port = String(await freePort());
    const argv = ['broker', '--port', port, '--data-dir', join(this.#folder, 'kafka'), '--auto-create-topics', 'false'];
    const broker = await NodeProcess.start({}, argv, { program: this.#build.program });
    this.#broker = broker;
    this.#kafka = { how: 'embedded', brokerList: `127.0.0.1:${port}` };
    await broker.until(async () => broker.output.includes('listens at'));
  }
}

const newFolder = (): Promise<string> => mkdtemp(join(tmpdir(), 'bitacora-stored-'));

/** Removes the locks of killed brokers, which name this machine. Rejects if another file names it or its folders. */
async function removeTraces(folder: string): Promise<void> {
  const traces = [basename(folder), `${homedir()}/`, current.folder, `"${hostname()}"`, `${hostname()}:`];
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    if (entry.name === '.lock') {
      await rm(path);
      continue;
    }
    const bytes = await readFile(path);
    const trace = traces.find((each) => bytes.includes(each));
    if (trace !== undefined) throw new Error(`${path} has ${trace}, which must not get into the repository`);
  }
}
