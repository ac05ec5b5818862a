// Takes the screenshots of the console in docs, from the demo: npm run build && npx tsx tools/console-screenshots.ts
import { fileURLToPath } from 'node:url';
import { startBrowser } from '../test/support/clients/browser.ts';
import { Demo } from '../test/support/nodes/demo.ts';

const browser = await startBrowser({ hosts: [] });
let demo: Demo | undefined;
try {
  demo = await Demo.start([]);
  for (const colorScheme of ['light', 'dark'] as const) {
    const page = await browser.newPage({ colorScheme, viewport: { width: 1200, height: 680 } });
    await page.goto(demo.url);
    await page
      .locator('#timeline')
      .getByRole('button', { name: /^error/ })
      .waitFor();
    await page.locator('#result strong').getByText('rows').waitFor();
    await page.screenshot({ path: fileURLToPath(new URL(`../docs/console-${colorScheme}.png`, import.meta.url)) });
  }
} finally {
  await browser.close();
  await demo?.stop();
}
