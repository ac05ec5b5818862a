import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { setQuotas } from '../support/kafka/quotas.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

describe(`a node that exceeds a quota of ${kafkaName}`, () => {
  let node: NodeProcess | undefined;

  after(() => node?.kill());

  it('refuses writes with the name of the quota, and goes on reading', async function () {
    const kafka = await sharedKafka(this);
    this.timeout(120_000);
    // Its own client id, so that the quota concerns no later node on the same port.
    const topic = freshTopicName('quota');
    node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, KAFKA_CLIENT_ID: topic });
    await node.ready();
    await node.fetch('/rpc?key=k&value=v', { method: 'PUT' });
    await setQuotas(kafka, topic, { producer_byte_rate: 1_000 });

    // One such value uses up the quota of several minutes.
    const refusal = await until(async () => {
      const response = await node!.fetch('/rpc?key=k', { method: 'PUT', body: randomBytes(250_000) });
      const body = (await response.json()) as { code: string; detail: string };
      return response.ok ? undefined : { ...body, status: response.status };
    });
    expect(refusal).to.include({ status: 503, code: 'quota_exceeded' });
    expect(refusal.detail).to.include('producer_byte_rate');
    expect((await node.fetch('/rpc?key=k&consistency=linearizable')).status).to.equal(200);
    expect(await node.status()).to.include({ status: 'ready', heartbeatsThrottled: true });
    expect(await node.metric('bitacora_log_throttles_total', 'kind="writes"')).to.be.above(0);
  });
});
