/**
 * Matches the control characters (C0, DEL and C1), the controls of text direction, and Unicode's line and paragraph
 * separators.
 */
const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/**
 * Escapes control characters and line breaks, so that `text` is safe to print on a terminal. It uses the escapes of
 * JSON and leaves backslashes unchanged, so a line of JSON keeps its meaning.
 */
export function printable(text: string): string {
  return text.replace(
    controls,
    (control) => shortEscapes[control] ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Like `printable`, but keeps line feeds. */
export function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n');
}
