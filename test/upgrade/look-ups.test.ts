import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import { heldBytes, holdConsumer } from '../support/kafka/hold-consumer.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { kafkaTools } from '../support/kafka/tools.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { current, released, releases } from '../support/nodes/release.ts';
import type { RunningNode } from '../support/nodes/running-node.ts';

for (const commit of releases) {
  describe(`a node beside one of release ${commit}`, () => {
    const nodes: RunningNode[] = [];
    afterEach(() => Promise.all(nodes.splice(0).map((node) => node.end())));

    it('takes a batch from it while catching up, as far as the client may read the keys', async function () {
      const [kafka, tools, older] = [await sharedKafka(this), await kafkaTools(this), await released(this, commit)];
      this.timeout(120_000);
      const ports = [await freePort(), await freePort()];
      const topic = freshTopicName('upgrade');
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      const records = ['own:a', 'own:b', 'other'].map((key) => ({ key, value: key }));
      await produceRaw(kafka, topic, [{ key: 'filler', value: randomBytes(heldBytes) }, ...records]);
      const file = new AccessFile({ app: ['read:*/own:'] });
      const shared = {
        BROKER_LIST: kafka.brokerList,
        KAFKA_TOPIC: topic,
        PEERS: ports.map((port) => `127.0.0.1:${port}`).join(),
        PEER_TIMEOUT_MS: '60000',
        ACCESS_FILE: file.path,
        CLUSTER_SECRET: 'the secret of the upgrade tests',
      };
      const release = await holdConsumer(kafka, tools, `bitacora-127.0.0.1:${ports[1]}`);
      try {
        nodes.push(await older.start({ ...shared, API_PORT: String(ports[0]) }));
        await nodes[0]!.ready();
        nodes.push(await current.start({ ...shared, API_PORT: String(ports[1]) }));
        const node = await nodes[1]!.live();
        node.token = tokenOf('app');
        await node.until(async () => (await node.fetch('/rpc?key=own:a')).ok);
        const headers = { 'Content-Type': 'application/json' };
        const body = '{"keys":["own:a","other","own:b","own:none"]}';
        const response = await node.fetch('/rpc/batch', { method: 'POST', headers, body });
        const { values } = (await response.json()) as { values: Record<string, string>[] };
        const shown = values.map(({ value, source, code }) => code ?? `${value} from ${source}`);
        expect(shown).to.deep.equal(['own:a from peer', 'access_denied', 'own:b from peer', 'key_not_found']);
      } finally {
        await release();
        file.remove();
      }
    });

    it('asks it for each missing key, and answers its questions', async function () {
      const { brokerList } = await sharedKafka(this);
      const builds = [current, await released(this, commit)];
      this.timeout(120_000);
      const ports = [await freePort(), await freePort()];
      const PEERS = ports.map((port) => `127.0.0.1:${port}`).join();
      const shared = {
        BROKER_LIST: brokerList,
        KAFKA_TOPIC: freshTopicName('upgrade'),
        PEERS,
        PEER_TIMEOUT_MS: '60000',
      };
      for (const [i, build] of builds.entries()) {
        nodes.push(await build.start({ ...shared, API_PORT: String(ports[i]) }));
        await nodes[i]!.ready();
      }
      for (const node of nodes) {
        await node.until(async () => (await node.metric('bitacora_cluster_members', 'state="reachable"')) === 1);
        const response = await node.fetch('/rpc/batch', {
          method: 'POST',
          headers: { 'Content-Type': 'application/json' },
          body: '{"keys":["a","b","c"]}',
        });
        expect(response.status).to.equal(200);
        expect(await node.metric('bitacora_peer_requests_total', 'outcome="answered"')).to.equal(3);
        expect(await node.metric('bitacora_peer_requests_total', 'outcome="unavailable"')).to.equal(0);
        expect(await node.metric('bitacora_lookups_total', 'outcome="not_found"')).to.equal(3);
      }
    });
  });
}
