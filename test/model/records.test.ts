import { isDeepStrictEqual } from 'node:util';
import type { Message } from 'kafkajs';
import { EventStream } from '../support/clients/event-stream.ts';
import { LiveStream } from '../support/clients/live-stream.ts';
import { allOfLog, logAnswerOf } from '../support/clients/log-lines.ts';
import { isShortForm } from '../support/generators/counts.ts';
import { allRows, ask, entryOf, keyAndValue, type RecordEntry } from '../support/judges/records.ts';
import {
  abortedTransaction,
  addPartitions,
  createTopic,
  openTransaction,
  produceRaw,
  rawRecords,
  withAdmin,
} from '../support/kafka/topics.ts';
import { Cluster } from '../support/model/cluster.ts';
import { forEachSeed } from '../support/model/seeds.ts';
import type { Stage } from '../support/model/stage.ts';
import { tokenOf } from '../support/nodes/access-file.ts';
import { Random } from '../support/protocol/mutations.ts';
import { until } from '../support/until.ts';

// The model of a table of records is what kafkajs reads from the topic. Each token must get from every way of reading
// what it would get from a topic with only its records. The prefix `0` and the byte 0 begin the keys of rows, and must
// give no right to them.

const rights = {
  app: ['read', 'write', 'history', 'sql'],
  part: [...['read', 'history'].flatMap((right) => ['eu:', '0', '%00'].map((prefix) => `${right}:*/${prefix}`)), 'sql'],
};
const scenarios = [
  { indexes: false, threads: 0 },
  { indexes: true, threads: 1 },
];
const colors = ['red', 'green', 'blue'];

