/**
 * Returns a copy of a text that shares no memory with other strings. In V8, a slice of a string keeps the whole string
 * in memory. The text is cloned inside an array, because Node.js 24 and later return a bare string from
 * `structuredClone` without copying it.
 */
export function unshared(text: string): string {
  return structuredClone([text])[0]!;
}
