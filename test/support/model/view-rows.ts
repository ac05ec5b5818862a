import type { Random } from '../protocol/mutations.ts';
import type { Key } from './rights-cases.ts';

// The model has only what a view shows. `stored` adds the hidden parts, which differ between the two tables.

/** An order as the view shows it. */
export interface Order {
  readonly no: number;
  readonly status?: string | null;
  readonly total: number;
  readonly seen: string;
  readonly tags: readonly string[];
  readonly address?: { readonly city?: string };
  readonly items: readonly { readonly sku: string; readonly units: number }[];
}

export interface Line {
  readonly position: number;
  readonly sku: string;
}

/** A row of the view, with what its relations show. */
export interface ShownRow {
  readonly key: Key;
  readonly order: Order;
  /** The name of the buyer. The buyer's key is hidden. */
  readonly buyer: string | undefined;
  readonly lines: readonly Line[];
}

/** One way in which a view selects rows by the hidden field `company`. */
export interface Condition {
  /** Returns the view's filter. `constant` gets the name and the value of each claim, and its separator in a prefix. */
  where(constant: (claim: string, value: unknown, separator?: string) => unknown): object | undefined;
  /** The values of `company` that put a row into the view. */
  readonly inside: readonly unknown[];
  /** The members that keep a row out of the view. */
  readonly outside: readonly object[];
}

/** Each hidden text has this word, and no request has it. */
export const secret = 'secret';
export const shownFields = ['no', 'status', 'total', 'seen', 'tags', 'address.city', 'items.sku', 'items.units'];
export const statuses = ['open', 'paid', 'sent'];
export const tags = ['gift', 'rush', 'bulk'];
export const towns = ['Cadiz', 'Jerez', 'Sevilla'];
/** The last one names no product. */
export const skus = ['pump', 'bell', 'gone'];
export const buyers = ['Ada', 'Bo'];
export const totals = [0.1, 0.2, 0.7, 5, 19.99, 120];
export const times = [1, 2, 3].flatMap((day) => ['03', '22'].map((hour) => `2001-10-0${day}T${hour}:30:00.000Z`));

/** Columns leave out a row of this size, and four such rows fill a page of stored bytes. */
const bulkyBytes = 270_000;
/** An index has no entries for a row with more than 256 combinations of items. */
const manyLabels = Array.from({ length: 300 }, (_, i) => i);
const unavailable = '__debezium_unavailable_value';
const others = (...companies: unknown[]): object[] =>
  [...companies, 'rival', ['rival'], '', null, undefined, { name: 'acme' }].map((company) => ({ company }));

export const conditions = {
  equal: {
    where: (constant) => ({ company: constant('company', 'acme'), draft: { $ne: true } }),
    inside: ['acme', ['acme'], [secret, 'acme', 'acme']],
    outside: [...others('acme2', 'ACME', 'acm'), { company: 'acme', draft: true }],
  },
  number: {
    where: (constant) => ({ company: { $eq: constant('https://example.com/company', 7) } }),
    inside: [7, [8, 7]],
    outside: others(70, 7.5, -7, true),
  },
  list: {
    where: (constant) => ({ company: { $in: constant('companies', ['acme', 'beta']) } }),
    inside: ['acme', 'beta', ['beta', 'acme']],
    outside: others('acme,beta', 'b'),
  },
  prefix: {
    where: (constant) => ({ company: { $prefix: constant('unit', 'acme', '/') } }),
    inside: ['acme/', `acme/${secret}`, ['acme/a', 'acme/b']],
    outside: others('acme', 'acme0', 'x/acme/'),
  },
  either: {
    where: (constant) => ({ $or: [{ company: constant('company', 'acme') }, { company: 'everybody' }] }),
    inside: ['acme', 'everybody', ['everybody', 'acme']],
    outside: others('acme2'),
  },
  none: { where: () => undefined, inside: ['acme', 'rival', null], outside: [] },
} as const satisfies Readonly<Record<string, Condition>>;

export function some<T>(random: Random, items: readonly T[]): T[] {
  return items.filter(() => random.below(2) === 0);
}

