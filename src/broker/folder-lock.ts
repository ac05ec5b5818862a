import { randomBytes } from 'node:crypto';
import { readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from '../runtime/clock.ts';
import { FatalError } from '../runtime/errors.ts';
import { hasCode, linkOrCopy } from '../runtime/files.ts';
import { ageMsOf, startTicksOf } from './process-start.ts';

/** Another broker uses the folder, in this process or another one. */
export class FolderInUseError extends FatalError {}

const touchEveryMs = 5_000;
/**
 * A lock from another machine expires if its file is not touched for this long, because the owner's process cannot be
 * checked from here.
 */
const untouchedStaleMs = 30_000;
/**
 * The longest time that removing a dead owner's lock may take. After that, the broker that began the removal is assumed
 * to have been killed.
 */
const lockRemovalMaxMs = 5_000;
/**
 * The tolerance for comparing a process's age with a file's time. Systems report the age in whole seconds, and FAT
 * rounds times to two seconds.
 */
const ageErrorMs = 5_000;
const retryMs = 50;
/**
 * The most attempts to take the lock. `attemptsMax * retryMs` must exceed `lockRemovalMaxMs`, so that a broker still
 * gets the lock if another one was killed while removing a dead owner's lock.
 */
const attemptsMax = 200;

interface Owner {
  readonly pid: number;
  /**
   * The start time of the process, which tells it from a later process with the same id. Empty if the system does not
   * report the time.
   */
  readonly started: string;
  readonly host: string;
  readonly token: string;
}

/**
 * A lock file that prevents two brokers from using the same folder. Node.js has no system file locks, so the file names
 * its owner: a host, a process id, the process's start time, and a random token. The id and the start time show whether
 * the owner has been killed.
 *
 * If several brokers start together on a folder that is free, or whose owner is dead, exactly one gets the lock. A
 * broker writes the file under another name and then hard-links it to `.lock`, which fails if a lock exists.
 *
 * To remove a dead owner's lock, a broker first links `.lock` to `.lock.TOKEN.dead`, with the dead owner's token. Only
 * one broker at a time can create that link. That broker deletes `.lock` only if the file still names the dead owner,
 * so it never deletes the lock of the next owner.
 *
 * An owner in this process always counts as alive, because threads cannot be checked. A caller that has seen such an
 * owner end can take over the lock by passing the same token.
 */
export class FolderLock {
  readonly #path: string;
  readonly #owner: Owner;
  readonly #takenAtMs: number;
  #stopTouching: () => void;

  private constructor(path: string, owner: Owner, clock: Clock) {
    this.#path = path;
    this.#owner = owner;
    this.#takenAtMs = clock.nowMs();
    const touch = (): void => {
      // Refresh the lock file's time to show that its owner is alive. One failure does no harm, because the next
      // refresh follows soon.
      this.#touch(clock).catch(() => {});
      this.#stopTouching = clock.after(touchEveryMs, touch);
    };
    this.#stopTouching = clock.after(touchEveryMs, touch);
  }

  /**
   * Locks the folder, or rejects with a `FolderInUseError`. Takes over a lock with the same `token`: the caller knows
   * that its broker has ended.
   */
  static async take(folder: string, clock: Clock, token = newLockToken()): Promise<FolderLock> {
    const path = join(folder, '.lock');
    const owner = { pid: process.pid, started: await startTicksOf(process.pid), host: hostname(), token };
    const own = `${path}.${owner.token}`;
    await writeFile(own, `${JSON.stringify(owner)}\n`);
    try {
      for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
        if (await tryLink(own, path)) return new FolderLock(path, owner, clock);
        const other = await ownerOf(path);
        if (other !== undefined && (await isAlive(other, { self: owner, path, clock }))) {
          throw new FolderInUseError(
            `${folder} is in use by process ${other.pid}${other.host === owner.host ? '' : ` on ${other.host}`}: ` +
              `stop it, or use another data folder${other.started === '' ? `. If it is no broker, delete ${path}` : ''}`,
          );
        }
        if (!(await removeDeadLock(path, other))) await sleep(retryMs);
      }
    } finally {
      await rm(own, { force: true });
    }
    throw new FolderInUseError(`${folder} is being claimed by other processes: try again`);
  }

  async release(): Promise<void> {
    this.#stopTouching();
    if (await this.#isOurs()) await rm(this.#path, { force: true });
  }

  async #touch(clock: Clock): Promise<void> {
    // Never set the file's time to before the lock was taken, even if the clock was set back. If the file looked older
    // than this process, other brokers could conclude that the owner has died and that this process has only reused its
    // process id.
    const now = new Date(Math.max(clock.nowMs(), this.#takenAtMs));
    if (await this.#isOurs()) await utimes(this.#path, now, now);
  }

  /**
   * Whether the lock file still names this owner. Another machine may have taken the lock while this machine was
   * suspended.
   */
  async #isOurs(): Promise<boolean> {
    return (await ownerOf(this.#path))?.token === this.#owner.token;
  }
}

/**
 * Returns a new lock token. Brokers that run one after another may share a token, so that each can take over the
 * previous broker's lock.
 */
export const newLockToken = (): string => randomBytes(8).toString('hex');

/** Links or copies a file. Returns false if `to` exists or `from` does not. */
async function tryLink(from: string, to: string): Promise<boolean> {
  try {
    await linkOrCopy(from, to);
    return true;
  } catch (error) {
    if (hasCode(error, 'EEXIST', 'ENOENT')) return false;
    throw error;
  }
}

/** Returns the owner that the lock file names, or undefined if the file is missing or unreadable. */
async function ownerOf(path: string): Promise<Owner | undefined> {
  try {
    const value: unknown = JSON.parse(await readFile(path, 'utf8'));
    const { pid, started, host, token: id } = value as Owner;
    const isOwner = Number.isSafeInteger(pid) && [started, host, id].every((text) => typeof text === 'string');
    return isOwner ? { pid, started, host, token: id } : undefined;
  } catch {
    return undefined;
  }
}

async function isAlive(
  owner: Owner,
  { self, path, clock }: { self: Owner; path: string; clock: Clock },
): Promise<boolean> {
  if (owner.token === self.token) return false;
  const untouchedMs = async () => clock.nowMs() - (await stat(path).catch(() => ({ mtimeMs: 0 }))).mtimeMs;
  if (owner.host !== self.host) return (await untouchedMs()) < untouchedStaleMs;
  try {
    process.kill(owner.pid, 0);
  } catch (error) {
    // Only ESRCH means that the process is gone. EPERM means that it exists and belongs to another user.
    if (hasCode(error, 'ESRCH')) return false;
  }
  const started = await startTicksOf(owner.pid);
  if (owner.started !== '' && started !== '') return owner.started === started;
  // A process with the lock's process id exists. It is either the broker that took the lock, or a later process that
  // has reused the id. The system reports no start time to tell them apart, so use the lock file's modification time,
  // which a running broker refreshes. An old file alone proves nothing, because the broker may be suspended. The broker
  // counts as dead only if the process also started after the last refresh.
  const sinceTouchMs = await untouchedMs();
  return sinceTouchMs < untouchedStaleMs || sinceTouchMs < (await ageMsOf(owner.pid)) + ageErrorMs;
}

/**
 * Whether the file is empty and new. On a file system without hard links, a lock looks like this while its owner
 * creates it.
 */
async function isBeingCreated(path: string): Promise<boolean> {
  const found = await stat(path).catch(() => undefined);
  return found?.size === 0 && Date.now() - found.mtimeMs < lockRemovalMaxMs;
}

/** Removes a dead owner's lock. Returns false if another broker is removing the lock or has replaced it. */
async function removeDeadLock(path: string, dead: Owner | undefined): Promise<boolean> {
  const claimPath = `${path}.${dead?.token ?? 'unreadable'}.dead`;
  if (!(await tryLink(path, claimPath))) {
    // Brokers that find a dead broker's lock compete to create the file `claimPath`, and only the winner may delete the
    // lock. This broker has lost. If `claimPath` is old, the winner was killed before it finished. Delete `claimPath`
    // then, so that the next attempt can succeed.
    const { ctimeMs } = await stat(claimPath).catch(() => ({ ctimeMs: Number.POSITIVE_INFINITY }));
    if (Date.now() - ctimeMs > lockRemovalMaxMs) await rm(claimPath, { force: true });
    return false;
  }
  const namesDeadOwner = async (file: string) => (await ownerOf(file))?.token === dead?.token;
  // Delete the lock at `path` only if it still names the dead broker, because a live broker may have taken the lock
  // meanwhile. `claimPath` is this broker's hard link to the lock, so it shows who had the lock when the link was made.
  // On a file system without hard links, `claimPath` is only a copy, which may show a new lock half written. So `path`
  // is checked as well.
  const isSame = (await namesDeadOwner(claimPath)) && !(await isBeingCreated(path)) && (await namesDeadOwner(path));
  if (isSame) await rm(path, { force: true });
  await rm(claimPath, { force: true });
  return isSame;
}
