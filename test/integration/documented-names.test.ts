// Programs that follow the manual must keep working, so each name that it shows must exist.
import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'chai';
import { current } from '../support/nodes/release.ts';

const root = new URL('../../', import.meta.url);
const textOf = (path: string): string => readFileSync(new URL(path, root), 'utf8');
/** The page on upgrades also names what has gone. */
const pages = [
  'README.md',
  ...['docs', 'docs/reference'].flatMap((folder) =>
    readdirSync(new URL(folder, root)).flatMap((name) => (name.endsWith('.md') ? `${folder}/${name}` : [])),
  ),
].filter((page) => page !== 'docs/UPGRADING.md');
/** Each item is a code block other than output, or a piece of code within a sentence. */
const code = pages.flatMap((page) =>
  [...textOf(page).matchAll(/^```(\w*)\n(.*?)^```|`([^`\n]+)`/gms)]
    .filter(([, language]) => language !== 'text')
    .map(([, , block, piece]) => (block ?? piece!).replaceAll('\\\n', ' ')),
);

function matchesOf(pattern: RegExp): RegExpExecArray[] {
  const matches = code.flatMap((text) => [...text.matchAll(pattern)]);
  expect(matches, String(pattern)).not.to.deep.equal([]);
  return matches;
}

describe('the manual shows only', () => {
  /** Has the help of each command, by its one or two words. */
  const helps = new Map<string, string>();

  before(async () => {
    const list = await current.command(['--help']);
    for (const [, command] of list.matchAll(/^ {2}([a-z]+(?: [a-z-]+)?)(?: [A-Z[]| {2})/gm)) {
      helps.set(command!, await current.command([...command!.split(' '), '--help']));
    }
  });

  it('imports that the package exports', async () => {
    const modules: Record<string, object> = {
      '': await current.library(),
      '/client': await current.client(),
      '/web': await current.webClient(),
    };
    const missing = matchesOf(/^import \{([^}]+)\} from 'bitacora-db(\/\w+)?'/gm).flatMap(([, names, path = '']) =>
      names!.split(',').filter((name) => !/^\s*(type |$)/.test(name) && !(name.trim() in modules[path]!)),
    );
    expect(missing).to.deep.equal([]);
  });

  it('commands and flags that the program has', () => {
    const lines = matchesOf(/(?:^(?:\$ )?(?:[A-Z_]+=\S+ )*|[|&] |npx )bitacora ([a-z]+)( [a-z-]+)?(.*)/gm);
    const missing = lines.flatMap(([line, first, second = '', rest]) => {
      const help = helps.get(`${first}${second}`) ?? helps.get(first!);
      if (help === undefined) {
        const isGroup = second === '' && [...helps.keys()].some((name) => name.startsWith(`${first} `));
        return isGroup ? [] : line;
      }
      const [own] = `${second}${rest}`.replaceAll(/'[^']*'|"[^"]*"/g, '').split(/ [|&#]| -- /);
      const flags = own!.match(/(?<= )--(?!help)[a-z-]+/g) ?? [];
      return flags.filter((flag) => !new RegExp(`${flag}(?![a-z-])`).test(help)).map((flag) => `${flag} in ${line}`);
    });
    expect(missing).to.deep.equal([]);
  });

  it('variables that a command reads', () => {
    const known = new Set([...helps.values()].join().match(/\bBITACORA_[A-Z_]+/g));
    const shown = matchesOf(/\bBITACORA_[A-Z_]+(?==)/g).map(([name]) => name);
    expect(shown.filter((name) => !known.has(name))).to.deep.equal([]);
  });

  it('routes and parameters that the HTTP API has', () => {
    const api = textOf('schemas/openapi.json');
    const { paths } = JSON.parse(api);
    const urls = matchesOf(/(?:^|[A-Z] |:808\d)(\/(?:rpc|health|tables|cluster)[\w/-]*)(?:\?([^\s'"]*))?/gm);
    const missing = urls.flatMap(([url, path, query = '']) => {
      // The manual calls all routes below a path by that path.
      const isRoute = (route: string) => route === path || route.startsWith(path!.replace(/\/?$/, '/'));
      if (!Object.keys(paths).some(isRoute)) return url;
      return [...new URLSearchParams(query).keys()].filter((name) => !api.includes(`"name": "${name}"`));
    });
    expect(missing).to.deep.equal([]);
  });
});
