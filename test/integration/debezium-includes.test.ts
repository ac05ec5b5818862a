import { describeIncludes } from '../support/debezium/shop/includes-judge.ts';
import { recordedShop } from '../support/debezium/shop/recorded-shop.ts';
import type { Shop } from '../support/debezium/shop/shop.ts';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';

describe(`includes on recorded records of Debezium, beside PostgreSQL's recorded answers, on ${kafkaName}`, function () {
  this.timeout(600_000);
  let shop: Shop;

  before(async function () {
    shop = await recordedShop(await sharedKafka(this));
  });

  describeIncludes(() => shop);
});
