import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { startBrowser } from '../support/clients/browser.ts';
import { runWell } from '../support/conformance/program.ts';
import { answers, follow } from '../support/judges/demo-answers.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Demo } from '../support/nodes/demo.ts';
import { Installation, installTimeoutMs } from '../support/nodes/installation.ts';

describe('the installed command starts a node, and sets and gets a key', function () {
  this.timeout(installTimeoutMs);
  let packing: Installation;
  let tarball: string;
  let place: Installation;

  before(async () => {
    packing = await Installation.create();
    tarball = await packing.tarball();
  });
  after(() => packing.remove());
  beforeEach(async () => {
    place = await Installation.create();
  });
  afterEach(() => place.remove());

  it('globally, from a git URL [release]', async () => {
    await place.expectToWork(await place.installGlobally(await place.gitUrl()));
  });

  it('in a project, from the tarball', async () => {
    const command = await place.installInProject(tarball);
    await place.expectToWork(command);
    const cwd = join(command, '../../..');
    const script = "import('bitacora-db/web').then(({ connect }) => console.log(typeof connect))";
    expect((await runWell(process.execPath, ['--eval', script], { cwd })).stdout).to.equal('function\n');
    expect(existsSync(join(cwd, 'node_modules/bitacora-db/dist/web/web.d.ts'))).to.equal(true);
  });

  it('globally, from the tarball. It runs the demo, whose link to SQL says what to install', async function () {
    const command = await place.installGlobally(tarball);
    await place.expectToWork(command);
    const browser = await orSkip(this, startBrowser({ hosts: [] }));
    let demo: Demo | undefined;
    try {
      demo = await Demo.start(undefined, {}, command);
      const page = await browser.newPage();
      await page.goto(demo.url);
      for (const [title, check] of Object.entries(answers)) {
        await follow(page, demo, title);
        expect(await page.locator('#tour pre').innerText()).to.match(/^bitacora /);
        if (title !== 'Join two tables') await check(page, demo);
        else expect(await page.locator('#fault').innerText()).to.match(/npm install --global @duckdb\/node-api@\d/);
      }
    } finally {
      await browser.close();
      await demo?.stop();
    }
  });
});
