/** A product of about 300 bytes as JSON. `sku` is also its key, and no two have the same `name`. */
export interface Product {
  readonly sku: string;
  readonly ean: number;
  readonly name: string;
  readonly category: string;
  readonly price: number;
  readonly tags: readonly string[];
  readonly brand: string;
  readonly stock: number;
  readonly size: { readonly width: number; readonly height: number };
  readonly description: string;
}

export const productIndexes = [['ean'], ['category', 'price'], ['tags']];
export const categories = 200;
export const brands = 1_000;

const description = 'Light and strong, for every day and all seasons, with two years of warranty and returns for free.';

/** A bijection of 32-bit numbers that looks random. */
export function scrambled(number: number): number {
  const half = Math.imul(number ^ (number >>> 16), 0x45d9f3b);
  const whole = Math.imul(half ^ (half >>> 16), 0x45d9f3b);
  return (whole ^ (whole >>> 16)) >>> 0;
}

/** Neither keys nor values follow the order of `number`. Each of 16 versions of a product draws all fields anew. */
export function productAt(number: number, version = 0): Product {
  const draw = (field: number): number => scrambled((number * 16 + version) * 16 + field);
  return {
    sku: `SKU-${scrambled(number).toString(16).padStart(8, '0')}`,
    ean: 4_000_000_000_000 + draw(0),
    name: `Product ${draw(1)}`,
    category: `category-${draw(2) % categories}`,
    price: (draw(3) % 1_000_000) / 100,
    tags: [`tag-${draw(4) % 500}`, `tag-${500 + (draw(5) % 500)}`],
    brand: `brand-${draw(6) % brands}`,
    stock: draw(7) % 100,
    size: { width: draw(8) % 200, height: draw(9) % 200 },
    description,
  };
}

export function* productBatches(count: number, size: number): Generator<Product[]> {
  for (let first = 0; first < count; first += size) {
    yield Array.from({ length: Math.min(size, count - first) }, (_, i) => productAt(first + i));
  }
}
