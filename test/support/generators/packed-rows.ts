import { BlockWriter } from '../../../src/cli/data/row-files/row-block.ts';
import { packedRowsType } from '../../../src/formats/packed-rows.ts';

/** Returns the headers and the body with which `load` would send these keys and values. */
export function packedRequest(rows: readonly (readonly [key: string, value: string])[]) {
  const out = new BlockWriter();
  const blocks = rows.map(([key, value]) => out.addRow({ line: 1, key, json: value }));
  const body = Buffer.concat([...blocks, out.take()].flatMap((block) => block?.bytes ?? []));
  return { headers: { 'Content-Type': packedRowsType }, body };
}
