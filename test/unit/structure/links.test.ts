import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';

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

describe('the pages that released programs and alerts name', () => {
  const named = `
    ACCESS.md AGENTS.md API.md#open-transactions API.md#status-pages AVRO.md CLI.md#bitacora-doctor
    CLUSTER.md#see-what-is-wrong CLUSTER.md#tables-larger-than-one-node CONFIGURATION.md DEFAULTS.md EMBED.md EXPLORE.md
    FILES.md FORMATS.md HISTORY.md HOWTO.md#a-query-is-slow INCLUDES.md LOG.md MONITORING.md#metrics
    OPERATIONS.md#errors OPERATIONS.md#troubles PRODUCTION.md#checklist PRODUCTION.md#health PRODUCTION.md#kubernetes
    PRODUCTION.md#memory-for-sql PRODUCTION.md#monitoring PRODUCTION.md#snapshots QUERIES.md#a-query-is-slow
    QUICKSTART.md RECIPES.md REDIS.md SNAPSHOT.md#writing SQL.md TABLES.md UNDO.md UPGRADING.md VIEWS.md#writes WEB.md
    YOUR-KAFKA.md reference/AVRO.md reference/LOGINS.md reference/OPERATIONS.md#errors reference/OPERATIONS.md#troubles`;

  it('exist, with their headings', () => {
    for (const [page, anchor] of named
      .trim()
      .split(/\s+/)
      .map((each) => each.split('#'))) {
      const anchors = anchorsOf(join(root, 'docs', page!));
      if (anchor !== undefined) expect(anchors, page).to.include(anchor);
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
