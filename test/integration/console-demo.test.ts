import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { deferred } from '../../src/runtime/promises.ts';
import { startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { answers, follow } from '../support/judges/demo-answers.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { Demo } from '../support/nodes/demo.ts';
import { until } from '../support/until.ts';

describe('the console of bitacora demo', function () {
  this.timeout(180_000);
  let demo: Demo;

  before(async () => {
    demo = await Demo.start();
  });
  after(() => demo?.stop());

  // The steps share one tab, which loads the console once.
  describe('on a journey in Chromium', () => {
    let browser: Browser;
    let page: Page;

    before(async function () {
      browser = await orSkip(this, startBrowser({ hosts: [] }));
      page = await browser.newPage();
      await page.goto(demo.url);
    });
    after(() => browser?.close());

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

    it('is accessible, and fits a narrow window', async () => {
      await page.setViewportSize({ width: 390, height: 800 });
      await follow(page, demo, 'Errors by the hour');
      await page.locator('#list tbody tr').first().waitFor();
      await expectAccessible(page);
      expect(await page.evaluate('document.documentElement.scrollWidth')).to.be.at.most(390);
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());

    it('shows the choice of the address in a menu that did not have it before', async () => {
      const { address } = demo.tour.questions.find(({ title }) => title === 'Errors by the hour')!;
      await tab.open(`${demo.url}/${address}`);
      await tab.one('#timeline-split option[value=message]');
      const menu = await tab.one('#timeline-split');
      // The logs have no field `region`. A second redraw would correct a wrong choice, so the test reads the first.
      expect(menu.querySelector('option[value=region]')).to.equal(null);
      tab.go(new URL(tab.url).hash.replace('split=service', 'split=region'));
      await until(() => menu.querySelector('option[value=region]') !== null, { pause: nextTurn });
      expect(menu.value).to.equal('region');
    });

    it('says that only the bars update seldom, if only they take long to load', async () => {
      const jumped = deferred<void>();
      tab.respond = (path, body, search, options) => {
        if (path === '/rpc/watch') {
          // The watch starts when the rows have loaded. Then the page's clock jumps, while the bars still load.
          tab.skip(2_050);
          jumped.resolve();
          // The watch gets no response, because that would make the rows load again.
          return new Promise(() => {});
        }
        if (!body.includes('"every"')) return undefined;
        return jumped.promise.then(() => fetch(new URL(path + search, demo.url), options));
      };
      await tab.open(demo.url);
      // The pause is nine times the 2,050 ms of the load.
      await tab.find('Bars update at most every 18 s', '#pace');
    });

    it('runs no other statement that a link has', async () => {
      const statements: string[] = [];
      tab.respond = (_path, body) => void statements.push(body);
      await tab.open(`${demo.url}/#/sql/?sql=select%20424242`);
      await tab.find('Run');
      await tab.click('Join two tables', '#tour a');
      await until(() => tab.all('#sql tbody tr').length > 0);
      expect(statements.join()).to.include('join customers').and.not.include('424242');
    });
  });
});
