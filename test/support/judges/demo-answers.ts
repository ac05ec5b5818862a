// Follows the links of the demo in a browser, and compares each answer with one that is computed from the generator.
import { expect } from 'chai';
import type { Page } from 'playwright-core';
import { afterSale, type Product, type Shop } from '../../../src/cli/demo/shop.ts';
import type { Demo } from '../nodes/demo.ts';
import { eventually, patiently, until } from '../until.ts';

const cents = (amount: number | string): number => Math.round(100 * Number(String(amount).replaceAll(',', '')));
const numberIn = (text: string): number => Number(text.replace(/\D/g, ''));

function totalsBy<Item>(items: readonly Item[], keyOf: (item: Item) => string, amountOf = (_: Item) => 1) {
  const totals = new Map<string, number>();
  for (const item of items) totals.set(keyOf(item), (totals.get(keyOf(item)) ?? 0) + amountOf(item));
  return [...totals].sort((a, b) => b[1] - a[1]);
}

export function lostOrder(shop: Shop) {
  const order = shop.orders.find(({ row }) => row.status === 'failed')!.row;
  return { order, customer: shop.customers.find(({ key }) => key === order.customer_id)!.row };
}

/** Returns the errors by their hour and service, such as `2026-03-01T10 payments`. The most frequent come first. */
export function errorsByHour(shop: Shop) {
  const errors = shop.logs.map(({ row }) => row).filter(({ level }) => level === 'error');
  return { errors, groups: totalsBy(errors, ({ at, service }) => `${at.slice(0, 13)} ${service}`) };
}

export function greatestLosses(shop: Shop): string[][] {
  const failed = shop.orders.map(({ row }) => row).filter(({ status }) => status === 'failed');
  const losses = totalsBy(
    failed,
    (order) => order.customer_id,
    (order) => cents(order.total),
  );
  const nameOf = (id: string) => shop.customers.find(({ key }) => key === id)!.row.name;
  return losses.slice(0, 5).map(([id, lost]) => [nameOf(id), (lost / 100).toFixed(2)]);
}

/** Returns the number of paid orders that have exactly this sum, or undefined if no moment of the demo has it. */
export function paidOrdersWith(shop: Shop, sum: string): number | undefined {
  const paid = shop.orders.map(({ row }) => row).filter(({ status }) => status === 'paid');
  let total = paid.reduce((all, order) => all + cents(order.total), 0);
  let count = paid.length;
  for (; total < cents(sum); count += 1) total += cents(shop.nextOrder(shop.startMs).row.total);
  return total === cents(sum) ? count : undefined;
}

/** Returns each product's price, as the node has it now. */
export async function pricesIn({ url }: Demo): Promise<Record<string, number>> {
  const response = await fetch(`${url}/rpc/scan?table=products&limit=1000`);
  const { entries } = (await response.json()) as { entries: { key: string; value: { price: number } }[] };
  return Object.fromEntries(entries.map(({ key, value }) => [key, value.price]));
}

/** Returns each product's price as it would be without the bad release. */
export function rightPrices(shop: Shop): Record<string, number> {
  // Sales repeat the wrong prices, which are all lower than the lowest right one.
  const right = shop.products.filter(({ row }) => row.price >= 6);
  return Object.fromEntries(right.map(({ row }) => [row.sku, row.price]));
}

/** Waits until the stock of all products is what the orders so far leave. */
export async function expectAllSales(demo: Demo): Promise<void> {
  const rowsOf = async (table: string, body: object) => {
    const init = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) };
    const response = await fetch(`${demo.url}/rpc/query?table=${table}`, init);
    return (await response.json()) as { count: number; entries: { value: Product }[] };
  };
  await eventually(async () => {
    const shop = demo.shop();
    const products = new Map(shop.products.map(({ row }) => [row.sku, row]));
    const { count } = await rowsOf('orders', { count: true });
    expect(count).to.be.above(shop.orders.length);
    for (let sold = shop.orders.length; sold < count; sold += 1) {
      const order = shop.nextOrder(shop.startMs).row;
      products.set(order.sku, afterSale(products.get(order.sku)!, order));
    }
    const { entries } = await rowsOf('products', { limit: 1_000 });
    expect(entries.map(({ value }) => value.stock)).to.deep.equal([...products.values()].map(({ stock }) => stock));
  });
}

