import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { entryLine } from '../../../src/runtime/access.ts';

/** An access file in a folder of its own. The token of a name is `tokenOf(name)`. */
export class AccessFile {
  readonly #folder = mkdtempSync(join(tmpdir(), 'bitacora-access-'));
  readonly path = join(this.#folder, 'access.txt');

  /** Rights by name. */
  constructor(rights: Readonly<Record<string, readonly string[]>>) {
    this.write(linesOf(rights));
  }

  write(text: string): void {
    writeFileSync(this.path, text);
  }

  remove(): void {
    rmSync(this.#folder, { recursive: true });
  }
}

export function linesOf(rights: Readonly<Record<string, readonly string[]>>): string {
  return Object.entries(rights)
    .map(([name, grants]) => entryLine(name, tokenOf(name), grants))
    .join('');
}

export function tokenOf(name: string): string {
  return `token:of:${name}`;
}

export function basic(name: string, token = tokenOf(name)): { Authorization: string } {
  return { Authorization: `Basic ${Buffer.from(`${name}:${token}`).toString('base64')}` };
}
