// Checks the members of JSON that another node has sent.

export function isText(value: unknown): value is string {
  return typeof value === 'string';
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

export function isOptional<T>(value: unknown, is: (value: unknown) => value is T): value is T | undefined {
  return value === undefined || is(value);
}

export function isList<T>(value: unknown, isItem: (item: unknown) => item is T): value is readonly T[] {
  return Array.isArray(value) && value.every(isItem);
}

/** Whether the value is a valid mark: a short text that identifies a node's current list of stray keys. */
export function isMark(value: unknown): value is string {
  return isText(value) && value.length <= 32;
}
