// Makes up the data of `bitacora demo`: a shop for ships' supplies. Every run has the same rows, apart from their
// times, which count back from the start of the demo.

export interface Customer {
  readonly id: string;
  readonly name: string;
  readonly email: string;
  readonly country: string;
}

export interface Product {
  readonly sku: string;
  readonly name: string;
  readonly category: string;
  readonly price: number;
  readonly stock: number;
}

export interface Order {
  readonly id: string;
  readonly at: string;
  readonly status: 'paid' | 'shipped' | 'failed';
  readonly customer_id: string;
  readonly sku: string;
  readonly quantity: number;
  readonly total: number;
}

export interface LogLine {
  readonly at: string;
  readonly level: 'info' | 'warn' | 'error';
  readonly service: string;
  readonly message: string;
  readonly ms: number;
}

/** One record of a topic. */
export interface Write<Row> {
  readonly atMs: number;
  readonly key: string | undefined;
  readonly row: Row;
  /** The version of the program that has written the record. It goes into the header `release`. */
  readonly release?: string;
}

interface ProductChange {
  readonly atMs: number;
  readonly sku: string;
  readonly release?: string;
  change(product: Product): Partial<Product>;
}

const secondMs = 1_000;
const minuteMs = 60 * secondMs;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;
export const weekMs = 7 * dayMs;

const customerCount = 400;
const pastOrderCount = 6_000;
const requestCount = 20_000;
const refillCount = 100;
const incidentErrorCount = 450;
const incidentLengthMs = 90 * minuteMs;
const goodRelease = '2.3.9';
export const badRelease = '2.4.0';
/** The bad release has overwritten the prices of these categories. */
const damagedCategories = ['navigation', 'safety'];

const firstNames = 'Ada Amir Bea Chen Dara Eva Finn Gita Hugo Iris Jon Kai Lena Marta Nils Omar Pia Rui Sara Tom';
const lastNames =
  'Abara Berg Costa Dunn Eze Fischer Gil Haas Ito Jansen Kerr Lund Mora Novak Okafor Petit Rossi Silva Tran Vidal';
const countries = 'Spain Spain Spain Germany Germany France France Portugal Norway Italy Ireland';
const finishes = ['basic', 'compact', 'classic', 'brass', 'offshore'];
/** The goods of each category, with their lowest prices. */
const goods: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  navigation: { Compass: 39, Sextant: 140, Dividers: 12, Binoculars: 85 },
  safety: { 'Life jacket': 49, 'Fog horn': 18, Lantern: 27, Harness: 64 },
  rigging: { Shackle: 6, Block: 21, Cleat: 9, Winch: 180 },
  galley: { Kettle: 24, Mug: 7, Stove: 120, Flask: 16 },
  writing: { Logbook: 14, Pen: 11, 'Chart case': 29, Ruler: 8 },
};
const requests = [
  ['web', 'GET /'],
  ['web', 'GET /products'],
  ['web', 'GET /cart'],
  ['search', 'GET /search'],
  ['checkout', 'POST /cart'],
] as const;

export class Shop {
  readonly startMs: number;
  /** The payment provider stopped answering at this time. */
  readonly incidentMs: number;
  /** The bad release was deployed at this time. */
  readonly deployMs: number;
  readonly customers: readonly Write<Customer>[];
  readonly products: readonly Write<Product>[];
  /** The orders from before the start. `nextOrder` makes the later ones. */
  readonly orders: readonly Write<Order>[];
  readonly logs: readonly Write<LogLine>[];
  readonly #catalogue: readonly Product[];
  #seed = 1;
  #orderNumber = 10_000;

