import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { move } from '../../runtime/files.ts';
import { scanBatches } from './batch-scan.ts';
import { cleanedSuffix, logSuffix, offsetFileName, offsetsInNames, swapSuffix } from './file-names.ts';
import { readHandles } from './read-handles.ts';
import type { Segment } from './segment.ts';

/**
 * Replaces segments with the output of their compaction, atomically for readers. Returns the paths of the files to
 * delete.
 *
 * After a crash, the log has either the old segments or the new ones. The output files are first renamed from
 * `.cleaned` to `.swap`, in reverse order. Once no `.cleaned` file is left, the output counts as complete, and
 * `finishSwap` can finish the swap after a crash.
 */
export function swapSegments(cleaned: readonly Segment[], old: readonly Segment[]): string[] {
  for (const segment of cleaned.toReversed()) segment.rename(swapSuffix);
  const left = old.flatMap((segment) => segment.retire());
  for (const segment of cleaned) segment.rename('');
  return left;
}

/**
 * Finishes a `swapSegments` that a crash interrupted. If the compaction's output was incomplete, removes the output and
 * keeps the old segments.
 */
export async function finishSwap(folder: string): Promise<void> {
  const names = await readdir(folder);
  const swaps = offsetsInNames(names, `${logSuffix}${swapSuffix}`);
  if (swaps.length === 0) return;
  if (offsetsInNames(names, `${logSuffix}${cleanedSuffix}`).length > 0) {
    for (const base of swaps) await rm(pathOf(folder, base, swapSuffix));
    return;
  }
  const endOffset = await endOf(pathOf(folder, swaps.at(-1)!, swapSuffix));
  for (const base of offsetsInNames(names, logSuffix)) {
    if (base >= swaps[0]! && base < endOffset) await rm(pathOf(folder, base));
  }
  for (const base of swaps) await move(pathOf(folder, base, swapSuffix), pathOf(folder, base));
}

function pathOf(folder: string, base: number, suffix = ''): string {
  return join(folder, offsetFileName(base, `${logSuffix}${suffix}`));
}

/** The offset after the last record in a file. */
async function endOf(logPath: string): Promise<number> {
  const { size } = await stat(logPath);
  const file = { logPath };
  const handle = readHandles.acquire(file);
  let endOffset = 0;
  try {
    await scanBatches(handle.fd, { fromPosition: 0, toPosition: size, checksCrc: false }, ({ header }) => {
      endOffset = header.lastOffset + 1;
    });
  } finally {
    readHandles.drop(file);
    handle.release();
  }
  return endOffset;
}
