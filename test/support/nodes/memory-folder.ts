import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { freemem } from 'node:os';
import { join } from 'node:path';

const place = '/dev/shm';

/** A new folder in memory in which programs can run, or undefined if the machine has no room for `bytes` there. */
export function memoryFolder(bytes: number): string | undefined {
  let folder: string;
  try {
    const { bavail, bsize } = statfsSync(place);
    if (Math.min(bavail * bsize, freemem() / 2) < bytes) return undefined;
    folder = mkdtempSync(join(place, 'b-'));
    // Under root, PostgreSQL runs as another user, who has to reach its own folder in this one.
    chmodSync(folder, 0o711);
  } catch {
    return undefined;
  }
  const program = join(folder, 'true');
  writeFileSync(program, '#!/bin/sh\n', { mode: 0o700 });
  if (spawnSync(program).status === 0) return folder;
  rmSync(folder, { recursive: true });
  return undefined;
}
