/** Up to this length, copying word by word is faster than calling into V8. */
const wordCopyBytesMax = 256;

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
  let i = 0;
  for (; i + 16 <= length; i += 16) {
    view.setInt32(toStart + i, from.getInt32(fromStart + i, true), true);
    view.setInt32(toStart + i + 4, from.getInt32(fromStart + i + 4, true), true);
    view.setInt32(toStart + i + 8, from.getInt32(fromStart + i + 8, true), true);
    view.setInt32(toStart + i + 12, from.getInt32(fromStart + i + 12, true), true);
  }
  for (; i + 4 <= length; i += 4) view.setInt32(toStart + i, from.getInt32(fromStart + i, true), true);
  for (; i < length; i += 1) view.setUint8(toStart + i, from.getUint8(fromStart + i));
}
