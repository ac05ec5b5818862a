import { holdsPlaceholder } from '../documents/placeholders.ts';
import { readIsoTime, writeTime } from '../documents/types/time-bytes.ts';
import { documentOf } from '../json/bytes.ts';
import { shortFloat } from '../numbers.ts';

/** Returns the functions that kernels/programs/host.ts declares. `memory` returns the kernel's memory. */
export function programHost(memory: () => Buffer): object {
  const value = documentOf('');
  const print = (to: number, json: string): number => to + memory().write(json, to, 'latin1');
  return {
    shortFloat,
    printNumber: (to: number, number: number): number => print(to, String(number)),
    printBase64: (to: number, start: number, end: number): number =>
      print(to, `"${memory().toString('base64', start, end)}"`),
    printTime: (to: number, mark: number, seconds: number, nanos: number): number =>
      writeTime(mark, seconds, nanos, memory(), to),
    printTimeText(to: number, start: number, end: number): number {
      const time = readIsoTime(memory(), start, end);
      return time === undefined ? 0 : writeTime(time.mark, time.seconds, time.nanos, memory(), to);
    },
    isPlaceholder(start: number, end: number): number {
      value.bytes = memory();
      value.start = start;
      value.end = end;
      return holdsPlaceholder(value) ? 1 : 0;
    },
  };
}