async function run(
  { broker }: Stage,
  { indexes, threads }: (typeof scenarios)[number],
  seed: number,
): Promise<string[]> {
  const random = new Random(seed);
  const topic = `records-${seed}`;
  const faults: string[] = [];
  const same = (what: string, found: unknown, expected: unknown): void => {
    if (!isDeepStrictEqual(found, expected)) {
      faults.push(`${what}: ${JSON.stringify(found)?.slice(0, 400)}, not ${JSON.stringify(expected)?.slice(0, 400)}`);
    }
  };
  let partitions = 2;
  let n = 0;
  const someRecords = (count: number): Message[] =>
    Array.from({ length: count }, () => {
      const key = random.pick([null, 'eu:1', 'eu:2', 'eu', 'us:1', '0:1']);
      n += 1;
      const row = { n, color: random.pick(colors), ...(key === 'us:1' && { secret: 1 }) };
      const value = random.below(10) === 0 ? random.pick([null, 'text']) : JSON.stringify(row);
      return { partition: random.below(partitions), key, value, timestamp: String(Date.now() - random.below(1_000)) };
    });
  await createTopic(broker as never, topic, { partitions });
  await produceRaw(broker, topic, someRecords(1_500));
  // These records are more than the memory of `small` holds, so its SQL needs the log.
  const large = { partition: 1, value: JSON.stringify({ pad: 'x'.repeat(100_000) }) };
  for (let i = 0; i < 12; i += 1) await produceRaw(broker, topic, [large]);
  const environment = {
    BROKER_LIST: broker.brokerList,
    KAFKA_TOPIC: topic,
    ROWS: 'records',
    READ_THREADS: String(threads),
  };
  const cluster = new Cluster({
    size: 2,
    shard: false,
    rights,
    environment: { ...environment, ...(indexes && { INDEXES: 'color,$record.time' }) },
  });
  const small = new Cluster({
    size: 1,
    shard: false,
    rights,
    environment: { BROKER_LIST: broker.brokerList },
  });
  small.set(small.configFile({ tables: { small: { topic, rows: 'records', memoryMax: '1MiB' } } }));
  const loginOf = (name: string) => ({ authorization: `Bearer ${tokenOf(name)}` });
  const portOf = (number: number): number => cluster.httpPort(number);
  const doorOf = (number: number, name: string) => ({
    fetch: (path: string, init?: RequestInit) =>
      fetch(`http://127.0.0.1:${portOf(number)}${path}`, { ...init, headers: loginOf(name) }),
  });
  const ownOf = (name: string, all: RecordEntry[]) =>
    all.filter(({ value }) => name === 'app' || /^(eu:|0)/.test(value.$record.key ?? ''));
  const byKey = { group: { by: ['$record.key'], values: { count: { $count: {} } } } };
  const groupsOf = (rows: RecordEntry[]) =>
    [null, '0:1', 'eu', 'eu:1', 'eu:2', 'us:1']
      .map((key) => ({ '$record.key': key, count: rows.filter(({ value }) => value.$record.key === key).length }))
      .filter(({ count }) => count > 0);

  async function compare(moment: string): Promise<RecordEntry[]> {
    const all = (await rawRecords(broker, topic)).map(entryOf);
    for (const number of cluster.numbers) {
      await until(
        async () => (await ask(doorOf(number, 'app'), { count: true }).catch(() => ({}))).count === all.length,
        { what: `the records ${moment}` },
      );
      for (const name of Object.keys(rights)) {
        const door = doorOf(number, name);
        const own = ownOf(name, all);
        const at = `${moment}, ${name} at node ${number}`;
        same(`${at}, all`, await allRows(door, { limit: 700 }), own);
        const red = own.filter(({ value }) => value.color === 'red');
        const newest = red.toSorted((a, b) => b.value.$record.time.localeCompare(a.value.$record.time));
        same(
          `${at}, newest`,
          await allRows(door, { where: { color: 'red' }, sort: ['-$record.time'], limit: 200 }),
          newest,
        );
        same(`${at}, groups`, (await ask(door, byKey)).groups, groupsOf(own));
        const askLog = async (body: object) => {
          const response = await door.fetch('/rpc/log', { method: 'POST', body: JSON.stringify(body) });
          return logAnswerOf(response.status, await response.text());
        };
        const { entries } = await allOfLog(askLog, { limit: 700 });
        entries.sort((a, b) => a.partition - b.partition || a.offset - b.offset);
        same(
          `${at}, the log`,
          entries.map(({ key, value }) => ({ key, value })),
          own,
        );
        same(`${at}, groups of the log`, (await askLog(byKey)).groups, groupsOf(own));
        const seconds = own.map(({ value }) => `${value.$record.time.slice(0, 19)}.000Z`).sort();
        const bySecond = { by: [{ field: '$record.time', every: '1s' }], values: byKey.group.values };
        same(
          `${at}, groups by time`,
          (await ask(door, { where: { '$record.time': { $gt: { $now: '-1d' } } }, group: bySecond })).groups,
          [...new Set(seconds)].map((time) => ({
            '$record.time': time,
            count: seconds.filter((each) => each === time).length,
          })),
        );
        const { count, examined, hints } = await ask(door, { where: { secret: 1 }, count: true });
        same(`${at}, count`, [count, examined], [own.filter(({ value }) => value.secret).length, own.length]);
        same(`${at}, hints`, hints !== undefined, name === 'part');
        const picked = Array.from({ length: 12 }, () => random.pick(all));
        const expected = picked.map((row) => (own.includes(row) ? row.value : 404));
        const shown = ({ value, status }: { value?: unknown; status?: number }) => value ?? status;
        const read = picked.map(async ({ key }) =>
          shown((await (await door.fetch(`/rpc?key=${key}`)).json()) as object),
        );
        same(`${at}, reads`, await Promise.all(read), expected);
        const batch = await door.fetch('/rpc/batch', {
          method: 'POST',
          body: new Blob([JSON.stringify({ keys: picked.map(({ key }) => key) })], { type: 'application/json' }),
        });
        same(`${at}, batch`, ((await batch.json()) as { values: object[] }).values?.map(shown), expected);
        const scan = await door.fetch('/rpc/scan?limit=9');
        const scanned = ((await scan.json()) as { entries?: RecordEntry[] }).entries?.map(keyAndValue) ?? scan.status;
        same(`${at}, scan`, scanned, name === 'app' ? all.slice(0, 9) : 403);
        same(`${at}, scan by bytes`, (await door.fetch('/rpc/scan?prefix=%00')).status, name === 'app' ? 400 : 403);
        const { tables } = (await (await door.fetch('/tables')).json()) as { tables: { keys?: number }[] };
        same(`${at}, size`, tables[0]!.keys, name === 'app' ? all.length : undefined);
        // Each node and token takes a process of its own.
        if (number > 0 || (isShortForm && (name === 'app' || indexes))) continue;
        const sql = (text: string) => door.fetch('/rpc/sql?consistency=linearizable', { method: 'POST', body: text });
        const result = await sql(`SELECT _key, _record_key, n FROM "${topic}" ORDER BY _partition, _offset`);
        const rows = own.map(({ key, value }) => [key, value.$record.key ?? null, value.n ?? null]);
        same(`${at}, SQL`, ((await result.json()) as { rows: unknown }).rows, rows);
        same(
          `${at}, a column in SQL`,
          (await sql(`SELECT max(secret) FROM "${topic}"`)).status,
          name === 'app' ? 200 : 400,
        );
        const fresh = `SET bitacora.consistency = 'linearizable';`;
        const keys = `SELECT string_agg(_key || '=' || coalesce(n, 0), ',' ORDER BY _partition, _offset) FROM small`;
        const lines = await small.doors(0, name).sql(`${fresh} ${keys}; SELECT max(secret) FROM small`);
        same(
          `${at}, SQL over the log`,
          lines.filter((line) => /^[DE] /.test(line)).map((line) => line.replace(/^(E ERROR \w+).*/s, '$1')),
          [`D ${rows.map(([key, , n]) => `${key}=${n ?? 0}`)}`, name === 'app' ? 'D 1' : 'E ERROR 42703'],
        );
        // This statement narrows the one above, and so takes its rows from a kept read.
        const least = random.below(1_000);
        const narrower = await small.doors(0, name).sql(`${fresh} ${keys} WHERE n > ${least}`);
        same(
          `${at}, SQL from a kept read`,
          narrower.filter((line) => /^[DE] /.test(line)),
          [`D ${rows.flatMap(([key, , n]) => (n > least ? `${key}=${n}` : []))}`],
        );
        const foreign = all.find(({ value }) => value.secret)!;
        const found = await (await sql(`SELECT n FROM "${topic}" WHERE _key = '${foreign.key}'`)).json();
        same(`${at}, a look-up in SQL`, (found as { rows: unknown }).rows, name === 'app' ? [[foreign.value.n]] : []);
        for (const row of [foreign, ...picked]) {
          const text = `SELECT count(*) FROM "${topic}" WHERE _key = '${row.key}' AND NOT n < ${least} AND 1=1`;
          const answer = await cluster.doors(0, name).sql(`${text}; EXPLAIN ${text}`);
          const [counted, way] = answer.filter((line) => /^[DE] /.test(line));
          same(`${at}, a count by key`, counted, `D ${Number(own.includes(row) && row.value.n >= least)}`);
          if (moment === 'after the start') same(`${at}, the way of that count`, way, 'D Way: the node, by _key');
        }
      }
    }
    return all;
  }

  const streams: { close(): unknown }[] = [];
  try {
    await Promise.all([cluster.start([0, 1]), small.start([0])]);
    await compare('after the start');
    partitions += 1;
    await addPartitions(broker as never, topic, partitions);
    await produceRaw(broker, topic, someRecords(100));
    await compare('with a new partition');
    const followers = [];
    for (const name of Object.keys(rights)) {
      const watch = await EventStream.open({ port: portOf(0) }, 'initial=true', loginOf(name));
      const live = await LiveStream.open(portOf(0), { byKey }, { headers: loginOf(name) });
      streams.push(watch, live);
      followers.push({ name, watch, live });
    }
    await abortedTransaction(broker, topic, someRecords(20));
    await (await openTransaction(broker, topic, someRecords(20))).commit();
    await produceRaw(broker, topic, someRecords(200));
    const all = await compare('after transactions');
    for (const { name, watch } of followers) {
      const own = ownOf(name, all);
      const seen: RecordEntry[] = [];
      while (seen.length < own.length) {
        const event = await watch.next();
        if (event.key !== undefined) seen.push(keyAndValue(event as RecordEntry));
      }
      same(
        `the watch of ${name}`,
        seen.toSorted((a, b) => a.value.$record.partition - b.value.$record.partition),
        own,
      );
    }
    await withAdmin(broker, async (admin) => {
      await admin.fetchTopicOffsets(topic);
      await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: String(1 + random.below(500)) }] });
    });
    await cluster.stop([1]);
    await cluster.start([1]);
    const left = await compare('after retention and a restart');
    await produceRaw(broker, topic, [{ partition: 0, key: 'eu:1', value: 'last' }]);
    left.push({ key: '', value: { $record: { key: 'eu:1' } } });
    for (const { name, watch, live } of followers) {
      let event = await watch.next();
      while (['bookmark', 'synced'].includes(event.event)) event = await watch.next();
      same(`the event of ${name} after retention`, (event as RecordEntry).value?.$record.value, 'last');
      await live.until('byKey', ({ groups }) => isDeepStrictEqual(groups, groupsOf(ownOf(name, left))));
    }
  } finally {
    await Promise.all(streams.map((stream) => stream.close()));
    await Promise.all([cluster.remove(), small.remove()]);
  }
  return [...faults, ...cluster.failures, ...small.failures];
}

describe('a table of records agrees with a consumer, for each token', () => {
  forEachSeed({ scenarios, run });
});
