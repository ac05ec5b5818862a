const cacheLineBytes = 64;
/** Keeps the compiler from removing the reads. */
const touched = new Int32Array(1);

/** Brings the bytes into the processor's cache. No read depends on another, so the waits for memory overlap. */
export function touchBytes(bytes: Buffer, start: number, end: number): void {
  let sum = 0;
  for (let at = start; at < end; at += cacheLineBytes) sum |= bytes[at]!;
  touched[0] = sum;
}
