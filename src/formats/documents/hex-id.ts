const uuid = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;
const hex = /^(?:0x|\\x)?((?:[\da-f]{2}){4,64})$/i;

/**
 * Returns the bytes of an id as logs write it: a UUID, or 8 to 128 hex digits, also after `0x` or PostgreSQL's `\x`.
 * Returns undefined for any other text. Reads show a field of bytes in base64, so the id's text is not in the row.
 */
export function hexIdOf(text: string): Buffer | undefined {
  const digits = uuid.test(text) ? text.replaceAll('-', '') : hex.exec(text)?.[1];
  return digits === undefined ? undefined : Buffer.from(digits, 'hex');
}
