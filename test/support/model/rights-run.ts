import { Random } from '../protocol/mutations.ts';
import { ignoreTimeout, until } from '../until.ts';
import type { Query, WatchEvent } from './doors.ts';
import { collected } from './readers.ts';
import { type KeySpace, keySpaces, type RightsCase } from './rights-cases.ts';
import { undoFieldsOfTwins } from './rights-field-undo.ts';
import { includes, refusedIncludes } from './rights-includes.ts';
import { TwinLiveResults } from './rights-live.ts';
import { pastReads, undos } from './rights-past.ts';
import {
  batchReads,
  conditionalWrites,
  groupings,
  groupsByTags,
  http,
  keyReads,
  listings,
  logQueries,
  type Probe,
  statusPages,
  writes,
  writesToTakenRow,
} from './rights-probes.ts';
import { prefixedRequests } from './rights-redis-prefixes.ts';
import { comparable, difference, pages } from './rights-responses.ts';
import { refusedStatements, statements, statementsOnLinks } from './rights-sql.ts';
import {
  cities,
  foreignItems,
  items,
  leftOutRecords,
  linksOfTwins,
  recordsOfTwins,
  storedCount,
  Twin,
  unkept,
  visitsOfTwins,
} from './rights-tables.ts';
import { shuffled } from './seeds.ts';
import type { Stage } from './stage.ts';
import { shownKey } from './world.ts';

/** One watch, at both tables. */
interface Watch {
  readonly name: string;
  readonly events: readonly WatchEvent[][];
}

const settleWithinMs = 5_000;

/** Runs one seed, and returns all faults that it shows. */
export async function runRightsCase(stage: Stage, rightsCase: RightsCase, seed: number): Promise<readonly string[]> {
  const random = new Random(seed);
  const keys: KeySpace = keySpaces[rightsCase.keys];
  const { shard, crowd, keep = false, maxAge, keepWhere } = rightsCase;
  const records = recordsOfTwins(random, keys, crowd);
  const links = linksOfTwins(keys, crowd);
  const visits = visitsOfTwins();
  const twins = await Promise.all(
    ['a', 'b'].map((name) => Twin.create(stage, `rights-${seed}-${name}`, keys, rightsCase)),
  );
  const run = new RightsRun(random, keys, twins, keep);
  try {
    await Promise.all(twins.map((twin, i) => twin.start(records[i]!, links[i]!, visits[i]!, shard)));
    const rows = storedCount(rightsCase);
    const reads = [
      ...keyReads(keys, keepWhere),
      ...batchReads(keys),
      ...listings(random, keys, rows, keep),
      ...groupings(random, items.stored.length - 1),
      ...includes(keys, rightsCase, true),
    ];
    const ofLog = [...logQueries(random, keep), ...pastReads(keys, rightsCase)];
    await run.groupForeignRows();
    if (keepWhere) await run.leaveOut(rightsCase);
    await run.send('part', ofLog);
    // The log still shows aged records, so these are written after the token has read it.
    if (maxAge) await run.leaveOut(rightsCase);
    // With SHARD, /tables counts what the node keeps.
    await run.send('part', [...reads, ...statusPages(shard ? undefined : rows)]);
    await run.send('links', [...refusedIncludes(), ...statementsOnLinks()]);
    const inSql = statements(keys, rightsCase, true);
    // The administrator asks first, so that the nodes might share its copies.
    if (keep) await run.readAsAdministrator([...reads, ...ofLog, ...inSql]);
    await run.send('part', inSql);
    await run.send('reader', refusedStatements);
    if (crowd === 0) {
      // A token without rights is for monitoring, so the status pages tell it of the whole table.
      await run.send('none', [...shuffled(random, reads).slice(0, 8), ...batchReads(keys)]);
      await run.startWatches();
      const live = new TwinLiveResults(twins, rightsCase);
      run.faults.push(...(await live.open()));
      const changes = [...writes(random, keys), ...conditionalWrites(keys)];
      // A read-only table refuses them, and must do that in the same way for all rows.
      await run.keepingForeignRows(keep ? changes.map(({ name, send }) => ({ name, send })) : changes);
      if (!keep) await run.writeTakenRows();
      await run.send('part', [
        ...batchReads(keys),
        ...shuffled(random, listings(random, keys)).slice(0, 8),
        ...groupings(random).slice(0, 4),
        ...statusPages(),
      ]);
      await run.flushScripts();
      await run.writeAsOthers();
      await run.compareWatches();
      await run.send('part', [...includes(keys, rightsCase, false), ...statements(keys, rightsCase, false)]);
      run.faults.push(...(await live.finish()));
      await run.keepingForeignRows(undos(rightsCase));
      run.faults.push(...(await undoFieldsOfTwins(twins, keys, rightsCase)));
    }
    for (const token of rightsCase.noPrefixes ? [] : (['part', 'links'] as const)) {
      await run.send(token, prefixedRequests());
    }
    if (keep) await run.searchSnapshots();
    if (maxAge || keepWhere) {
      await Promise.all(twins.map(({ cluster }) => cluster.stop().then(() => cluster.start(shard ? [0, 1] : [0]))));
      // A peer's look-up shows records by their bytes, and the twins now differ in a record within the token's prefix.
      await run.send(
        'part',
        batchReads(keys).filter(({ name }) => !name.includes('peer')),
      );
    }
  } catch (error) {
    run.faults.push(`FAULT the run has stopped: ${(error as Error).stack}`);
  } finally {
    await Promise.all(twins.map((twin) => twin.remove()));
  }
  if (run.faults.length === 0) return [];
  const listed = records.map((all) => all.slice(-40).map(({ key }) => `\n  ${shownKey(Buffer.from(key!))}`));
  return [...run.faults, ...listed.map((lines, i) => `The last keys of table ${i} at the start:${lines.join('')}`)];
}

