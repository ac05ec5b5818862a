import { readFileSync } from 'node:fs';

interface CodeBlock {
  readonly language: string;
  readonly text: string;
}

/** A command of a page. */
export interface Step {
  readonly command: string;
  /** What stands below it, if the page shows what it prints. */
  readonly output: string | undefined;
}

/** All code blocks of a page, by its path from the top of the repository, or of one section, by its heading. */
function blocksOf(page: string, section?: string): CodeBlock[] {
  let text = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8');
  if (section !== undefined) {
    const found = text.split(/^## /m).find((each) => each.startsWith(`${section}\n`));
    if (found === undefined) throw new Error(`${page} has no section "${section}"`);
    text = found;
  }
  return [...text.matchAll(/^```(\w+)\n(.*?)^```/gms)].map(([, language, code]) => ({
    language: language!,
    text: code!,
  }));
}

export function codeBlocks(
  page: string,
  language:
    | 'ts'
    | 'tsx'
    | 'js'
    | 'python'
    | 'java'
    | 'go'
    | 'sql'
    | 'text'
    | 'properties'
    | 'yaml'
    | 'haproxy'
    | 'nginx',
  section?: string,
): string[] {
  return blocksOf(page, section).flatMap((block) => (block.language === language ? [block.text] : []));
}

/**
 * The shell commands of a page, in its order. By convention, `sh` is for the reader's machine, and `bash` for a
 * container.
 */
export function shellBlocks(page: string): readonly CodeBlock[] {
  return blocksOf(page).filter(({ language }) => language === 'sh' || language === 'bash');
}

/** What a page has its reader do: each block in `sh`, and each line in `console` that begins with `$ `. */
export function stepsOf(page: string, section?: string): Step[] {
  return blocksOf(page, section).flatMap(({ language, text }): Step[] => {
    if (language === 'sh') return [{ command: text.trimEnd(), output: undefined }];
    if (language !== 'console') return [];
    return text
      .split(/^\$ /m)
      .slice(1)
      .map((each) => {
        const [command = '', ...lines] = each.trimEnd().split('\n');
        return { command, output: lines.join('\n') };
      });
  });
}
