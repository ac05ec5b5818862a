import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { deferred } from '../../src/runtime/promises.ts';
import { goTo, startBrowser } from '../support/clients/browser.ts';
import { ConsoleTab } from '../support/clients/console-tab.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { kafkaName, type OwnKafka, orSkip, ownKafka } from '../support/kafka/kafka.ts';
import { createTopic, produceRaw } from '../support/kafka/topics.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { Explored } from '../support/nodes/explored.ts';
import { eventually } from '../support/until.ts';

const hourMs = 3_600_000;
/** In Madrid, the clocks go back after three hours, so the hour from 02:00 occurs twice. */
const startMs = Date.parse('2025-10-25T22:00:00Z');
/** Twelve hours with a line every minute, except in the ninth. Most errors are in the second hour from 02:00. */
const lines = Array.from({ length: 720 }, (_, i) => {
  const isError = Math.floor(i / 60) === 3 ? i % 3 !== 0 : i % 45 === 0;
  const level = isError ? 'error' : i % 7 === 0 ? 'warn' : 'info';
  return { ts: new Date(startMs + i * 60_000).toISOString(), level, app: i % 2 ? 'pay (eu)' : 'shop', line: i };
}).filter(({ line }) => Math.floor(line / 60) !== 8);
const strays = [{ ts: '1970-01-01T00:00:00.000Z' }, { ts: '2999-01-01T00:00:00.000Z' }, { level: 'info' }];