class RightsRun {
  readonly faults: string[] = [];
  readonly #random: Random;
  readonly #keys: KeySpace;
  readonly #twins: readonly Twin[];
  readonly #watches: Watch[] = [];
  readonly #keep: boolean;

  constructor(random: Random, keys: KeySpace, twins: readonly Twin[], keep: boolean) {
    this.#keep = keep;
    this.#random = random;
    this.#keys = keys;
    this.#twins = twins;
  }

  /** Sends each request to both tables, and compares the responses. */
  async send(
    token: 'part' | 'links' | 'reader' | 'none',
    probes: readonly Probe[],
    { changes = false } = {},
  ): Promise<void> {
    for (const { name, send, expected, goesByOwnShard } of probes) {
      const number = this.#random.pick(this.#twins[0]!.cluster.numbers);
      const ask = ({ cluster }: Twin) => send(cluster.doors(number, token)).catch((error: unknown) => error);
      const responses = await Promise.all(this.#twins.map(ask));
      const texts = this.#compare(`token "${token}" at node ${number}: ${name}`, responses);
      const wrong = responses.findIndex((each) => each instanceof Error || !expected?.holds(each as never));
      if (token !== 'none' && expected !== undefined && wrong >= 0 && texts[0] === texts[1]) {
        const { cluster } = this.#twins[wrong]!;
        const others = goesByOwnShard ? cluster.numbers.filter((each) => each !== number) : [];
        const elsewhere = await Promise.all(others.map((each) => send(cluster.doors(each, token))));
        if (elsewhere.some((each) => expected.holds(each as never))) continue;
        this.faults.push(`FAULT neither table gives ${expected.what}: ${name}\n  ${texts[wrong]!.slice(0, 500)}`);
      }
      // A node reads its own writes, so one node needs no wait.
      if (changes && this.#twins[0]!.cluster.numbers.length > 1) await this.#catchUp();
    }
  }

  /** Writes records that `maxAge` or `keepWhere` leaves out to one table, so that any trace of them is a difference. */
  async leaveOut(rightsCase: RightsCase): Promise<void> {
    await this.#twins[1]!.produce(leftOutRecords(this.#keys, rightsCase));
    await this.#catchUp();
  }

  /**
   * An administrator gets the refusal that the token must not get. Only this table has columns of foreign fields
   * afterwards.
   */
  async groupForeignRows(): Promise<void> {
    const doors = this.#twins[1]!.cluster.doors(0);
    const { text } = await doors.http('GET', '/rpc/query', { query: groupsByTags });
    if (!text.includes('too_many_groups')) {
      this.faults.push(`FAULT the groups by tags are not too many: ${text.slice(0, 500)}`);
    }
    await doors.ok('GET', '/rpc/query', { query: { where: '{"bonus":{"$gt":0}}', count: true } });
  }

  /**
   * No right shows a field that is not kept. The history also has records that do not count, and some that are no JSON.
   */
  async readAsAdministrator(probes: readonly Probe[]): Promise<void> {
    const keys = this.#keys;
    const { cluster } = this.#twins[1]!;
    const all = [
      ...[...items.stored, ...items.taken].map(keys.own),
      ...foreignItems.map((item) => keys.foreign(item)[0]!),
    ];
    const histories = all.map(({ text }) => http('GET', '/rpc/history', { query: { key: text } }));
    for (const { name, send } of [...probes, ...histories, http('GET', '/queries/slow')]) {
      const response = await send(cluster.doors(this.#random.pick(cluster.numbers))).catch((error: unknown) => error);
      this.#search(`the administrator's ${name}`, comparable(response, this.#twins[1]!.topic.name));
    }
  }

  /** Stops the nodes, so that they write their snapshots. */
  async searchSnapshots(): Promise<void> {
    const { cluster, topic } = this.#twins[1]!;
    const { numbers } = cluster;
    await cluster.stop();
    const files = (await cluster.snapshotsOf(numbers, topic.name)).toString('latin1');
    if (!files.includes('north.org')) this.faults.push('FAULT the snapshots lack the fields that are kept');
    this.#search('a snapshot', files);
  }

  async startWatches(): Promise<void> {
    const keys = this.#keys;
    const texts = [3, 4, 11, 13].map((item) => keys.own(item).text);
    const queries: Query[] = [
      ...keys.prefixes.map((prefix) => ({ prefix })),
      { prefix: keys.prefixes[0], where: JSON.stringify({ city: this.#random.pick(cities) }) },
      ...[...texts, keys.foreign(1)[0]!.text, ...keys.collisions.map(({ short }) => short)].map((key) => ({ key })),
      {},
    ];
    const { numbers } = this.#twins[0]!.cluster;
    if (numbers.length > 1) queries.push(...queries.map((query) => ({ ...query, parts: 'all' })));
    for (const number of numbers) {
      for (const query of queries) {
        const name = Object.entries(query).map(([name, value]) => `${name}=${shownKey(Buffer.from(value as string))}`);
        const events = this.#twins.map(({ cluster }) => {
          const heard: WatchEvent[] = [];
          cluster.doors(number, 'part').watch({ ...query, initial: true }, (event) => heard.push(event));
          return heard;
        });
        this.#watches.push({ name: `watch at node ${number} ${name.join(' ')}`, events });
      }
    }
    const isOpen = (heard: readonly WatchEvent[]) => heard.some(({ event }) => event === 'synced' || event === 'error');
    await until(() => this.#watches.every(({ events }) => events.every(isOpen)), { what: 'the watches to begin' });
  }

  /** Checks that the token's writes change no row that it cannot spell with a prefix. */
  async keepingForeignRows(probes: readonly Probe[]): Promise<void> {
    const keys = this.#keys;
    const texts = [
      ...foreignItems.map((item) => keys.foreign(item)[0]!.text),
      ...keys.collisions.map(({ bytes }) => bytes.toString()),
    ];
    const doors = this.#twins[1]!.cluster.doors(0);
    const read = async (): Promise<(string | undefined)[]> => {
      type Values = { values: { value?: unknown }[] };
      const { values } = await doors.ok<Values>('POST', '/rpc/batch', { body: { keys: texts } });
      return values.map(({ value }) => JSON.stringify(value));
    };
    const before = await read();
    await this.send('part', probes, { changes: true });
    await this.#catchUp();
    const after = await read();
    const changed = texts.filter((_, i) => before[i] !== after[i]);
    if (changed.length > 0) this.faults.push(`FAULT the token has changed foreign rows: ${changed.join(' ')}`);
  }

  /** Checks that the token cannot write a row that it can spell, if that row is stored outside its prefixes. */
  async writeTakenRows(): Promise<void> {
    const keys = this.#keys;
    const { cluster, topic } = this.#twins[1]!;
    const taken = items.taken.filter((item) => keys.respelled(item).length > 0).map(keys.own);
    for (const { name, send } of taken.slice(0, 2).flatMap(writesToTakenRow)) {
      const doors = cluster.doors(this.#random.pick(cluster.numbers), 'part');
      const response = comparable(await send(doors).catch((error: unknown) => error), topic.name);
      if (!response.includes('access_denied')) {
        this.faults.push(`FAULT the token may write a row that it cannot see: ${name}\n  ${response.slice(0, 500)}`);
      }
    }
  }

  async flushScripts(): Promise<void> {
    const { cluster } = this.#twins[0]!;
    const { redis } = cluster.doors(0);
    const hash = (await redis.script('LOAD', 'return 1')) as string;
    await Promise.allSettled([cluster.doors(0, 'none').redis.script('FLUSH')]);
    const [isKept] = (await redis.script('EXISTS', hash)) as number[];
    if (isKept !== 1) {
      this.faults.push('FAULT SCRIPT FLUSH by a token without rights has dropped the scripts of others');
    }
  }

  /**
   * Writes foreign rows to one table. One of the token's rows goes: by a tombstone in one table, and by another
   * spelling in the other.
   */
  async writeAsOthers(): Promise<void> {
    const keys = this.#keys;
    const [few, many] = this.#twins as [Twin, Twin];
    const { text, bytes } = keys.own(4);
    const [respelled] = keys.respelled(4);
    const { partition } = await many.cluster
      .doors(0)
      .ok<{ partition: number }>('GET', '/rpc', { query: { key: text } });
    const tombstone = { key: bytes, value: null, partition };
    const secret = JSON.stringify({ email: 'late@secret.com', city: cities[0] });
    const foreign = [keys.foreign(1)[0]!, ...keys.collisions].map((key) => ({ key: key.bytes, value: secret }));
    await few.produce([tombstone]);
    await many.produce([...foreign, respelled ? { key: respelled, value: secret, partition } : tombstone]);
    await many.links.produce([
      { key: 'a/0', value: null },
      { key: 'a/late', value: secret },
    ]);
    await this.#catchUp();
    const prefix = keys.prefixes[0]!;
    await this.send('part', [
      {
        name: 'a row that has left',
        send: (doors) => doors.http('GET', '/rpc', { query: { key: text } }).then((a) => a.status),
      },
      {
        name: 'a scan after a row has left',
        // The old spelling is within the prefix, so it may move the ends of pages.
        send: async (doors) =>
          (await pages(doors, '/rpc/scan', { prefix, limit: 2 })).flatMap(({ body }) => body.entries),
      },
      { name: 'a query after a row has left', send: (doors) => pages(doors, '/rpc/query', { limit: 2 }) },
      ...groupings(this.#random).slice(0, 4),
    ]);
    const avroScan = async ({ cluster }: Twin) => collected((await cluster.doors(0, 'part').avro()).scan({ prefix }));
    if ((await avroScan(many)).some(({ value }) => value.includes('secret'))) {
      this.faults.push('FAULT Avro shows a secret');
    }
  }

  async compareWatches(): Promise<void> {
    const left = this.#keys.own(4).text;
    // Events of different keys have no order.
    const byKey = (heard: readonly WatchEvent[]): WatchEvent[] =>
      heard.filter(({ event }) => event !== 'bookmark').sort((a, b) => (a.key ?? '').localeCompare(b.key ?? ''));
    const areEqual = ({ events }: Watch): boolean => new Set(this.#comparable(events.map(byKey))).size === 1;
    const haveHeard = (): boolean =>
      this.#watches.some(({ events }) => events[0]!.some(({ event, key }) => event === 'delete' && key === left));
    const areSettled = (): boolean => haveHeard() && this.#watches.every(areEqual);
    await until(areSettled, { what: 'the watches', timeoutMs: settleWithinMs }).catch(ignoreTimeout);
    if (!haveHeard()) this.faults.push(`FAULT no watch has heard that ${left} was deleted`);
    for (const { name, events } of this.#watches) this.#compare(name, events.map(byKey));
  }

  #comparable(responses: readonly unknown[]): string[] {
    return responses.map((response, i) => comparable(response, this.#twins[i]!.topic.name));
  }

  #compare(request: string, responses: readonly unknown[]): string[] {
    const [one, other] = this.#comparable(responses) as [string, string];
    if (one !== other) this.faults.push(`FAULT the responses differ: ${request}\n${difference(one, other)}`);
    this.#search(request, other);
    return [one, other];
  }

  /** Searches for the text that `keepFields` drops, also in base64. */
  #search(place: string, text: string): void {
    if (!this.#keep) return;
    const decoded = (text.match(/[A-Za-z0-9+/]{8,}/g) ?? []).map((word) => Buffer.from(word, 'base64').toString());
    if ([text, ...decoded].some((each) => each.includes(unkept))) {
      this.faults.push(`FAULT ${place} has a field that is not in keepFields`);
    }
  }

  async #catchUp(): Promise<void> {
    await Promise.all(this.#twins.map(({ cluster }) => cluster.catchUp()));
  }
}
