/** Up to this length, copying word by word is faster than calling into V8. */
const wordCopyBytesMax = 144;

/** A piece of memory, as both a Buffer and a DataView. */
export interface Memory {
  readonly bytes: Buffer;
  readonly view: DataView;
}

export function memoryOf(bytes: Buffer): Memory {
  return { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
}

/** Copies `length` bytes between different pieces of memory. */
export function copyBytes(to: Memory, toStart: number, from: DataView, fromStart: number, length: number): void {
  if (length > wordCopyBytesMax) {
    to.bytes.set(new Uint8Array(from.buffer, from.byteOffset + fromStart, length), toStart);
    return;
  }
  const { view } = to;
  if (length < 8) {
    for (let i = 0; i < length; i += 1) view.setUint8(toStart + i, from.getUint8(fromStart + i));
    return;
  }
  // Copy 8 bytes at a time as floats, the widest type that V8 moves quickly. The last two copies may overlap.
  for (let next = 0; next < length; next += 8) {
    const i = Math.min(next, length - 8);
    const word = from.getFloat64(fromStart + i, true);
    if (!Number.isNaN(word)) view.setFloat64(toStart + i, word, true);
    else {
      // Copy these bytes as integers, because JavaScript may change the bits of a NaN.
      view.setInt32(toStart + i, from.getInt32(fromStart + i, true), true);
      view.setInt32(toStart + i + 4, from.getInt32(fromStart + i + 4, true), true);
    }
  }
}