describe(`a night on call in the console, on ${kafkaName}`, function () {
  this.timeout(240_000);
  const errors: string[] = [];
  const started: Explored[] = [];
  let kafka: OwnKafka;
  let browser: Browser;
  let page: Page;

  const explore = async (words: readonly string[], environment = {}) => {
    started.push(await Explored.start([...words, '--port', '0'], environment));
    return started.at(-1)!.process.stdout.trim();
  };
  const visit = async (link: string, options: BrowserContextOptions) => {
    page = await browser.newPage(options);
    page.on('pageerror', ({ message }) => errors.push(message));
    page.on('console', (line) => line.text().includes('Content Security Policy') && errors.push(line.text()));
    await page.goto(link);
  };
  const view = (address: string) => `${started[0]!.process.stdout.trim()}&open=${address}`;
  const button = (name: string | RegExp) => page.getByRole('button', { name, exact: true });
  const shows = (text: string) => page.getByText(text).first().waitFor();
  const hasRows = (text: string) => page.locator('#result strong').getByText(text, { exact: true }).waitFor();
  const shownRows = () => page.locator('#rows tbody tr').allTextContents();
  const plot = () => page.getByRole('slider', { name: 'Histogram' });
  const hasBars = (interval: string) =>
    page.locator('#timeline:not([aria-busy]) option:checked', { hasText: interval }).waitFor({ state: 'attached' });
  const filter = async (text: string) => {
    await page.getByRole('searchbox', { name: 'Filter' }).fill(text);
    await page.keyboard.press('Enter');
  };
  const produce = (topic: string, values: readonly object[]) =>
    produceRaw(
      kafka,
      topic,
      values.map((value) => ({ key: 'host-1', value: JSON.stringify(value) })),
    );

  before(async function () {
    kafka = await ownKafka(this);
    browser = await orSkip(this, startBrowser({ hosts: [] }));
    await createTopic(kafka, 'orders', { config: { 'cleanup.policy': 'compact' } });
    for (const topic of ['logs', 'fresh', 'days']) {
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'delete' } });
    }
    const order = (key: string, status: string, author: string) => ({
      key,
      value: JSON.stringify({ status }),
      headers: { 'bitacora-author': author },
    });
    const orders = [order('10642', 'paid', 'shop'), order('10643', 'paid', 'shop'), order('10643', 'void', 'bruno')];
    const deletion = { key: '10644', value: null, headers: { service: 'cleanup-job' } };
    await produceRaw(kafka, 'orders', [...orders, order('10644', 'paid', 'shop'), deletion]);
    await produce('logs', [...strays, ...lines]);
    await explore([kafka.brokerList]);
  });
  afterEach(async () => {
    for (const context of browser?.contexts() ?? []) await context.close();
    expect(errors).to.deep.equal([]);
  });
  after(async () => {
    for (const { process } of started) process.child.kill('SIGKILL');
    await Promise.all([browser?.close(), kafka?.stop()]);
  });

  async function findWhoChangedAnOrder(): Promise<void> {
    await page.getByRole('link', { name: 'orders' }).click();
    await page.getByRole('searchbox', { name: 'Search text' }).fill('10643');
    await hasRows('1 row');
    await page.getByRole('link', { name: '10643' }).click();
    await button('History').click();
    await shows('by bruno');
    await page.reload();
    await shows('by bruno');
  }

  async function findTheHourWithMostErrors(): Promise<void> {
    await button('Time zone: UTC').click();
    await button('This browser: Europe/Madrid').click();
    await page.getByRole('link', { name: 'Topics' }).click();
    await page.getByRole('link', { name: 'logs' }).click();
    await hasBars('per 15 minutes');
    await shows('Not drawn: 1 row without a time, 2 outliers.');
    await page.getByRole('combobox', { name: 'Split by' }).selectOption('level');
    await button(/^error \d+$/).click();
    await button('Filter for this value').click();
    await button(/^info \d+$/).waitFor({ state: 'detached' });

    // The user sees which bars are tallest, and drags from the first of them to the last.
    const bars = await page
      .locator('#plot rect')
      .evaluateAll((all) => all.map((each) => each.getBoundingClientRect().toJSON()));
    const tallest = bars.filter(({ height }) => height > Math.max(...bars.map((bar) => bar.height)) / 2);
    await page.mouse.move(tallest[0].x + 2, tallest[0].y + 10);
    await page.mouse.down();
    await page.mouse.move(tallest.at(-1).x + 2, tallest[0].y + 10);
    await shows('2025-10-26 02:00+01:00 to 2025-10-26 03:00+01:00');
    await page.mouse.up();
    await hasRows('40 rows');
    await page.locator('#rows').getByText('pay (eu)').first().click();
    await button('Leave this value out').click();
    await hasRows('20 rows');
    expect(await page.getByRole('searchbox', { name: 'Filter' }).inputValue()).to.equal('level=error app!="pay (eu)"');
  }

  /** Returns the arguments of `bitacora explore` in the command that the page offers. */
  async function share(): Promise<string[]> {
    await button('Share').click();
    const command = (await page.getByRole('region', { name: 'Command' }).textContent())!;
    expect(command).to.not.include(started[0]!.token);
    const words = execFileSync('sh', ['-c', `printf '%s\\n' ${command}`], { encoding: 'utf8' })
      .trim()
      .split('\n');
    expect(words.slice(0, 4)).to.deep.equal(['bitacora', 'explore', kafka.brokerList, '--open']);
    return words.slice(2);
  }

  async function selectACutBarByKeyboard(): Promise<void> {
    await goTo(page, '#/keys/logs?split=level&from=2025-10-25T22:08:00Z&to=2025-10-26T01:02:00Z&zone=UTC');
    await hasRows('174 rows');
    await hasBars('per 5 minutes');
    await expectAccessible(page);
    await plot().press('End');
    await shows('2025-10-26 01:00Z to 2025-10-26 01:02Z');
    for (const key of ['Home', 'Enter']) await plot().press(key);
    await hasRows('2 rows');
  }

  async function openATombstone(): Promise<void> {
    await goTo(page, '#/keys/orders?rows=records&search=10644');
    await page.getByRole('link', { name: 'Deleted' }).click();
    await shows('This record is a tombstone');
    await expectAccessible(page);
    await started[0]!.read('orders', { rows: 'keys' });
  }

  /** A colleague in another zone runs the shared command, and sees the same rows on a phone. */
  async function openOnAPhone(words: string[], mine: string[]): Promise<void> {
    await page.close();
    await visit(await explore(words), { timezoneId: 'Asia/Tokyo', viewport: { width: 390, height: 740 } });
    await hasRows('20 rows');
    await button('error 20').waitFor();
    expect(await shownRows()).to.deep.equal(mine);
    const third = (await page.locator('#rows tbody tr').nth(2).boundingBox())!;
    expect(third.y + third.height).to.be.lessThan(740);
  }

  it('finds who changed an order and the hour with the most errors, selects a cut bar, and shares a view', async () => {
    await visit(view('/'), { timezoneId: 'Europe/Madrid' });
    await findWhoChangedAnOrder();
    await findTheHourWithMostErrors();
    const mine = await shownRows();
    const words = await share();
    await selectACutBarByKeyboard();
    await openATombstone();
    await openOnAPhone(words, mine);
  });

  it('tells the history command who deleted a key, or how to get a table of keys', async () => {
    const [explored] = started as [Explored];
    const words = ['history', '10644', '--table', 'orders', '--node', `http://127.0.0.1:${explored.port}`];
    const history = () => runCli(kafka, words, '', { BITACORA_TOKEN: explored.token });
    await explored.read('orders', { rows: 'keys' });
    const { stdout, stderr } = await history();
    expect(stdout).to.match(/^0-4\t\S+Z\t-\tcurrent,deleted\n0-3\t\S+Z\tshop\told\t{"status":"paid"}\n$/);
    expect(stderr).to.equal('0-4 has the headers service=cleanup-job\n');
    await explored.read('orders', { rows: 'records' });
    expect((await history()).stderr).to.include('set "Rows" to "Last of each key"');
    await explored.read('orders', { rows: 'keys' });
  });

  it('[release] keeps the preview until the first result, and takes no choice in an outdated histogram', async () => {
    await visit(view('/'), {});
    let gate = deferred<void>();
    await page.route('**/rpc/query*', (route) => gate.promise.then(() => route.continue()));
    await page.getByRole('link', { name: 'logs' }).click();
    await page.locator('#list #preview').waitFor();
    gate.resolve();
    await hasBars('per 15 minutes');
    gate = deferred<void>();
    await filter('line<3');
    await page.locator('#rows[aria-busy]').waitFor();
    for (const key of ['End', 'Enter']) await plot().press(key);
    expect(await page.evaluate('location.hash')).to.not.include('from=');
    gate.resolve();
    await hasRows('3 rows');
  });

  it('[release] shows hints beside rows, and offers every record to a search that misses headers', async () => {
    await visit(view('/keys/logs?rows=records&types={}&q=ts>"2025-10-26T02:00:00%2B01:00"'), {});
    await page.locator('#troubles').getByText('"ts"').waitFor();
    await page.locator('#rows').waitFor();
    await visit(view('/keys/logs?rows=records&types={"ts":"time"}'), {});
    await hasBars('per 15 minutes');
    await visit(view('/keys/orders?search=bruno'), {});
    await shows('the search does not look at headers');
    await page.getByRole('link', { name: 'Search every record' }).click();
    await button('Search').click();
    await hasRows('1 record in 1 topic');
  });

  it('[release] draws a date in the bar of its month, also in a zone west of UTC', async () => {
    const days = Array.from({ length: 30 }, (_, month) => new Date(Date.UTC(2021, month)).toISOString().slice(0, 10));
    await produce(
      'days',
      [...days, '2021-01-02'].map((day) => ({ day })),
    );
    await visit(view('/keys/days?rows=records&types={"day":"time"}&zone=America/New_York'), {});
    await hasBars('per month');
    await plot().press('Home');
    await eventually(async () =>
      expect(await plot().getAttribute('aria-valuetext')).to.equal('2021-01-01 00:00Z to 2021-02-01 00:00Z: 2 rows'),
    );
    await plot().press('Enter');
    await hasRows('2 rows');
    await filter('day=2021-01-02');
    await hasRows('1 row');
  });

  it('[release] closes a dialog when the Back button leaves its page', async () => {
    await visit(view('/'), {});
    await page.getByRole('link', { name: 'logs' }).click();
    await button(/^Types: /).click();
    await page.goBack();
    await page.getByRole('link', { name: 'orders' }).waitFor();
    expect(await page.getByRole('dialog').count()).to.equal(0);
  });

  it('[release] reads a copied time as it was shown, and narrows and widens the time by keyboard', async () => {
    await visit(view(`/keys/logs?zone=Europe/Madrid&q=line=[150,210]`), {});
    await hasRows('2 rows');
    const copied = await page.locator('#rows th time').allTextContents();
    expect(copied).to.deep.equal(['2025-10-26 02:30:00.000+01:00', '2025-10-26 02:30:00.000+02:00']);
    await filter(`ts=${copied[0]}`);
    await hasRows('1 row');
    await page.getByRole('cell', { name: '210', exact: true }).waitFor();
    await filter('ts>=2025-10-26 00:00 (ts<2025-10-26 00:03 or line=9)');
    await hasRows('4 rows');
    await filter('');
    await hasBars('per 15 minutes');
    for (const key of ['Home', 'ArrowRight', 'Shift+ArrowRight', 'Enter']) await plot().press(key);
    await hasRows('30 rows');
    await button('Zoom out').click();
    await hasRows('75 rows');
    await button('Values of ts').click();
    await button('2025-10-26 00:05:00+02:00 to under 2025-10-26 00:10:00+02:00: 5 rows').click();
    await hasRows('5 rows');
  });

  it('[release] stays live in a relative range, which follows the clock and can be fixed for a link', async () => {
    const at = (agoMs: number) => ({ at: Date.now() - agoMs });
    await produce('fresh', [at(2 * hourMs), at(60_000)]);
    await visit(view('/keys/fresh?rows=records&types={}'), {});
    await button('Types: None').click();
    await expectAccessible(page);
    await page.getByRole('combobox', { name: 'Type of at' }).selectOption('epoch_ms');
    await page.getByRole('dialog').getByRole('button', { name: 'Apply' }).click();
    await hasRows('2 rows');
    await page.getByRole('combobox', { name: 'Split by' }).selectOption('$record.key');
    await button('host-1 2').click();
    await expectAccessible(page);
    await page.keyboard.press('Escape');
    await page.locator('#range-opener').click();
    await expectAccessible(page);
    await button('Last hour').click();
    await hasRows('1 row');
    // Only the clock brings the second row into the range.
    await produce('fresh', [at(600_000), at(-3_000)]);
    await hasRows('3 rows');
    await eventually(async () => expect(await page.locator('#plot rect').count()).to.equal(3));
    await button('Share').click();
    const link = () => page.getByRole('region', { name: 'Link' }).textContent();
    expect(await link()).to.match(/time=at&from=2[^&]+Z&to=2[^&]+Z&.*zone=UTC&.*epoch_ms/);
    await expectAccessible(page);
    await page.getByRole('checkbox', { name: 'Fix the times' }).uncheck();
    expect(await link()).to.include('from=now-1h&to=now&');
  });

  it('[release] takes a typed zone and a typed range, and the Back button undoes a change of the rows', async () => {
    await visit(view('/keys/logs'), {});
    await button('Time zone: UTC').click();
    await page.getByLabel('Another zone').fill('tokyo');
    await expectAccessible(page);
    await page.keyboard.press('Enter');
    await button('Time zone: Asia/Tokyo').waitFor();
    await page.locator('#range-opener').click();
    await page.getByLabel('From', { exact: true }).fill('2025-10-26 07:00');
    await page.getByLabel('To', { exact: true }).fill('2025-10-26 07:10');
    await page.keyboard.press('Enter');
    await hasRows('10 rows');
    await page.goto(page.url().replace(/\?.*/, '?rows=keys'));
    await hasRows('1 row');
    await page.goBack();
    await hasRows('10 rows');
  });

  it('[release] says what is wrong with a zone or a range in a link', async () => {
    await visit(view('/keys/logs?zone=Mars&from=noon'), {});
    await shows('the time zone “Mars”, which does not exist');
    await shows('“noon” is not a time.');
  });

  it('leaves the login of a registry out of the shared command', async () => {
    const registry = `http://127.0.0.1:${started[0]!.port}`;
    const login = { SCHEMA_REGISTRY_USERNAME: 'ana', SCHEMA_REGISTRY_PASSWORD: 'hunter2' };
    await explore([kafka.brokerList, '--schema-registry-url', registry], login);
    expect((await started.at(-1)!.ask('GET', '/explore/command')).json()).to.deep.equal({
      words: ['bitacora', 'explore', kafka.brokerList, '--schema-registry-url', registry],
      needsLogin: true,
    });
  });

  describe('without a browser', () => {
    let tab: ConsoleTab;

    const open = (address: string) => {
      tab.close();
      tab = new ConsoleTab();
      return tab.open(view(address));
    };

    beforeEach(() => {
      tab = new ConsoleTab();
    });
    afterEach(() => tab.close());

    it('keeps a search cleared if the prefix or the filter changes before the page is drawn again', async () => {
      const races = {
        async 'prefix=1064'() {
          tab.holdTimers();
          await tab.fill('Search text', '');
          await tab.fill('Prefix of keys', '1064');
          tab.runHeldTimers();
        },
        async 'q=status'() {
          const input = await tab.find('Filter', 'input');
          tab.go(new URL(tab.url).hash.replace('search=void', ''));
          input.value = 'status!=new';
          input.fire('input');
          input.closest('form')!.fire('submit');
        },
      };
      for (const [parameter, race] of Object.entries(races)) {
        await open('/keys/orders?search=void&rows=keys');
        await tab.hasRows('1 row');
        await race();
        await eventually(() => expect(tab.url).to.include(parameter));
        expect(tab.url).to.not.include('search=');
        await tab.hasRows('2 rows');
        expect((await tab.find('Search text', 'input')).value).to.equal('');
      }
    });

    it('finds who deleted a key, by its prefix, by a search and among all records', async () => {
      for (const [name, sort] of [
        ['Prefix of keys', ''],
        ['Prefix of keys', 'status'],
        ['Search text', ''],
      ] as const) {
        await open(`/keys/orders?rows=keys&sort=${sort}`);
        await tab.fill(name, '10644');
        await tab.click('Show its history', 'a');
        await tab.shows('Headers: service=cleanup-job');
        expect(tab.texts('.versions li')[0]).to.include('The version before it:status"paid"');
      }
      await open('/keys/orders?rows=keys&prefix=106&search=10644');
      await tab.shows('Was the key “10644” deleted?');
      await open('/keys/orders?rows=records&search=nothing');
      await tab.shows('No row matches.');
      expect(tab.named('Show its history', 'a').length).to.equal(0);
      await open('/keys/orders?rows=records&search=10644');
      await tab.hasRows('2 rows');
      expect(tab.texts('#rows tbody tr').map((row) => row.includes('Deleted or null'))).to.deep.equal([true, false]);
      await tab.click(tab.texts('#rows a').find((text) => text.includes('Deleted'))!, 'a');
      await tab.shows('This record is a tombstone');
    });

    it("reads a date in the page's zone, draws the chosen interval, and puts its fields first", async () => {
      await open('/keys/logs?zone=America/New_York&split=level&q=ts>=2025-10-25%20ts<2025-10-26');
      await tab.hasRows('360 rows');
      const heads = tab.texts('#rows .sort');
      expect(heads.slice(0, 3)).to.deep.equal(['ts', 'level', '$record.key']);
      expect((await tab.one('#rows [aria-sort] .sort')).textContent).to.equal('$record.time');
      await tab.fill('Interval', '1h');
      await tab.shows('per hour', '#timeline option[selected]');
      await eventually(() => expect(tab.all('#timeline[aria-busy]').length).to.equal(0), { timeoutMs: 30_000 });
      const bars = (await tab.one('#plot')).getAttribute('aria-valuemax');
      expect([bars, tab.url.includes('every=1h')]).to.deep.equal(['6', true]);
      await tab.fill('Filter', 'ts=2025-10-26');
      await tab.click('Filter');
      await tab.hasRows('1 row');
      await tab.shows('The whole day is ts>=2025-10-26 ts<2025-10-27.');
    });
  });
});
