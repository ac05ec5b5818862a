import { expect } from 'chai';
import { sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

describe('a node that cannot run SQL', function () {
  this.timeout(60_000);

  it('starts, and warns with the cure only if it has a SQL port', async function () {
    const { brokerList } = await sharedKafka(this);
    const logOf = async (environment: Record<string, string>): Promise<string> => {
      const own = { BROKER_LIST: brokerList, KAFKA_TOPIC: freshTopicName('no-sql') };
      const node = await InProcessNode.start({ ...own, ...environment });
      await node.ready().finally(() => node.stop());
      return node.output;
    };
    const off = { BITACORA_SQL_PROCESSES_MAX: '0' };
    const port = { BITACORA_SQL_PORT: String(await freePort()) };
    expect(await logOf({ ...off, ...port })).to.match(/sql_disabled.*Set BITACORA_SQL_PROCESSES_MAX/);
    for (const environment of [off, port]) expect(await logOf(environment)).not.to.include('sql_disabled');
  });
});