export async function follow(page: Page, demo: Demo, title: string): Promise<void> {
  await page.locator('#tour').getByRole('link', { name: title }).click();
  const { command } = demo.tour.questions.find((question) => question.title === title)!;
  await eventually(async () => expect(await page.locator('#tour pre').allInnerTexts()).to.deep.equal([command]));
}

export const answers: Readonly<Record<string, (page: Page, demo: Demo) => Promise<void>>> = {
  async 'Find an order'(page, demo) {
    const { order, customer } = lostOrder(demo.shop());
    await page.locator('#detail').getByText(customer.email).waitFor();
    expect(JSON.parse(await page.locator('#detail pre.value').first().innerText())).to.deep.equal(order);
    await page.locator('#result strong').getByText('1 row', { exact: true }).waitFor();
  },

  async 'Errors by the hour'(page, demo) {
    const { errors } = errorsByHour(demo.shop());
    const count = (rows: number) => page.locator('#result strong').getByText(`${rows} rows`, { exact: true }).waitFor();
    await count(errors.length);
    await eventually(async () => expect(await page.locator('#timeline-every').inputValue()).to.equal('1h'));
    for (const [service, rows] of totalsBy(errors, ({ service }) => service)) {
      expect(numberIn(await page.locator('#timeline').getByRole('button', { name: service }).innerText())).to.equal(
        rows,
      );
    }
    // The page's text tells the user to click the tallest bar.
    const boxes = await page
      .locator('#timeline svg rect')
      .evaluateAll((all) => all.map((each) => each.getBoundingClientRect().toJSON()));
    const [tallest] = boxes.filter(({ width }) => width < 20).sort((a, b) => b.height - a.height);
    await page.mouse.click(tallest.x + tallest.width / 2, tallest.y + tallest.height / 2);
    // Two hours of the incident may be about as bad, so the address says which one was clicked.
    const hour = await until(() => /[?&]from=([\d-]+T\d\d)/.exec(page.url())?.[1]);
    const { length } = errors.filter(({ at }) => at.startsWith(hour));
    expect(length).to.be.above(errors.length / 3);
    await count(length);
  },

  async 'Join two tables'(page, demo) {
    const rows = page.locator('#sql tbody tr');
    await until(async () => (await rows.count()) > 0, patiently);
    const cells = (await rows.allInnerTexts()).map((row) => row.split('\t'));
    expect(cells).to.deep.equal(greatestLosses(demo.shop()));
  },

  async 'A live total'(page, demo) {
    const sum = () => page.locator('#card-total dl div', { hasText: 'Sum' }).locator('dd').innerText();
    const first = await sum();
    const later = await until(async () => [await sum()].find((each) => each !== first));
    const [before, after] = [first, later].map((each) => paidOrdersWith(demo.shop(), each));
    expect(before, first).to.be.a('number');
    expect(after, later).to.be.above(before!);
  },

  async 'Undo the deploy'(page, demo) {
    const right = rightPrices(demo.shop());
    const wrong = Object.entries(await pricesIn(demo)).filter(([sku, price]) => price !== right[sku]);
    expect(wrong).to.have.length(39);
    await page.locator('#undo').click();
    await page.getByRole('button', { name: 'Write 39 rows' }).click();
    await page.getByText('The undo is done.').waitFor();
    expect(await pricesIn(demo)).to.deep.equal(right);
    await expectAllSales(demo);
    await page.getByText('1 in conflict').waitFor();
    await page.keyboard.press('Escape');
    await page
      .locator('#diff-counts')
      .getByText(/^1 changed/)
      .waitFor();
  },
};
