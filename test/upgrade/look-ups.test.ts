import { expect } from 'chai';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { current, released, releases } from '../support/nodes/release.ts';
import type { RunningNode } from '../support/nodes/running-node.ts';

for (const commit of releases) {
  describe(`a node beside one of release ${commit}`, () => {
    const nodes: RunningNode[] = [];
    after(() => Promise.all(nodes.map((node) => node.end())));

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
