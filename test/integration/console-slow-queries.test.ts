import { expect } from 'chai';
import type { Browser, Page } from 'playwright-core';
import { startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { ask } from '../support/clients/http-client.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { AccessFile, basic, tokenOf } from '../support/nodes/access-file.ts';
import { type SlowNode, startSlowNode } from '../support/nodes/slow-node.ts';

describe("queries on the console's overview", function () {
  this.timeout(120_000);
  let access: AccessFile;
  let browser: Browser;
  let node: SlowNode;

  before(async function () {
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    access = new AccessFile({ ana: ['admin'], rita: ['read'] });
    node = await startSlowNode({ accessFile: access.path, readTimeoutMs: 10 }, basic('ana'));
    for (const stepMs of [0, 20, 20]) {
      node.stepMs = stepMs;
      await ask(node, 'POST', '/rpc/query', { headers: basic('rita'), body: '{"where":{"<b>":"secret"}}' });
    }
    node.stepMs = 0;
  });
  after(async () => {
    await browser?.close();
    await node?.stop();
    access?.remove();
  });

  async function openAs(name: string): Promise<Page> {
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${node.port}/`);
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Token').fill(tokenOf(name));
    await page.getByRole('button', { name: 'Log in' }).click();
    await page.getByText('2 of 3 queries failed in the last 5 minutes.').waitFor();
    return page;
  }

  it('shows an admin the failures from before the page was opened, with the index that would help', async () => {
    const page = await openAs('ana');
    expect(await page.locator('#Tables').innerText()).to.include('2 of 3 queries failed');
    const text = await page.locator('#slow-queries').innerText();
    expect(text).to.include('Failed 2 times').and.include('{"where": {"<b>": ?}}').and.include('Add the index ["<b>"]');
    expect(text).to.include('just now').and.not.include('secret');
    await expectAccessible(page);
  });

  it('shows a reader only how many have failed', async () => {
    const tab = new ConsoleTab();
    try {
      await tab.open(`http://127.0.0.1:${node.port}/`, { name: 'rita', token: tokenOf('rita') });
      await tab.shows('2 of 3 queries failed in the last 5 minutes.');
      await tab.shows('An admin sees here which ones');
      expect(tab.all('#slow-queries').length).to.equal(0);
    } finally {
      tab.close();
    }
  });
});
