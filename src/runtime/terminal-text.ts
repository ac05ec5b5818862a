/** Matches the control characters (C0, DEL and C1), the controls of text direction, and Unicode's line and paragraph separators. */
const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;
const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/**
 * Returns `text` as one line that a terminal shows and does not obey. The escapes are those of JSON, and a backslash
 * stays as it is, so a line of JSON remains JSON with the same meaning.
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