export function anyOrder(random: Random, no: number): Order {
  const status = random.pick([...statuses, ...statuses, null, undefined]);
  const address = random.pick([...towns.map((city) => ({ city })), {}, undefined]);
  return {
    no,
    ...(status !== undefined && { status }),
    total: random.pick(totals),
    seen: random.pick(times),
    tags: some(random, tags),
    ...(address && { address }),
    items: some(random, skus).map((sku, i) => ({ sku, units: no + i })),
  };
}

/** How much a table hides in the rows of the view. */
export interface Hiding {
  readonly condition: Condition;
  /** Whether rows have many hidden fields of any shape. Otherwise they have only those that the view needs. */
  readonly isRich: boolean;
  readonly isBulky: boolean;
  /** Whether a path leads into a text that holds JSON. */
  readonly opensTexts: boolean;
}

function anyShape(random: Random): unknown {
  const scalars = [secret, unavailable, 'open', 'Cadiz', 'gift', 19.99, true, null, `{"city":"${secret}"}`];
  return random.pick([...scalars, [], [secret, 'paid'], { status: 'open', city: secret }, [{ sku: secret }]]);
}

/** A path that lies inside a shown field would find these members, although the view does not show them. */
const withDots = {
  'status.x': secret,
  'total.x': 1,
  'tags.0': secret,
  'tags.9': secret,
  'address.city.x': secret,
  'items.sku.x': secret,
  'items.units.x': 1,
  'items.0.sku': secret,
  'items.1': { sku: secret },
  'company.name': 'acme',
};

/** Returns a value that the view shows as this row. */
export function stored(random: Random, { order, buyer }: Omit<ShownRow, 'key' | 'lines'>, hiding: Hiding): object {
  const { condition, isRich, isBulky, opensTexts } = hiding;
  if (!isRich) return { ...order, company: condition.inside[0], buyer: buyer && `${buyer}/0` };
  const cost = anyShape(random);
  const address = order.address && { zip: anyShape(random), ...order.address, 'city.x': secret };
  const decoy = opensTexts ? secret : JSON.stringify({ city: towns[0], zip: secret });
  const hidden = {
    note: anyShape(random),
    labels: random.below(4) === 0 ? manyLabels : random.pick([[], secret, [secret, 'open']]),
    paid: random.pick([1_000_000_000, secret]),
    statos: 'open',
    $included: { lines: secret },
    $decodeError: secret,
    ...withDots,
  };
  const [before, after] = [0, 1].map(() => Object.fromEntries(some(random, Object.entries(hidden))));
  const inText = opensTexts && order.address?.city !== undefined && random.below(2) === 0;
  return {
    ...before,
    ...(isBulky && order.no < 5 && { bulk: secret.padEnd(bulkyBytes, ' open') }),
    ...order,
    address: inText ? JSON.stringify(address) : (address ?? random.pick([undefined, decoy, 5])),
    items: order.items.map((item) => ({ cost, ...item, 'units.x': 1 })),
    company: random.pick(condition.inside),
    buyer: buyer === undefined ? random.pick([undefined, null, secret, ['Ada/0']]) : `${buyer}/${random.below(2)}`,
    ...after,
  };
}

/**
 * Returns a value outside the view. A text stands for bytes that cannot be decoded. Hints and types that rest on such
 * rows would differ.
 */
export function foreignValue(random: Random, hiding: Hiding): object | string {
  const { outside } = hiding.condition;
  if (outside.length === 0 || random.below(6) === 0) return `${secret}, and no JSON`;
  const order = anyOrder(random, random.below(12));
  const unfit = {
    status: random.pick([5, secret, unavailable, { y: secret }]),
    total: secret,
    seen: 1,
    tags: manyLabels,
  };
  return {
    ...stored(random, { order, buyer: buyers[0] }, { ...hiding, isBulky: false }),
    ...(random.below(2) === 0 && Object.fromEntries(some(random, Object.entries(unfit)))),
    ...random.pick(outside),
  };
}
