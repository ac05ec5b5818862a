import type { Rows } from '../../../src/store/rows.ts';

/** Calls `onRead` whenever the value of a row is looked up, alone or among many. */
export function watchReads(rows: Rows, onRead: (id: number) => void): void {
  const read = rows.valueOf.bind(rows);
  const locate = rows.locate.bind(rows);
  rows.valueOf = (id) => {
    onRead(id);
    return read(id);
  };
  rows.locate = (spans, nowMs, bytesMax) => {
    locate(spans, nowMs, bytesMax);
    for (const id of spans.ids.subarray(0, spans.count)) onRead(id);
  };
}
