import { access, constants } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { Unavailable } from '../kafka/unavailable.ts';

const wholeBrowsers = ['chromium', 'chromium-browser', 'google-chrome'];
/** This Chromium has the same engine but no windows or profiles, and takes a third less processor time. */
const shell = 'chromium-headless-shell';
/**
 * The console rests nine times as long as a request took. In tests, the page counts calls instead of time, so that load
 * makes no rest longer.
 */
const countingNow = '{ let calls = 0; performance.now = () => ++calls / 1000; }';

export interface BrowserOptions {
  /** These names resolve to this machine. */
  readonly hosts: readonly string[];
  /** The test is about the browser's own rules, such as those for origins, so it needs the program that users have. */
  readonly isWhole?: boolean;
  /** The browser keeps left pages for the back button, as those of users do. Playwright turns that off by default. */
  readonly hasBackForwardCache?: boolean;
}

/** Headless Chromium: what CHROMIUM names, or the first one on PATH. */
export async function startBrowser({ hosts, isWhole, hasBackForwardCache }: BrowserOptions): Promise<Browser> {
  const rules = hosts.map((host) => `MAP ${host} 127.0.0.1`).join(', ');
  const names = isWhole || hasBackForwardCache ? wholeBrowsers : [shell, ...wholeBrowsers];
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? (await browserOnPath(names)),
    // Chromium has no sandbox for root, who runs tests in containers.
    chromiumSandbox: process.getuid?.() !== 0,
    args: [`--host-resolver-rules=${rules}`],
    ignoreDefaultArgs: hasBackForwardCache ? ['--disable-back-forward-cache'] : [],
  });
  // `newPage` calls `newContext` too.
  const newContext = browser.newContext.bind(browser);
  browser.newContext = async (options) => {
    const context = await newContext(options);
    await context.addInitScript(countingNow);
    return context;
  };
  return browser;
}

/** Changes the address of a loaded console as a link does, and waits until the console has handled the change. */
export async function goTo(page: Page, hash: string): Promise<void> {
  await page.evaluate(`new Promise((resolve) => {
    const before = location.hash;
    addEventListener('hashchange', () => resolve(), { once: true });
    location.hash = ${JSON.stringify(hash)};
    if (location.hash === before) resolve();
  })`);
}

async function browserOnPath(names: readonly string[]): Promise<string> {
  const folders = (process.env.PATH ?? '').split(delimiter);
  for (const path of names.flatMap((name) => folders.map((folder) => join(folder, name)))) {
    const isThere = await access(path, constants.X_OK).then(
      () => true,
      () => false,
    );
    if (isThere) return path;
  }
  throw new Unavailable(`no browser on PATH (${names.join(', ')}), and CHROMIUM names none`);
}
