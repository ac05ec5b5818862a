import type { BitacoraError } from '../runtime/errors.ts';
import { keyBytesMax } from '../table/key-limits.ts';
import { checkWrittenKey } from '../table/write/written-key.ts';

export { isContentType, isExpiry, ttlMsMax } from '../table/write/write-checks.ts';

/** Returns a sentence that says why no table accepts this key, or undefined if the key is acceptable. */
export function keyProblem(key: string): string | undefined {
  if (key.length * 3 <= keyBytesMax && key.charCodeAt(0) > 0) return undefined;
  try {
    checkWrittenKey(Buffer.from(key), undefined);
    return undefined;
  } catch (error) {
    return (error as BitacoraError).detail;
  }
}
