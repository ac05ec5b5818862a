import { existsSync } from 'node:fs';
import { homedir } from 'node:os';

/*
 * Settings may arrive with characters that a shell would have removed. `docker --env-file` leaves quotes, and files
 * from Windows leave a BOM and a carriage return. A value is tidied only if it cannot be used as it is.
 */

/** Returns the text without surrounding white space, BOM and quotes. */
export function tidied(text: string): string {
  const trimmed = text.trim();
  return isQuoted(trimmed) ? trimmed.slice(1, -1).trim() : trimmed;
}

function isQuoted(text: string): boolean {
  return /^("[^"]*"|'[^']*')$/.test(text);
}

/**
 * Returns the path that the user meant. That is `path` itself, unless it does not exist and a cleaned-up form does. The
 * cleaned-up form has no surrounding quotes or white space, and has a leading `~` expanded to the home folder.
 */
export function existingPath(path: string): string {
  const meant = tidied(path).replace(/^~(?=$|[\\/])/, homedir);
  return meant !== path && !existsSync(path) && existsSync(meant) ? meant : path;
}

/**
 * Whether an ordinary setting may contain a secret by mistake, and so must not be shown. Examples are a URL with a
 * login or a query, a private key in place of its path, and a line of a file that was joined with the next line.
 */
export function mayHaveSecret(text: string): boolean {
  const follows = (first: string, then: string): boolean =>
    text.includes(first) && text.lastIndexOf(then) > text.indexOf(first);
  const isInAddress = follows(':/', '?') || follows(':', '@');
  const namesSecret =
    /(password|passwd|secret|token|jaas.?config|user.?info|(ssl|api|access|keystore).?key|_headers|\.pem)["']?[\s:=]+\S/i.test(
      text,
    );
  return isInAddress || namesSecret || text.includes('-----BEGIN');
}

/** Quotes a value for an error message, or returns "(hidden)" if it may contain a secret. */
export function shownValue(text: string): string {
  return mayHaveSecret(text) ? '(hidden)' : JSON.stringify(text);
}

/**
 * Lists the probable mistakes in a setting, such as "quotes around it", for a warning. The result never includes the
 * text itself.
 */
export function oddities(text: string, isPath: boolean): string[] {
  const found: ReadonlyArray<readonly [boolean, string]> = [
    [isQuoted(text.trim()), 'quotes around it'],
    [text.includes('\ufeff'), 'a byte order mark (BOM)'],
    [text.includes('\r'), 'a carriage return (CR)'],
    [/^\n|\n$/.test(text), 'a blank line'],
    [/^[ \t]|[ \t]$/.test(text), 'a space at its start or end'],
    [text.startsWith('\ufffd\ufffd') && text.includes('\0'), 'the bytes of UTF-16'],
    [isPath && tidied(text).startsWith('~'), 'a ~, which only a shell replaces with the home folder'],
  ];
  return found.filter(([has]) => has).map(([, name]) => name);
}
