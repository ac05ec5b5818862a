// A price cache that all processes share. Prices expire after a minute.
import { setTimeout as sleep } from 'node:timers/promises';
import { json, openTable } from 'bitacora-db';

const { BROKER_LIST = 'localhost:9092' } = process.env;
const brokers = BROKER_LIST.split(',');
const prices = await openTable({ brokers, topic: 'prices', value: json(), createWithPartitions: 1 });

/** Stands for a service that takes its time. */
async function askSupplier(product) {
  console.log(`asking the supplier for the price of ${product}`);
  await sleep(500);
  return product.length * 100;
}

async function priceOf(product) {
  const known = prices.get(product);
  if (known !== undefined) return known.value;
  const price = await askSupplier(product);
  // Without Kafka, the price is still good.
  await prices.put(product, price, { ttlMs: 60_000 }).catch((error) => console.warn(error.message));
  return price;
}

for (const product of ['lamp', 'chair', 'lamp']) console.log(`${product}: ${await priceOf(product)}`);
await prices.close();
