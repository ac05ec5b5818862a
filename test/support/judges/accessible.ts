import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type axe from 'axe-core';
import { expect } from 'chai';
import type { Page } from 'playwright-core';
import { isShortForm } from '../generators/counts.ts';
import { until } from '../until.ts';

/** A page loads the minified build in a third less time. */
const axeSource = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/** The themes differ in their colors only, so one of them is checked for nothing else. */
const rulesOf = {
  light: {},
  dark: { runOnly: ['color-contrast', 'link-in-text-block'] },
} as const;

/** One function draws all rows of a table, so the short form checks only the first twelve and the last. */
const context = { exclude: isShortForm ? ['tbody > tr:nth-child(n + 13):not(:last-child)'] : [] };

/**
 * Checks a page with axe in both themes, and that nothing is cut off on a phone. The console dims outdated parts while
 * it loads new ones, so the check waits for those, unless the test holds a request and passes `isLoading`.
 */
export async function expectAccessible(page: Page, { isLoading = false } = {}): Promise<void> {
  if (!isLoading) {
    await until(async () => (await page.locator('[aria-busy]').count()) === 0, { what: 'the page to load' });
  }
  const size = page.viewportSize()!;
  await page.setViewportSize({ width: 360, height: 740 });
  expect(await page.evaluate('document.documentElement.scrollWidth')).to.equal(360);
  await page.setViewportSize(size);
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axeSource);
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme });
    // To describe the elements that pass, and to send them here, takes longer than the check.
    const options = [context, { ...rulesOf[colorScheme], resultTypes: ['violations'] }].map((each) =>
      JSON.stringify(each),
    );
    const violations = await page.evaluate<axe.Result[]>(`axe.run(${options}).then((all) => all.violations)`);
    const found = violations.map(({ id, nodes }) => `${colorScheme} ${id}: ${nodes.map(({ html }) => html).join()}`);
    expect(found).to.deep.equal([]);
  }
}
