import { execSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { generators } from '../../generators.ts';
import { onPosixOnly } from '../../support/posix.ts';
import { type Generator, runDraws } from '../../support/runner/run-draws.ts';
import type { Suite } from '../../support/runner/suite-run.ts';
import { until } from '../../support/until.ts';

describe('the long run', () => {
  let folder: string;
  let stopping: AbortController;

  before(function () {
    onPosixOnly(this);
  });
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-long-run-'));
    stopping = new AbortController();
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  /** In the source, `note(text)` appends a line to a file, and `notes()` returns its lines. */
  function mochaOn(name: string, source: string): Suite {
    const file = join(folder, `${name}.cjs`);
    const helpers = `const fs = require('fs'), path = __dirname + '/notes';
      const note = (text) => fs.appendFileSync(path, text + '\\n');
      const notes = () => (fs.existsSync(path) ? fs.readFileSync(path, 'utf8').trim().split('\\n') : []);`;
    writeFileSync(file, `${helpers} describe('${name}', () => { ${source} });`);
    return { command: 'node_modules/.bin/mocha', files: [file] };
  }

  function notes(): string[] {
    const path = join(folder, 'notes');
    return existsSync(path) ? readFileSync(path, 'utf8').trim().split('\n') : [];
  }

  /** The budget ends as soon as the tests have written `notesAtEnd` notes. */
  async function run(drawn: Record<string, Generator>, notesAtEnd = Number.POSITIVE_INFINITY) {
    const lines: string[] = [];
    const timeIsUp = new AbortController();
    const print = (text: string) => void lines.push(...text.split('\n'));
    const options = { drawsAtOnce: 1, logFolder: folder, environment: process.env, signal: stopping.signal, print };
    const running = runDraws(drawn, { ...options, timeIsUp: timeIsUp.signal });
    if (Number.isFinite(notesAtEnd)) await until(() => notes().length >= notesAtEnd).finally(() => timeIsUp.abort());
    return { havePassed: await running, output: lines.join('\n'), lines, lastLine: lines.at(-1) };
  }

  const endless = "it('waits', () => { note('waits'); return new Promise(() => setInterval(() => {}, 1000)); });";

  it('draws new seeds until the time is up, and counts no test of the draw that it cuts off', async () => {
    const source = `it('adds', () => note(process.env.TEST_SEED)); if (notes().length === 2) ${endless}`;
    const { havePassed, output, lastLine } = await run({ sums: { choices: [mochaOn('sums', source)] } }, 4);
    expect([havePassed, lastLine]).to.deep.equal([true, '2 passed, 0 failed']);
    const seeds = notes().slice(0, 3);
    expect(new Set(seeds).size).to.equal(3);
    expect(output).to.match(new RegExp(`^passed .* TEST_SEED=${seeds[0]} `, 'm'));
    expect(output).to.match(new RegExp(`^cut off .* TEST_SEED=${seeds[2]} `, 'm'));
    expect(output).to.match(/^sums +2 +0 +0 +1 /m);
  });

  it('prints a command that replays a failure, and goes on with the other generators', async () => {
    const { havePassed, output, lines, lastLine } = await run({
      wrong: {
        choices: [mochaOn('wrong', "it('divides', () => { note(process.env.TEST_SEED); throw Error('by zero'); });")],
      },
      missing: { choices: [mochaOn('missing', "it('needs a program');")] },
    });
    expect([havePassed, lastLine]).to.deep.equal([false, '0 passed, 1 failed, 1 skipped']);
    expect(output).to.include('by zero').and.include('These generators have tested nothing: missing');
    const replay = lines[lines.indexOf('To replay it:') + 1]!;
    expect(() => execSync(replay, { stdio: 'pipe', env: { PATH: process.env.PATH } })).to.throw();
    expect(notes()).to.deep.equal([notes()[0], notes()[0]]);
  });

  it('keeps a failure that came before the cut', async () => {
    const choices = [mochaOn('late', `it('divides', () => { throw Error('by zero'); }); ${endless}`)];
    const { havePassed, output } = await run({ late: { choices } }, 1);
    expect(havePassed).to.equal(false);
    expect(output).to.match(/^late +0 +1 +0 +0 /m);
  });

  it('fails if every draw was cut off', async () => {
    const { havePassed, output } = await run({ slow: { choices: [mochaOn('slow', endless)] } }, 1);
    expect(havePassed).to.equal(false);
    expect(output).to.include('no draw has tested anything');
  });

  it('fails a draw that hangs', async () => {
    const { havePassed, output } = await run({ stuck: { choices: [{ command: 'sleep 600' }], hangsAfterMs: 10 } });
    expect(havePassed).to.equal(false);
    expect(output).to.include('It was ended after 0.01 s');
  });

  it('fails if it is stopped before its time is up', async () => {
    const running = run({ slow: { choices: [{ command: 'sleep 600' }] } });
    stopping.abort();
    const { havePassed, output } = await running;
    expect(havePassed).to.equal(false);
    expect(output).to.include('it was stopped early');
  });

  it('has tests for each generator', () => {
    for (const [name, { choices }] of Object.entries(generators)) expect(choices, name).not.to.have.length(0);
  });
});
