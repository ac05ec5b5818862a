import type { Context } from 'mocha';

/** Windows has no file modes, named pipes in folders, SIGSTOP, `ulimit` or scripts that begin with `#!`. */
export const isPosix = process.platform !== 'win32';

/** Skips a test that needs one of these things on Windows. */
export function onPosixOnly(context: Context): void {
  if (!isPosix) context.skip();
}
