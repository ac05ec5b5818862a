import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { commandsFor, loaders } from '../../../src/cli/command-loaders.ts';
import { commands } from '../../../src/cli/commands.ts';
import { takesValue } from '../../../src/runtime/options/read-options.ts';
import { fileOptions } from '../../../src/server/config/config-file.ts';
import { runWell } from '../../support/conformance/program.ts';

/** Makes a process print the URL and the length of each script that it has compiled. */
const reporter = `
  import { writeSync } from 'node:fs';
  import { Session } from 'node:inspector';
  const session = new Session();
  const scripts = [];
  session.connect();
  session.on('Debugger.scriptParsed', ({ params }) => scripts.push([params.url, params.length]));
  session.post('Debugger.enable');
  process.on('exit', () => writeSync(2, JSON.stringify(scripts.filter(([url]) => /^file:|^node:.*undici/.test(url)))));`;

async function loadedBy(...words: string[]): Promise<{ bytes: number; urls: string }> {
  const program = fileURLToPath(new URL('../../../dist/cli.js', import.meta.url));
  const preload = `data:text/javascript,${encodeURIComponent(reporter)}`;
  const { stderr } = await runWell(process.execPath, ['--import', preload, program, ...words]);
  const scripts = JSON.parse(stderr.slice(stderr.indexOf('[['), stderr.lastIndexOf(']]') + 2)) as [string, number][];
  const files = scripts.filter(([url]) => url.startsWith('file:'));
  return { bytes: files.reduce((sum, [, length]) => sum + length, 0), urls: scripts.map(([url]) => url).join('\n') };
}

describe('the code that a command loads', function () {
  this.timeout(30_000);

  it('is small for --version, get and load', async () => {
    const server = createServer((_, response) => response.end('{"key":"k","value":"v"}')).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    try {
      const get = await loadedBy('get', 'k', '--node', url);
      expect(get.bytes).to.be.within(10_000, 200_000);
      // Later versions of Node.js load undici for every program that imports node:http.
      if (process.versions.node.startsWith('20.')) expect(get.urls).not.to.include('undici');
    } finally {
      server.close();
    }
    expect((await loadedBy('--version')).bytes).to.be.within(10_000, 100_000);
    const file = fileURLToPath(new URL('../../../package.json', import.meta.url));
    const throughNode = await loadedBy('load', file, '--key', 'name', '--dry-run', `--node=${url}`);
    expect(throughNode.bytes).to.be.within(10_000, 400_000);
    const load = await loadedBy('load', '--help');
    expect(load.bytes).to.be.below(1_500_000);
    expect(load.urls).not.to.include('kafkajs');
  });

  it('has all commands that begin with its word', async () => {
    const words = [...new Set(commands.map(({ path }) => path[0]!))];
    expect(Object.keys(loaders)).to.have.members(words.filter((word) => word !== 'completion'));
    for (const word of Object.keys(loaders)) {
      const runsIn = (list: typeof commands) => list.filter(({ path }) => path[0] === word).map(({ run }) => run);
      expect(runsIn(await commandsFor(word)), word).to.deep.equal(runsIn(commands));
    }
  });

  it('reads CONFIG_FILE if that can set one of its options', () => {
    const variables = new Set([...fileOptions.values()].map(({ env }) => env));
    const astray = commands.filter(
      ({ flags, read }) => !read && Object.values(flags).some((flag) => takesValue(flag) && variables.has(flag.env)),
    );
    expect(astray.map(({ path }) => path)).to.deep.equal([]);
  });
});
