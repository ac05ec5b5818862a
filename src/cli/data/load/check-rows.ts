import { BitacoraError } from '../../../runtime/errors.ts';
import { keyProblem } from '../../../server/key-problem.ts';
import { NodeError } from '../../node-request.ts';
import { repeatedKeyCure } from '../row-files/row.ts';
import { type Row, RowError, type RowFile } from '../row-files/row-file.ts';
import { RowSieve, type SieveRules } from '../row-files/row-sieve.ts';
import type { LoadTarget } from './target.ts';
import { chunksOf } from './write-rows.ts';

/** Matches the codes of errors that one invalid row causes, as opposed to a failure of the node. */
const misfitCodes = /^(parameter_invalid|value_mismatch|value_too_large|key_\w+)$/;

/**
 * The size limit of a key, in bytes. A file reports one upper bound for the sizes of its keys and values. If that bound
 * is within this limit and within the target's limit for values, the rows need no size check.
 */
const smallBytes = 65_536;

/**
 * Checks all rows, and throws a `RowError` about the first one that the target would refuse. With --sync, `stale` comes
 * in with all stored keys. This function removes the file's keys from it, which leaves the keys to delete.
 *
 * Returns the rows to write. If the target treats several keys as the same, --repeated-keys keeps only one such row.
 */
export async function checkRows(
  file: RowFile,
  target: LoadTarget,
  stale: Set<string>,
  rules: SieveRules,
  onProgress: (rows: number) => void,
): Promise<RowFile> {
  const { hasKeyFormat, hasValueFormat } = target;
  const asksTarget = hasKeyFormat || hasValueFormat || stale.size > 0;
  if (!asksTarget && (file.bytesMax ?? Number.POSITIVE_INFINITY) <= Math.min(smallBytes, target.valueBytesMax)) {
    return file;
  }
  const { jsonKeyValue } = await import('../../../formats/formats.ts');
  const lines = new Map<string, number>();
  const sieve = hasKeyFormat && rules.repeatedKeys ? new RowSieve(rules, false, file.leftOut) : undefined;
  let checked = 0;
  for await (const rows of chunksOf(file.rows())) {
    for (const row of rows) checkSizes(row, target);
    if (asksTarget) {
      for (const [i, id] of (await idsOf(rows, target)).entries()) {
        const { line, key } = rows[i]!;
        const value = target.hasJsonKeys ? jsonKeyValue(id) : id;
        const before = lines.get(value);
        if (before !== undefined) {
          throw new RowError(
            `line ${line}: in ${target.name}, the key ${JSON.stringify(key)} is the same as that of line ${before}: ${repeatedKeyCure}. Nothing was written`,
          );
        }
        if (sieve !== undefined) sieve.add(value);
        else if (hasKeyFormat) lines.set(value, line);
        stale.delete(id);
      }
    }
    checked += rows.length;
    onProgress(checked);
  }
  if (sieve === undefined) return file;
  const { leftOut } = sieve;
  const count = file.count - leftOut.repeated + (file.leftOut?.repeated ?? 0);
  return { ...file, count, leftOut, rows: () => sieve.kept(file.rows()), blocks: undefined };
}

function checkSizes({ line, key, json }: Row, { valueBytesMax, hasValueFormat }: LoadTarget): void {
  const problem = keyProblem(key);
  if (problem !== undefined) throw misfit(line, problem);
  // Skip the size check if the value has a format, because encoding may shrink it. Also skip it if the value fits even
  // at three bytes for each character.
  if (hasValueFormat || json.length * 3 <= valueBytesMax) return;
  const bytes = Buffer.byteLength(json.startsWith('"') ? (JSON.parse(json) as string) : json);
  if (bytes <= valueBytesMax) return;
  throw misfit(line, `The value has ${bytes} bytes; up to ${valueBytesMax} are allowed (VALUE_BYTES_MAX).`);
}

/**
 * Has the target check the rows, and returns the canonical texts of their keys. A node refuses a batch as a whole, so a
 * refused batch is halved until the faulty row is found.
 */
async function idsOf(rows: readonly Row[], target: LoadTarget): Promise<readonly string[]> {
  try {
    return await target.check(rows);
  } catch (error) {
    const isKnown = error instanceof NodeError || error instanceof BitacoraError;
    if (!isKnown || !misfitCodes.test(error.code ?? '')) throw error;
    if (rows.length === 1) throw misfit(rows[0]!.line, error instanceof NodeError ? error.message : error.detail);
    const half = rows.length >> 1;
    return [...(await idsOf(rows.slice(0, half), target)), ...(await idsOf(rows.slice(half), target))];
  }
}

function misfit(line: number, detail: string): RowError {
  return new RowError(`line ${line}: ${detail} Nothing was written`);
}
