import { readFileSync } from 'node:fs';

const avroPage = new URL('../../../schemas/README.md', import.meta.url);
const clientPage = new URL('../../../docs/CLIENTS.md', import.meta.url);
/** The default Avro port. */
const documentedPort = '8182';

export interface DocsExample {
  /** The example, changed to the node's port. */
  readonly source: string;
  /** The output that the page shows. */
  readonly output: string;
}

/**
 * The example in one language, and its output. docs/CLIENTS.md has the one in TypeScript, schemas/README.md the
 * others.
 */
export function docsExample(language: 'ts' | 'java' | 'python', avroPort: number): DocsExample {
  const text = readFileSync(language === 'ts' ? clientPage : avroPage, 'utf8');
  const block = new RegExp(`\`\`\`${language}\\n(.*?)\`\`\`\\n\\nIt prints:\\n\\n\`\`\`text\\n(.*?)\`\`\``, 's');
  const [, source, output] = block.exec(text)!;
  if (!source!.includes(documentedPort)) throw new Error(`the example in ${language} names no port ${documentedPort}`);
  return { source: source!.replaceAll(documentedPort, String(avroPort)), output: output! };
}

/** The version of a package that schemas/README.md says to install, as `<prefix><version>`. */
export function documentedVersion(prefix: string): string {
  const text = readFileSync(avroPage, 'utf8');
  const at = text.indexOf(prefix);
  return /^[\d.]*\d/.exec(text.slice(at + prefix.length))![0];
}
