import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { startBrowser } from '../support/clients/browser.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { answers, follow } from '../support/judges/demo-answers.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Demo } from '../support/nodes/demo.ts';

describe('the console of bitacora demo', function () {
  this.timeout(180_000);
  let browser: Browser;
  let demo: Demo;
  let page: Page;

  before(async function () {
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    demo = await Demo.start();
    page = await browser.newPage();
    await page.goto(demo.url);
  });

  after(async () => {
    await browser?.close();
    await demo?.stop();
  });

  it('opens on rows, says that they are made up, and has five links', async () => {
    const { logs } = demo.shop();
    await page
      .locator('#result strong')
      .getByText(`${logs.length.toLocaleString('en')} rows`)
      .waitFor();
    expect(await page.locator('#list tbody tr').first().innerText()).to.include(logs.at(-1)!.row.message);
    expect(await page.locator('#tour').innerText()).to.include('made up');
    expect(await page.locator('#tour a').allInnerTexts()).to.deep.equal(Object.keys(answers));
  });

  for (const [title, check] of Object.entries(answers)) {
    it(`answers "${title}" as the generator does`, async () => {
      await follow(page, demo, title);
      await check(page, demo);
    });
  }

  it('shows the choice of the address in a menu that did not have it before', async () => {
    await follow(page, demo, 'Errors by the hour');
    await page.locator('#timeline-split option[value=message]').waitFor({ state: 'attached' });
    // The logs have no field `region`. A second redraw would correct a wrong choice, so the test reads the first.
    const choice = await page.evaluate(`new Promise((resolve, reject) => {
      setTimeout(() => reject(new Error('the menu has got no new option')), 30000);
      const menu = document.getElementById('timeline-split');
      new MutationObserver(() => resolve(menu.value)).observe(menu, { childList: true });
      location.hash = location.hash.replace('split=service', 'split=region');
    })`);
    expect(choice).to.equal('region');
  });

  it('says that only the bars update seldom, if only they take long to load', async () => {
    const own = await browser.newPage();
    const watching = own.waitForRequest(/\/rpc\/watch/);
    // The watch starts when the rows have loaded. Then the page's clock jumps, while the bars still load.
    const jumped = watching.then(() => own.evaluate('performance.now = () => 2050'));
    await own.route(/\/rpc\/(query|watch)/, async (route) => {
      const request = route.request();
      // The watch waits too, because its response would make the rows load again.
      if (request.url().includes('/watch') || request.postData()?.includes('"every"')) await jumped;
      await route.continue();
    });
    await own.goto(demo.url);
    // The pause is nine times the 2,050 ms of the load.
    await own.getByText('Bars update at most every 18 s').waitFor();
    await own.unrouteAll({ behavior: 'ignoreErrors' });
    await own.close();
  });

  it('is accessible, and fits a narrow window', async () => {
    await page.setViewportSize({ width: 390, height: 800 });
    await follow(page, demo, 'Errors by the hour');
    await page.locator('#list tbody tr').first().waitFor();
    await expectAccessible(page);
    expect(await page.evaluate('document.documentElement.scrollWidth')).to.be.at.most(390);
  });

  it('runs no other statement that a link has', async () => {
    const statements: string[] = [];
    page.on('request', (request) => void statements.push(request.postData() ?? ''));
    await page.goto(`${demo.url}/#/sql/?sql=select%20424242`);
    await page.getByRole('button', { name: 'Run' }).waitFor();
    await follow(page, demo, 'Join two tables');
    await page.locator('#sql tbody tr').first().waitFor();
    expect(statements.join()).to.include('join customers').and.not.include('424242');
  });
});
