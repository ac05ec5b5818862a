import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { sourceFiles } from './sources.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const pagesIn = (folder: string): string[] =>
  readdirSync(join(root, folder)).flatMap((name) => (name.endsWith('.md') ? [join(folder, name)] : []));
const examples = readdirSync(join(root, 'examples'))
  .map((name) => join('examples', name, 'README.md'))
  .filter((page) => existsSync(join(root, page)));
const pages = [
  ...['.', 'docs', 'docs/adr', 'docs/contributors', 'docs/reference', 'docker', 'schemas'].flatMap(pagesIn),
  ...examples,
];

/** As GitHub makes them of headings. */
function anchorsOf(path: string): string[] {
  const text = readFileSync(path, 'utf8').replaceAll(/^```.*?^```/gms, '');
  return [...text.matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

describe('the links and pictures of', () => {
  for (const page of pages) {
    it(`${page} lead somewhere`, () => {
      const text = readFileSync(join(root, page), 'utf8').replaceAll(/^```.*?^```/gms, '');
      const targets = [...text.matchAll(/\]\(([^)\s]+)\)|\bsrc(?:set)?="([^"]+)"/g)].map(
        ([, link, source]) => link ?? source!,
      );
      for (const target of targets.filter((each) => !/^[a-z]+:/.test(each))) {
        const [path, anchor] = target.split('#');
        const file = path === '' ? join(root, page) : join(root, dirname(page), path!);
        expect(existsSync(file), target).to.equal(true);
        if (anchor !== undefined) expect(anchorsOf(file), target).to.include(anchor);
      }
    });
  }
});

describe('the pages that the source and the alerts name', () => {
  it('exist, with their headings', () => {
    const alerts = readFileSync(join(root, 'docker/prometheus/alerts.yaml'), 'utf8');
    const text = [alerts, ...sourceFiles('src').map((file) => file.text)].join('\n');
    for (const [name, page, anchor] of text.matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)) {
      expect(existsSync(join(root, page!)), name).to.equal(true);
      if (anchor !== undefined) expect(anchorsOf(join(root, page!)), name).to.include(anchor);
    }
  });
});

for (const folder of ['docs/contributors', 'docs/reference']) {
  describe(`${folder}/README.md`, () => {
    it('lists every page of its folder', () => {
      const index = readFileSync(join(root, folder, 'README.md'), 'utf8');
      const names = pagesIn(folder).map((page) => basename(page));
      expect(names.filter((name) => !index.includes(`](${name})`))).to.deep.equal(['README.md']);
    });
  });
}
