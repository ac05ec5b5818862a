/** Returns the array if it has a place at `index`, and else a copy that is long enough and at least twice as long. Not for a `Buffer`. */
export function withRoomFor<T extends Uint8Array | Int32Array | Float64Array>(index: number, array: T): T {
  if (index < array.length) return array;
  const longer = new (array.constructor as new (length: number) => T)(Math.max(index + 1, 2 * array.length));
  longer.set(array);
  return longer;
}
