/**
 * Converts a value's JSON, as responses show it, to the text that a write takes. A string loses its quotes if the
 * format stores plain text or bytes.
 */
export function textOfJson(json: string, format: string): string {
  const isText = json.startsWith('"') && ['auto', 'string', 'bytes', 'gzip'].includes(format);
  return isText ? (JSON.parse(json) as string) : json;
}
