import { isContentType, isExpiry } from '../../../server/key-problem.ts';
import { RowError, type RowFacts, shown } from './row.ts';

// A dump has the expiry and the content type of a row in a small JSON object beside the value. Rows that have neither
// lack it. docs/contributors/STORED-FORMATS.md has the format.

const version = 1;
/** The member of a JSON line that has the facts. It counts only beside `key` and `value`, and without --key. */
export const factsMember = '_bitacora';

/** Returns the JSON of a row's facts, or undefined if it has none. */
export function factsJson({ expiresAtMs, contentType }: RowFacts): string | undefined {
  if (expiresAtMs === undefined && contentType === undefined) return undefined;
  return JSON.stringify({ version, expiresAt: expiresAtMs, contentType });
}

/** Parses what `factsJson` has written. Throws a `RowError` for anything else. */
export function parseFacts(json: string, line: number): RowFacts {
  let members: Record<string, unknown> = {};
  try {
    members = { ...JSON.parse(json) };
  } catch {
    // The error below describes the fault.
  }
  const { version: found, expiresAt, contentType, ...others } = members;
  if (typeof found === 'number' && found > version) {
    throw new RowError(`line ${line} is of a dump of version ${found}: load it with a later release of bitacora`);
  }
  const isValid = found === version && Object.keys(others).length === 0 && isContentType(contentType);
  if (isValid && (expiresAt === undefined || isExpiry(expiresAt))) return { expiresAtMs: expiresAt, contentType };
  const example = factsJson({ expiresAtMs: 1_800_000_000_000, contentType: 'text/plain' });
  throw new RowError(
    `line ${line} has ${shown(json)} where a dump has a row's expiry and content type, such as ${example}: correct it`,
  );
}
