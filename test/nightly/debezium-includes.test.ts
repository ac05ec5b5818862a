import { expect } from 'chai';
import { describeIncludes } from '../support/debezium/shop/includes-judge.ts';
import { RealShop } from '../support/debezium/shop/real-shop.ts';
import { saveRecording } from '../support/debezium/shop/recorded-shop.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';

describe(`includes beside PostgreSQL and Debezium, on ${kafkaName} with TEST_SEED=${seed}`, function () {
  this.timeout(1_200_000);
  let shop: RealShop;

  before(async function () {
    shop = await orSkip(this, RealShop.start(await sharedKafka(this), seed));
  });

  describeIncludes(() => shop);

  after(() => shop?.stop());

  it('has made changes of each kind to each table', async () => {
    expect(new Set(shop.changes.map(({ table, kind }) => `${kind} ${table}`)).size).to.equal(12);
    if (process.env.DEBEZIUM_RECORD === 'true') saveRecording(await shop.recording());
  });
});