  constructor(nowMs: number) {
    this.startMs = nowMs - (nowMs % minuteMs);
    this.incidentMs = this.startMs - 3 * dayMs - 2 * hourMs;
    this.deployMs = this.startMs - 3 * hourMs;
    this.customers = Array.from({ length: customerCount }, (_, index) => this.#customer(index));
    this.#catalogue = this.#makeCatalogue();
    const deliveries = this.#deliveries();
    this.orders = this.#busyMoments(pastOrderCount).map((atMs) => this.nextOrder(atMs));
    this.products = this.#productWrites([...deliveries, ...this.#sales(), ...this.#badPrices()]);
    this.logs = byTime([
      ...this.#busyMoments(requestCount).map((atMs) => this.#requestLine(atMs)),
      ...this.orders.map((order) => this.#paymentLine(order)),
      ...this.#incidentLines(),
      ...this.#deployLines(),
    ]);
  }

  nextOrder(atMs: number): Write<Order> {
    this.#orderNumber += 1;
    const id = `ORD-${this.#orderNumber}`;
    const customer = this.#pick(this.customers).row;
    const { sku, price } = this.#pick(this.#catalogue);
    const quantity = this.#pick([1, 1, 1, 2, 2, 3]);
    const hasFailed = atMs >= this.incidentMs && atMs < this.incidentMs + incidentLengthMs;
    const status = hasFailed ? 'failed' : atMs < this.startMs - dayMs ? 'shipped' : 'paid';
    const total = Math.round(100 * price * quantity) / 100;
    return { atMs, key: id, row: { id, at: iso(atMs), status, customer_id: customer.id, sku, quantity, total } };
  }

  #customer(index: number): Write<Customer> {
    const [firsts, lasts] = [firstNames.split(' '), lastNames.split(' ')];
    const name = `${firsts[index % firsts.length]} ${lasts[(index + Math.floor(index / firsts.length)) % lasts.length]}`;
    const id = `C-${101 + index}`;
    const email = `${name.toLowerCase().replace(' ', '.')}@example.com`;
    return {
      atMs: this.startMs - weekMs,
      key: id,
      row: { id, name, email, country: this.#pick(countries.split(' ')) },
    };
  }

  #makeCatalogue(): Product[] {
    const kinds = Object.entries(goods).flatMap(([category, prices]) =>
      Object.entries(prices).flatMap(([good, lowest]) =>
        finishes.map((finish, grade) => ({
          name: `${good}, ${finish}`,
          category,
          price: Math.round(lowest * (1 + grade / 4)) + this.#pick([0, 0.5, 0.95]),
        })),
      ),
    );
    return kinds.map((kind, index) => ({ sku: `P-${101 + index}`, ...kind, stock: this.#between(5, 200) }));
  }

  /** Returns the first record of each product, and a record for each change. */
  #productWrites(changes: ProductChange[]): Write<Product>[] {
    const rows = new Map(this.#catalogue.map((product) => [product.sku, product]));
    const later = byTime(changes).map(({ atMs, sku, change, release }) => {
      const row = { ...rows.get(sku)!, ...change(rows.get(sku)!) };
      rows.set(sku, row);
      return productWrite(atMs, row, release);
    });
    return [...this.#catalogue.map((product) => productWrite(this.startMs - weekMs, product, goodRelease)), ...later];
  }

  #deliveries(): ProductChange[] {
    return this.#busyMoments(600).map((atMs) => {
      const { sku } = this.#pick(this.#catalogue);
      const count = this.#between(5, 30);
      return { atMs, sku, change: ({ stock }) => ({ stock: stock + count }) };
    });
  }

  #sales(): ProductChange[] {
    return this.orders
      .filter(({ row }) => row.status !== 'failed')
      .map(({ atMs, row }) => ({ atMs, sku: row.sku, change: (product) => afterSale(product, row) }));
  }

  /** Returns the wrong prices, and one that somebody has since corrected by hand. An undo must leave that one alone. */
  #badPrices(): ProductChange[] {
    const wrong = this.#catalogue.filter(isDamaged).map(({ sku, price }, index) => ({
      atMs: this.deployMs + index * secondMs,
      sku,
      release: badRelease,
      change: () => ({ price: Math.round(price) / 100 }),
    }));
    return [...wrong, { atMs: this.deployMs + hourMs, sku: wrong[0]!.sku, change: () => ({ price: 42 }) }];
  }

  #requestLine(atMs: number): Write<LogLine> {
    const [service, request] = this.#pick(requests);
    const chance = this.#random();
    if (chance < 0.008) {
      return logLine(atMs, 'error', service, `${request} failed: connection reset`, this.#between(1, 40));
    }
    if (chance < 0.04) return logLine(atMs, 'warn', service, `${request} is slow`, this.#between(900, 2_500));
    return logLine(atMs, 'info', service, request, this.#between(4, 180));
  }

  #paymentLine({ atMs, row }: Write<Order>): Write<LogLine> {
    return row.status === 'failed'
      ? logLine(atMs, 'error', 'payments', `${row.id} is not paid: the provider does not answer`, 5_000)
      : logLine(atMs, 'info', 'payments', `${row.id} is paid`, this.#between(150, 700));
  }

  #incidentLines(): Write<LogLine>[] {
    return Array.from({ length: incidentErrorCount }, () => {
      const atMs = this.incidentMs + this.#between(0, incidentLengthMs);
      return this.#random() < 0.7
        ? logLine(atMs, 'error', 'payments', 'the provider does not answer', 5_000)
        : logLine(atMs, 'error', 'checkout', 'POST /pay failed: payments has timed out', this.#between(5_000, 5_200));
    });
  }

  #deployLines(): Write<LogLine>[] {
    const damaged = this.#catalogue.filter(isDamaged).slice(1);
    const warnings = Array.from({ length: 240 }, () => {
      const message = `the price of ${this.#pick(damaged).sku} is below its cost`;
      return logLine(this.#between(this.deployMs + minuteMs, this.startMs), 'warn', 'pricing', message, 2);
    });
    return [logLine(this.deployMs, 'info', 'pricing', `release ${badRelease} is deployed`, 0), ...warnings];
  }

  /** Returns moments of the last week in ascending order. The shop is busiest at the time of day of the start. */
  #busyMoments(count: number): number[] {
    const agesMs: number[] = [];
    while (agesMs.length < count) {
      const ageMs = this.#between(1, weekMs);
      if (this.#random() < 0.6 + 0.4 * Math.cos((2 * Math.PI * ageMs) / dayMs)) agesMs.push(ageMs);
    }
    return agesMs.map((ageMs) => this.startMs - ageMs).sort((a, b) => a - b);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#between(0, items.length)]!;
  }

  /** Returns an integer that is at least `from`, and less than `to`. */
  #between(from: number, to: number): number {
    return from + Math.floor(this.#random() * (to - from));
  }

  /** Returns the next number of Park and Miller's generator, between 0 and 1. `Math.random` takes no seed. */
  #random(): number {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647;
    return this.#seed / 2_147_483_647;
  }
}

/** Takes an order from a product's stock. The shop refills a shelf that has too few. */
export function afterSale(product: Product, { quantity }: Order): Product {
  return { ...product, stock: product.stock - quantity + (product.stock < quantity ? refillCount : 0) };
}

function isDamaged({ category }: Product): boolean {
  return damagedCategories.includes(category);
}

function productWrite(atMs: number, row: Product, release: string | undefined): Write<Product> {
  return { atMs, key: row.sku, row, ...(release !== undefined && { release }) };
}

function logLine(atMs: number, level: LogLine['level'], service: string, message: string, ms: number): Write<LogLine> {
  return { atMs, key: undefined, row: { at: iso(atMs), level, service, message, ms } };
}

function byTime<Timed extends { readonly atMs: number }>(writes: Timed[]): Timed[] {
  return writes.sort((a, b) => a.atMs - b.atMs);
}

function iso(ms: number): string {
  return new Date(ms).toISOString();
}
