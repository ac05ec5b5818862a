import { isBraced, lacksShift } from '../../../formats/records/record-marks.ts';
import { VectorDecoder } from '../../../formats/vectors/decoder.ts';
import type { VectorPlan, Vectors } from '../../../formats/vectors/vectors.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import { type Block, type BlockColumns, type BlockJob, type DecodedStep, rowsWithin, stepsOf } from './block.ts';

const decodersMax = 16;
/** Each job brings its own copy of a plan, so the decoders are found by the plan's JSON. */
const decoders = new Map<string, VectorDecoder>();

/**
 * Decodes the records that the query will probably choose, as JSON. A thread knows neither formats nor rights, so the
 * query takes the vectors only if it makes the same choice, and finds that those records are stored as JSON.
 */
export function decodeAhead(block: Block, job: BlockJob, plan: VectorPlan): DecodedStep[] {
  if (decoders.size > decodersMax) decoders.clear();
  const decoder = getOrAdd(decoders, JSON.stringify(plan), () => new VectorDecoder(plan));
  const steps: DecodedStep[] = [];
  let roomBytes = job.bytesMax;
  for (const { columns } of stepsOf(block)) {
    const { chosen, valueLengths } = choose(columns, job);
    const spans = { count: columns.count, buffer: columns.buffer, valueStarts: columns.valueStarts, valueLengths };
    const parts: Vectors[] = [];
    // The vectors of many paths may be larger than their records. The query then decodes the rest itself.
    for (let done = 0; done < chosen.length && roomBytes > 0; ) {
      const part = decoder.decode(spans, chosen[done]);
      for (const end = chosen[done]! + part.count; done < chosen.length && chosen[done]! < end; ) done += 1;
      for (const { kinds } of part.vectors) roomBytes -= kinds.buffer.byteLength;
      parts.push(part);
    }
    steps.push({ chosen, parts });
  }
  return steps;
}

function choose(columns: BlockColumns, job: BlockJob) {
  const { count, marks } = columns;
  const chosen = rowsWithin(columns, 0, count, job);
  const valueLengths = new Int32Array(count).fill(-1);
  let size = 0;
  for (let done = 0; done < chosen.length; done += 1) {
    const i = chosen[done]!;
    if (marks[i]! >> lacksShift !== 0 && (marks[i]! & isBraced) !== 0) continue;
    valueLengths[i] = columns.valueLengths[i]!;
    chosen[size++] = i;
  }
  return { chosen: chosen.subarray(0, size), valueLengths };
}
