import axe from 'axe-core';
import { expect } from 'chai';
import type { Page } from 'playwright-core';

/** Checks a page with axe in both themes, and that nothing is cut off on a phone. */
export async function expectAccessible(page: Page): Promise<void> {
  const size = page.viewportSize()!;
  await page.setViewportSize({ width: 360, height: 740 });
  expect(await page.evaluate('document.documentElement.scrollWidth')).to.equal(360);
  await page.setViewportSize(size);
  await page.evaluate(axe.source);
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    const { violations } = (await page.evaluate('axe.run()')) as axe.AxeResults;
    const found = violations.map(({ id, nodes }) => `${colorScheme} ${id}: ${nodes.map(({ html }) => html).join()}`);
    expect(found).to.deep.equal([]);
  }
}
