import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { groups } from '../../suites.ts';
import { changedSince, isDue } from '../../support/runner/changes.ts';
import { runSuites } from '../../support/runner/run-suites.ts';
import type { Suite } from '../../support/runner/suite-run.ts';
import { inherited } from '../../support/runner/surroundings.ts';
import { named } from '../../support/runner/test-files.ts';

describe('the runner of the suites', () => {
  let folder: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-runner-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  async function run(suites: Record<string, Suite>, stopping = new AbortController()) {
    const lines: string[] = [];
    const options = { suitesAtOnce: 1, logFolder: folder, environment: process.env, costsFile: 'costs.txt' };
    const print = (text: string) => void lines.push(...text.split('\n'));
    const havePassed = await runSuites(suites, { ...options, signal: stopping.signal, print });
    return { havePassed, output: lines.join('\n'), lastLine: lines.at(-1) };
  }

  function mochaOn(source: string): Suite {
    const file = join(folder, 'sums.cjs');
    writeFileSync(file, source);
    return { command: 'node_modules/.bin/mocha', files: [file.replaceAll('\\', '/')] };
  }

  it("counts mocha's tests, and shows the failures but not the tests that have passed", async () => {
    const tests = "it('adds', () => {}); it('divides', () => { throw new Error('by zero'); }); it('rounds');";
    const { havePassed, output, lastLine } = await run({ sums: mochaOn(`describe('sums', () => { ${tests} });`) });
    expect([havePassed, lastLine]).to.deep.equal([false, '1 passed, 1 failed, 1 skipped']);
    expect(output).to.include('divides').and.include('by zero').and.not.include('adds');
    expect(readFileSync(join(folder, 'costs.txt'), 'utf8')).to.include('sums.cjs [sums]');
  });

  it('shows what a test was waiting for when its time ran out', async () => {
    const source = `describe('sums', () => {
      const child = require('node:child_process').spawn('sleep', ['600']);
      it('waits', () => new Promise(() => {})).timeout(1);
      after(() => child.kill());
    });`;
    const { output } = await run({ sums: mochaOn(source) });
    expect(output).to.match(/Open in this process: .*ProcessWrap/);
    if (process.platform === 'linux') expect(output).to.include('(sleep)');
  });

  it('keeps the settings that the manual exports away from the suites', () => {
    const kept = { PATH: '/bin', TEST_SEED: '1' };
    expect(inherited({ ...kept, BITACORA_DEFAULTS: '0.5', TEST_BROKER: 'embedded' })).to.deep.equal(kept);
  });

  it('counts a command without files as one test', async () => {
    expect(await run({ lint: { command: 'true' } })).to.include({ havePassed: true, lastLine: '1 passed, 0 failed' });
  });

  it('fails a suite that crashes, and shows the end of its output', async () => {
    const { havePassed, output, lastLine } = await run({ crash: { command: 'echo out of luck; exit 3', files: [] } });
    expect([havePassed, lastLine]).to.deep.equal([false, '0 passed, 1 failed']);
    expect(output).to.include('ended with 3').and.include('out of luck');
  });

  for (const [source, fault] of [
    ['', 'ran no test'],
    ["describe('sums', () => it('leaves', () => process.exit(0)));", 'ended before mocha had run all tests'],
  ] as const) {
    it(`fails a suite that ${fault}, although its exit code is 0`, async () => {
      const { havePassed, output } = await run({ sums: mochaOn(source) });
      expect(havePassed).to.equal(false);
      expect(output).to.include(fault);
    });
  }

  it('fails the suite that it stops, and those that it has not started', async () => {
    const stopping = new AbortController();
    const running = run({ endless: { command: 'sleep 600' }, later: { command: 'true' } }, stopping);
    stopping.abort();
    const { havePassed, output, lastLine } = await running;
    expect([havePassed, lastLine]).to.deep.equal([false, '0 passed, 2 failed']);
    expect(output).to.include('ended with SIGKILL').and.include('count as failed: later');
  });
});

describe('the suites', () => {
  const filesOf = (...names: string[]) =>
    new Set(names.flatMap((name) => Object.values(groups[name]!).flatMap(({ files }) => files ?? [])));

  it('run every test file before a release', () => {
    const all = readdirSync('test', { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.test.ts'));
    expect([...filesOf('release')]).to.have.members(all.map((name) => `test/${name.replaceAll('\\', '/')}`));
  });

  it('run each unit file once on every change, apart from its tests that need Java', () => {
    const { java: _, ...suites } = { ...groups.quick, ...groups.full } as Record<string, Suite>;
    const files = Object.values(suites).flatMap((suite) => suite.files ?? []);
    expect(files.filter((file) => file.startsWith('test/unit/'))).to.have.members(named('unit', '*'));
  });

  it('leave out the suites of brokers, upgrades and installation unless their inputs have changed', () => {
    const cwd = mkdtempSync(join(tmpdir(), 'bitacora-changes-'));
    const settings = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgsign=false'];
    const git = (...args: string[]) => execFileSync('git', [...settings, ...args], { cwd, stdio: 'pipe' });
    const leftOutAfter = (folder: string) => {
      mkdirSync(join(cwd, folder), { recursive: true });
      writeFileSync(join(cwd, folder, 'new.ts'), '');
      const changed = changedSince('base', cwd);
      return Object.entries(groups.full!).flatMap(([name, suite]) => (isDue(suite, changed) ? [] : name));
    };
    try {
      git('init');
      git('commit', '--allow-empty', '--message', 'base');
      git('tag', 'base');
      expect(leftOutAfter('src/console')).to.have.members(['broker', 'three-brokers', 'upgrade', 'install']);
      expect(leftOutAfter('src/store')).to.have.members(['broker', 'three-brokers', 'install']);
      git('add', '.');
      git('commit', '--message', 'step');
      expect(leftOutAfter('src/kafka')).to.have.members(['install']);
      expect(leftOutAfter('scripts')).to.have.members([]);
    } finally {
      rmSync(cwd, { recursive: true, force: true });
    }
  });
});
