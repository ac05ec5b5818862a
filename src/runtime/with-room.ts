/**
 * Grows a typed array so that `index` is valid. Returns the array itself if it is long enough, or else a copy of at
 * least twice the length. Do not pass a `Buffer`.
 */
export function withRoomFor<T extends Uint8Array | Int32Array | Float64Array>(index: number, array: T): T {
  if (index < array.length) return array;
  const longer = new (array.constructor as new (length: number) => T)(Math.max(index + 1, 2 * array.length));
  longer.set(array);
  return longer;
}
