// Turns the rows of one schema into tapes, which kernels/json.ts then reads. See docs/adr/0069-programs.md.

import { input, sources, spans } from '../json/layout';
import { byteAt } from '../json/syntax';
import { readAvro } from './avro';
import { allSigns } from './events';
import { readProtobuf } from './protobuf';
import { innerOf, stepAt, stepBytes } from './step';
import { beginRow, putConstant, signs, tapeEnd } from './tape';

/**
 * Runs the loaded program over the rows of a source, and gives each the span of its tape or declines it. The program's
 * first step reads a row, and its second has the constants of all rows. Returns the new size of the input.
 */
export function run(isAvro: bool, hasSigns: bool, rowCount: i32, source: u32, size: usize): usize {
  let free = input + size;
  for (let row = 0; row < rowCount; row += 1) {
    if (byteAt(sources + row) !== source) continue;
    const start = input + load<usize>(spans + 8 * row);
    const end = input + load<usize>(spans + 8 * row, 4);
    beginRow(free);
    if (readRow(isAvro, start, end) && (!hasSigns || signs === allSigns)) {
      store<usize>(spans + 8 * row, free - input);
      store<usize>(spans + 8 * row, tapeEnd - input, 4);
      free = tapeEnd;
    } else store<u8>(sources + row, 0);
  }
  return free - input;
}

function readRow(isAvro: bool, start: usize, end: usize): bool {
  const constants = stepAt(stepBytes);
  for (let i: u32 = 0; i < constants.innerCount; i += 1) {
    if (!putConstant(innerOf(constants, i), innerOf(constants, i))) return false;
  }
  return isAvro ? readAvro(stepAt(0), start, end) : readProtobuf(stepAt(0), start, end);
}
