import { expect } from 'chai';
import { connect } from '../../src/client/client.ts';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { Twins } from '../support/kafka/twins.ts';
import { createKey } from '../support/nodes/owners.ts';
import { type Build, current, released } from '../support/nodes/release.ts';
import type { RunningNode } from '../support/nodes/running-node.ts';
import { until } from '../support/until.ts';

describe('topic ids beside a node of release 0.5.0, which owns the partition', () => {
  const keys = ['a', 'a\0', 'a\0\0', 'b', 'c', 'd'];
  let release: Build;
  let twins: Twins;
  let older: RunningNode;
  let newer: RunningNode;
  let settings: Record<string, string>;

  before(async function () {
    const kafka = await sharedKafka(this);
    release = await released(this, 'f43fe1c7');
    twins = await Twins.create(kafka, keys);
    settings = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: twins.topic, VALUE_FORMAT: 'auto' };
    older = await (await release.start(settings)).ready();
    await createKey(older, 'z');
    newer = await (await current.start(settings)).ready();
    await until(async () => (await newer.metric('bitacora_cluster_members', 'state="reachable"')) === 1);
  });
  after(() => Promise.all([older?.end(), newer?.end()]));

  it('let each release continue the cursors of the other', async () => {
    for (const query of ['', '&sort=-n', `&group=${encodeURIComponent('{"by":["$record.key"]}')}`]) {
      const pages = async (nodes: readonly RunningNode[]) => {
        const all: unknown[] = [];
        for (let i = 0, after: string | undefined; i === 0 || after !== undefined; i += 1) {
          const path = `/rpc/query?where={"n":1}&limit=1${query}${after === undefined ? '' : `&after=${after}`}`;
          const page = JSON.parse(await (await nodes[i % nodes.length]!.fetch(path)).text());
          all.push(...(page.groups ?? page.entries));
          after = page.after;
        }
        return all;
      };
      const expected = await pages([older]);
      expect(expected).to.have.length(keys.length);
      expect(await pages([newer, older]), query).to.deep.equal(expected);
      expect(await pages([older, newer]), query).to.deep.equal(expected);
    }
  });

  it('make the old node refuse a cursor with which it could skip a key, if the new one does not know it', async () => {
    const alone = await (await current.start({ ...settings, CLUSTER_NAME: `${twins.topic}-alone` })).ready();
    try {
      const page = (node: RunningNode, after = '') => node.fetch(`/rpc/query?where={"n":1}&limit=1${after}`);
      const after = `&after=${JSON.parse(await (await page(alone)).text()).after}`;
      expect((await page(older, after)).status).to.equal(400);
      expect(JSON.parse(await (await page(alone, after)).text()).entries[0].key).to.equal('a\0');
    } finally {
      await alone.end();
    }
  });

  it('let the old node continue the cursor of a divided table, without skipping a key', async () => {
    const divided = { ...settings, REPLICAS: '1', CLUSTER_NAME: `${twins.topic}-divided` };
    const nodes = [
      await release.start({ ...divided, SHARD: '0/2' }),
      await current.start({ ...divided, SHARD: '1/2' }),
    ];
    try {
      for (const node of nodes) await node.ready();
      await until(async () => (await nodes[1]!.metric('bitacora_cluster_members', 'state="reachable"')) === 1);
      const path = '/rpc/query?where={"n":1}&limit=1';
      const { after } = JSON.parse(await (await nodes[1]!.fetch(path)).text());
      const { entries } = JSON.parse(await (await nodes[0]!.fetch(`${path}&after=${after}`)).text());
      expect(entries[0].key).to.equal('a\0');
    } finally {
      await Promise.all(nodes.map((node) => node.end()));
    }
  });

  it('make the new node compare the timestamp, which the owner ignores', async () => {
    const patch = (timestampMs: number): RequestInit => ({
      headers: { 'if-match': `"0-3-${timestampMs}-json"`, 'content-type': 'application/merge-patch+json' },
      body: '{"m":1}',
    });
    for (const method of ['PUT', 'PATCH']) {
      expect((await newer.fetch('/rpc?key=b', { method, ...patch(twins.timestampMs + 1) })).status).to.equal(412);
    }
    expect((await newer.fetch('/rpc?key=b', { method: 'PATCH', ...patch(twins.timestampMs) })).status).to.equal(200);
  });

  it('leave the client of each release working with the node of the other', async () => {
    const pairs = [
      [connect, older, 'c'],
      [(await release.client()).connect, newer, 'd'],
    ] as const;
    for (const [open, node, key] of pairs) {
      const client = await open({ nodes: [`127.0.0.1:${node.avroPort}`] });
      try {
        const onlyIf = (await client.get(key))!;
        await client.put(key, '{"n":1}', { onlyIf });
        const refusal = await client.put(key, '{}', { onlyIf }).catch((error: unknown) => error);
        expect(refusal).to.include({ code: 'condition_failed' });
      } finally {
        await client.close();
      }
    }
  });
});
