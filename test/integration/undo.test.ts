import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { startBrowser } from '../support/clients/browser.ts';
import { expectAccessible } from '../support/judges/accessible.ts';
import { type Kafka, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { Cluster, type Environment } from '../support/model/cluster.ts';
import { pastScenarios, runPast } from '../support/model/past-run.ts';
import { pastAt } from '../support/model/pasts.ts';
import { Topic } from '../support/model/topic.ts';
import { tokenOf } from '../support/nodes/access-file.ts';
import { CliProcess, runCli } from '../support/nodes/cli-process.ts';
import { until } from '../support/until.ts';

describe('diff and undo', function () {
  this.timeout(120_000);
  let broker: Kafka;

  before(async function () {
    broker = await sharedKafka(this);
  });

  // On the embedded broker, test/model/past.test.ts runs the last three scenarios on every change.
  for (const seed of [2, 4, 5, 6]) {
    it(`${seed === 2 ? '' : '[release] '}agree with the model for ${JSON.stringify(pastScenarios[seed])}`, async () => {
      expect(await runPast({ broker }, pastScenarios[seed]!, seed + pastScenarios.length)).to.deep.equal([]);
    });
  }

  describe('on a table', () => {
    const rights = {
      app: ['admin'],
      deploy: ['write'],
      audit: ['history'],
      ana: ['read', 'write'],
      eu: ['history', 'write:*/eu'],
    };
    const weekMs = 7 * 86_400_000;
    let topic: Topic;
    let cluster: Cluster;

    async function start(partitions: number, more: Environment = {}, hasTokens = true): Promise<void> {
      topic = await Topic.create({ broker }, freshTopicName('undo'), partitions);
      const environment = {
        BROKER_LIST: broker.brokerList,
        KAFKA_TOPIC: topic.name,
        RECORD_AUTHOR: String(hasTokens),
        ...more,
      };
      cluster = new Cluster({ size: 2, shard: false, environment, rights: hasTokens ? rights : undefined });
      await cluster.start([0, 1]);
    }
    afterEach(async () => {
      await cluster.remove();
      await topic.remove();
    });

    const login = (name = 'app') => ({
      BITACORA_URL: `http://127.0.0.1:${cluster.httpPort(0)}`,
      BITACORA_TOKEN: tokenOf(name),
    });
    const cli = async (...words: string[]) => {
      const { code, stdout, stderr } = await runCli(broker, words, '', login());
      return { code, stdout: String(stdout), stderr };
    };
    const position = async () => (await topic.read()).map((end, partition) => `${partition}:${end}`).join();
    const put = (key: string, body: object, name = 'app', number = 0) =>
      cluster.doors(number, name).ok('PUT', '/rpc', { query: { key }, body });
    const remove = (key: string, name = 'app', number = 0) =>
      cluster.doors(number, name).ok('DELETE', '/rpc', { query: { key } });
    const dump = async () => (await cluster.catchUp().then(() => cli('scan', '--values'))).stdout;
    const undo = async (body: object, name = 'app') =>
      pastAt(cluster.doors(0, name), 'undo', { until: await position(), write: true, ...body });
    const actionsOf = ({ rows }: Awaited<ReturnType<typeof undo>>) =>
      Object.fromEntries(rows.map(({ key, action }) => [key, action]));

    it('show a bad deploy, put its rows back, keep later edits, and can be undone', async () => {
      await start(2);
      for (const key of ['a', 'b', 'c', 'd', 'e']) await put(key, { price: 1, size: { cm: 2 } });
      const since = await position();
      await put('e', { price: 5 }, 'ana');
      for (const key of ['a', 'b', 'e', 'new']) await put(key, { price: 100, size: { cm: 3 } }, 'deploy');
      await remove('c', 'deploy');
      await put('d', { price: 7 }, 'ana');
      const end = await position();
      await put('b', { price: 8 }, 'ana', 1);
      const bad = await dump();
      const range = ['--since', since, '--until', end, '--author', 'deploy'];
      const diff = await cli('diff', ...range);
      for (const text of [
        '3 changed, 1 added, 1 deleted',
        'price 3, size.cm 3',
        'deploy 5',
        'a  price: 1 -> 100, size.cm: 2 -> 3',
      ]) {
        expect(diff.stdout).to.include(text);
      }
      for (const where of ['price=1', 'price=100']) {
        expect((await cli('diff', ...range, '--where', where, '--prefix', 'a')).stdout).to.include('1 changed');
      }
      expect((await cli('get', 'c', '--as-of', since)).stdout).to.equal('{"price":1,"size":{"cm":2}}');
      expect((await cli('get', 'c', '--as-of', end)).code).to.equal(1);

      const unconfirmed = await cli('undo', ...range);
      expect(unconfirmed).to.include({ code: 1 });
      expect(unconfirmed.stderr)
        .to.include('nothing was written')
        .and.include('the table gets owners')
        .and.include('--delete-added');
      for (const text of ['a  price: 100 -> 1', 'b  is now {"price":8}  by ana', 'c  none -> {"price":1']) {
        expect(unconfirmed.stdout).to.include(text);
      }
      expect(await dump()).to.equal(bad);
      const done = await cli('undo', ...range, '--yes');
      expect(done.code, done.stderr).to.equal(0);
      const prices = async () =>
        (await dump())
          .trim()
          .split('\n')
          .map((line) => line.replace(/\t.*"price":(\d+).*/, '=$1'));
      expect(await prices()).to.deep.equal(['a=1', 'b=8', 'c=1', 'd=7', 'e=100', 'new=100']);
      const [, again] = /undo of this undo, run: bitacora (.*)/.exec(done.stderr)!;
      expect((await cli(...again!.split(' '), '--yes')).code).to.equal(0);
      expect(await dump()).to.equal(bad);
    });

    it('write the old bytes, content type, schema id, headers and expiry, and only list an expired value', async () => {
      await start(1);
      const lasting = String(Date.now() + weekMs);
      const kept = {
        'content-type': 'text/x-old',
        __value_schema_id: Buffer.from([0, 0, 0, 0, 7]),
        trace: 't1',
        'bitacora-expires-at': lasting,
      };
      const old = {
        value: Buffer.from([0xff, 0x20, 0]),
        headers: { ...kept, 'message-id': 'm1', 'bitacora-author': 'ana' },
      };
      const briefMs = Date.now() + 500;
      await topic.produce([
        { key: 'changed', ...old },
        { key: 'deleted', ...old },
        { key: 'brief', value: 'v', headers: { 'bitacora-expires-at': `${briefMs}` } },
      ]);
      const since = await position();
      const headers = { 'content-type': 'text/x-bad', release: '42' };
      await topic.produce([
        { key: 'changed', value: 'bad', headers },
        { key: 'deleted', value: null, headers },
        { key: 'brief', value: 'bad', headers },
        { key: 'other', value: 'v' },
      ]);
      await sleep(briefMs - Date.now());
      const answer = await undo({ since, headers: [{ name: 'release', value: '42' }] });
      expect(actionsOf(answer)).to.deep.equal({ changed: 'restore', deleted: 'restore', brief: 'expired' });
      await topic.read();
      const expected = Object.entries({ ...kept, 'bitacora-author': 'app' }).map(([name, value]) => [
        name,
        String(value),
      ]);
      for (const { value, headers: own } of topic.records.slice(-2)) {
        expect(value).to.deep.equal(old.value);
        expect(Object.entries(own)).to.have.deep.members(expected);
      }
    });

    it('say that a backfill or a record from the future contradicts a time, and undo only by a position', async () => {
      await start(1);
      await put('a', { price: 1 });
      const right = await position();
      await sleep(5);
      const time = new Date().toISOString();
      await topic.produce([{ key: 'a', value: '{"price":100}', timestamp: `${Date.now() - weekMs}` }]);
      await put('b', { price: 2 });
      expect((await cli('diff', '--since', time)).stderr).to.include(`lies between ${right} and 0:2`);
      const refused = await cli('undo', '--since', time, '--yes');
      expect(refused.stderr).to.include('give the undo a position');
      expect((await undo({ since: '1h' })).detail).to.include('only between two positions');
      expect(actionsOf(await undo({ since: right }))).to.deep.equal({ a: 'restore', b: 'added' });
      await topic.produce([{ key: 'c', value: '1', timestamp: `${Date.now() + 1_800_000}` }]);
      await sleep(5);
      expect((await cli('get', 'c', '--as-of', '0s')).stderr).to.include('contradict the time');
      for (const since of ['12:00', '0:99', '0:1@other']) {
        expect((await undo({ since })).code).to.equal('parameter_invalid');
      }
    });

    it('never take a stale copy for the old value, and delete only with a consent that the log has not outlived', async () => {
      await start(2);
      const at = (partition: number, key: string, value: string | null) => topic.produce([{ partition, key, value }]);
      await at(0, 'split', 'stale');
      await sleep(5);
      for (const key of ['split', 'lost', 'gone']) await at(1, key, 'true');
      const since = await position();
      for (const key of ['split', 'lost', 'new']) await at(1, key, 'bad');
      await at(1, 'gone', null);
      const { result: plan } = await undo({ since, write: false });
      expect([plan.actions.restore, plan.hasLostRecords]).to.deep.equal([3, false]);
      await topic.compactValues(1);
      const bad = await dump();
      expect((await undo({ since, deleteAdded: true, ifRecords: plan.earlierRecords })).code).to.equal('position_gone');
      expect(actionsOf(await undo({ since }))).to.deep.equal({
        split: 'unknown',
        gone: 'unknown',
        lost: 'added',
        new: 'added',
      });
      const { code, stderr } = await cli('undo', '--since', since, '--yes');
      expect([code, await dump()]).to.deep.equal([1, bad]);
      expect(stderr).to.include('This log has lost records').and.include('could not put back 2 rows');
      expect((await cli('undo', '--since', since, '--yes', '--json')).stdout).to.include('{"key":"split"');
      expect((await cli('get', 'split', '--as-of', since)).stderr).to.include('Kafka has removed records');
      await cli('undo', '--since', since, '--prefix', 'new', '--yes', '--delete-added');
      expect(await dump()).to.equal('lost\tbad\nsplit\tbad\n');
    });

    it('warn of a range that cuts through a burst or begins in the future, and refuse a wrong time of day', async () => {
      await start(1);
      const cutMs = Date.now() - 60_000;
      await topic.produce(
        Array.from({ length: 100 }, (_, i) => ({ key: `k${i}`, value: 'v', timestamp: `${cutMs - 70 + i}` })),
      );
      const [cut, before, future] = [cutMs, cutMs - 1_000, cutMs + weekMs].map((ms) => new Date(ms).toISOString());
      expect((await cli('diff', '--since', cut!)).stderr).to.include('The second before the range has 70 writes');
      expect((await cli('diff', '--since', before!, '--until', cut!)).stderr)
        .to.include('The second after the range has 30 writes')
        .and.not.include('second before');
      expect((await cli('diff', '--since', future!)).stderr).to.include('begins in the future');
      expect((await cli('diff', '--since', 'noon')).stderr).to.include('--since must be');
      const { code, stderr } = await cli('diff', '--since', '0:05');
      expect([code, stderr.includes('from 00:00 to 23:59')]).to.deep.equal([2, true]);
    });

    it('take no patch for a write of the deploy whose header it has kept', async () => {
      await start(1);
      for (const key of ['a', 'b']) await put(key, { price: 1 });
      const since = await position();
      await topic.produce(['a', 'b'].map((key) => ({ key, value: '{"price":100}', headers: { release: '42' } })));
      const headers = { 'Content-Type': 'application/merge-patch+json' };
      await cluster.doors(0, 'ana').ok('PATCH', '/rpc', { query: { key: 'a' }, headers, body: { name: 'tea' } });
      expect(actionsOf(await undo({ since, headers: [{ name: 'release' }] }))).to.deep.equal({
        a: 'touched',
        b: 'restore',
      });
    });

    it('say that the changes since a time are gone, although Kafka then finds a later position for it', async () => {
      await start(1);
      await put('a', { price: 1 });
      await sleep(5);
      const since = new Date().toISOString();
      await remove('a');
      await topic.read();
      await topic.compact();
      expect((await cli('diff', '--since', since)).stderr)
        .to.include('changes may be missing')
        .and.include('delete.retention.ms');
      expect((await cli('get', 'a', '--as-of', since)).stderr).to.include('Kafka has removed records');
    });

    it('report a value that expires during the undo, and an old record that nodes do not write', async () => {
      await start(1);
      await topic.produce([
        { key: 'a', value: 'old' },
        { key: 'b', value: 'old', headers: { long: 'x'.repeat(3_000) } },
      ]);
      const since = await position();
      // The first undo waits for two seconds after it has given the table owners.
      const headers = { 'bitacora-expires-at': `${Date.now() + 1_900}` };
      await topic.produce(['a', 'b'].map((key) => ({ key, value: 'bad', headers })));
      expect(actionsOf(await undo({ since, write: false }))).to.deep.equal({ a: 'restore', b: 'failed' });
      const { a } = actionsOf(await undo({ since }));
      expect(a).to.be.oneOf(['failed', 'restore']);
      await until(async () => (await topic.read()) && topic.records.length > 5 - Number(a === 'restore'));
      await undo({ since });
      expect(await dump()).to.equal('a\told\n');
    });

    it('restore a row that a producer has deleted under another spelling', async () => {
      await start(2, { KEY_FORMAT: 'json' });
      await topic.produce([0, 1].map((partition) => ({ partition, key: `{"a":${partition},"b":2}`, value: 'old' })));
      const since = await position();
      const before = await dump();
      await sleep(5);
      await topic.produce([0, 1].map((a) => ({ partition: 0, key: `{"b":2,"a":${a}}`, value: null })));
      expect(await dump()).to.equal('');
      expect((await undo({ since })).result.actions.restore).to.equal(2);
      expect(await dump()).to.equal(before);
    });

    it('finish after a kill, and overwrite no write of a client, not even a creation that is deleted again', async () => {
      await start(3);
      const keys = Array.from({ length: 6_000 }, (_, i) => `k${i}`);
      await topic.produce(keys.map((key) => ({ key, value: '"old"' })));
      const since = await position();
      await topic.produce(keys.map((key, i) => ({ key, value: i % 2 === 0 ? null : '"bad"' })));
      const end = await position();
      const expected = new Map(keys.map((key): [string, string | undefined] => [key, '"old"']));
      let isUndoing = true;
      const editing = (async () => {
        for (let i = 0; isUndoing; i += 1) {
          const key = keys[(i * 37) % keys.length]!;
          await put(key, { i }, 'ana', 1);
          if (i % 4 < 2) await remove(key, 'ana', 1);
          expected.set(key, i % 4 < 2 ? undefined : `{"i":${i}}`);
          await sleep(5);
        }
      })();
      try {
        const first = new CliProcess(broker, ['undo', '--since', since, '--until', end, '--yes'], login());
        const isByUndo = ({ value }: Topic['records'][number]) => String(value) === '"old"';
        await first.shows('finish it with');
        await until(async () => (await topic.read()) && topic.records.filter(isByUndo).length > keys.length);
        first.child.kill('SIGKILL');
        const [, line] = /finish it with: bitacora (.*)/.exec((await first.result()).stderr)!;
        const { code, stderr } = await cli(...line!.split(' '));
        expect(code, stderr).to.equal(0);
      } finally {
        isUndoing = false;
        await editing;
      }
      const found = new Map(
        (await dump())
          .trim()
          .split('\n')
          .map((line) => line.split('\t') as [string, string]),
      );
      expect(keys.filter((key) => found.get(key) !== expected.get(key))).to.deep.equal([]);
    });

    it('need the rights history and write, and leave alone what a token may not write', async () => {
      await start(1);
      for (const key of ['eu1', 'us1']) await put(key, { price: 1 });
      const since = await position();
      for (const key of ['eu1', 'us1']) await put(key, { price: 100 });
      for (const name of ['ana', 'audit']) expect((await undo({ since }, name)).code, name).to.equal('access_denied');
      expect((await pastAt(cluster.doors(0, 'ana'), 'diff', { since })).code).to.equal('access_denied');
      expect((await pastAt(cluster.doors(0, 'audit'), 'diff', { since })).rows).to.have.length(2);
      expect(actionsOf(await undo({ since }, 'eu'))).to.deep.equal({ eu1: 'restore', us1: 'denied' });
      expect((await undo({ since, where: { at: { $gt: { $now: '-1h' } } } })).detail).to.include('$now');
    });

    it('refuse changes that exceed the memory, after the histogram, and work with a prefix', async () => {
      await start(1, { MEMORY_MAX: '64MiB' });
      for (let i = 0; i < 40; i += 1) await topic.produce([{ key: `k${i}`, value: 'x'.repeat(500_000) }]);
      const all = await pastAt(cluster.doors(0), 'diff', { since: '1h', limit: 0 });
      expect([all.code, all.writes?.bars.reduce((sum, { writes }) => sum + writes, 0)]).to.deep.equal([
        'past_too_large',
        40,
      ]);
      expect(
        (await pastAt(cluster.doors(0), 'diff', { since: '1h', prefix: 'k1', limit: 0 })).result.counts.added,
      ).to.equal(11);
    });

    it("compare Debezium's rows, and refuse to undo them", async () => {
      await start(1, { VALUE_FORMAT: 'debezium' });
      const event = (op: string, after: object | null) =>
        JSON.stringify({ before: null, after, op, source: {}, ts_ms: Math.random() });
      await topic.produce(['a', 'b', 'c'].map((key) => ({ key, value: event('c', { price: 1 }) })));
      const since = await position();
      await topic.produce([
        { key: 'a', value: event('u', { price: 2 }) },
        { key: 'b', value: event('d', null) },
        { key: 'c', value: event('u', { price: 1 }) },
      ]);
      const { result } = await pastAt(cluster.doors(0), 'diff', { since });
      expect(result).to.deep.include({
        counts: { changed: 1, added: 0, deleted: 1, unknown: 0 },
        fields: [{ name: 'price', rows: 1 }],
      });
      expect((await undo({ since })).code).to.equal('read_only');
    });

    it('say that records come from a compacted topic', async () => {
      await start(1, { ROWS: 'records' });
      expect(await cluster.doors(0).ok('GET', '/rpc/query')).to.include({ compacted: true });
      expect((await cluster.doors(0).http('POST', '/rpc/log', { body: {} })).text).to.include('"compacted":true');
      expect((await pastAt(cluster.doors(0), 'diff', { since: '1h' })).code).to.equal('parameter_invalid');
    });

    it('take a time of day in a zone, and warn if it cuts through a slow deploy', async () => {
      await start(1, {}, false);
      const deployMs = Math.floor(Date.now() / 60_000 - 90) * 60_000;
      const priced = (i: number, price: number, ms: number) => ({
        key: `p${i}`,
        value: `{"price":${price}}`,
        timestamp: `${ms}`,
      });
      await topic.produce(Array.from({ length: 120 }, (_, i) => priced(i, 1, deployMs - (120 - i) * 60_000)));
      await topic.produce(Array.from({ length: 120 }, (_, i) => priced(i, 2, deployMs + i * 2_000)));
      await topic.produce(Array.from({ length: 80 }, (_, i) => priced(i, 2, deployMs + (5 + i) * 60_000)));
      const clock = (minutes: number) => new Date(deployMs + (330 + minutes) * 60_000).toISOString().slice(11, 16);
      const zoned = (...words: string[]) => cli(...words, '--zone', 'Asia/Kolkata');
      const whole = await zoned('diff', '--since', clock(0));
      expect(whole.stdout)
        .to.include(`${clock(0)}:00 Asia/Kolkata`)
        .and.include('120 writes stand out')
        .and.include(`T${clock(0)}:00+05:30 --until`)
        .and.include('+05:30 --zone Asia/Kolkata');
      expect(whole.stderr).to.not.include('widen');
      const late = await zoned('undo', '--since', clock(3));
      expect(late.stderr).to.include('Writes that stand out also fill the 3 minutes before the range');
      expect((await zoned('get', 'p119', '--as-of', clock(3))).stdout).to.include('{"price":1}');
      const range = ['--broker-list', broker.brokerList, '--since', clock(1), '--until', clock(2)];
      expect((await zoned('consume', topic.name, ...range)).stdout).to.equal('{"price":2}\n'.repeat(30));
      expect((await zoned('search', '--topics', topic.name, '--count', ...range)).stdout).to.equal('30\n');
      const reset = await zoned(
        'groups',
        'reset-offsets',
        'g',
        '-t',
        topic.name,
        '--to',
        clock(1),
        '--dry-run',
        '--json',
      );
      expect(JSON.parse(reset.stdout)[0].after).to.equal(150);
    });

    it('advise a later start, and no deletion of all rows, if the range has the first load', async () => {
      await start(1, {}, false);
      for (const price of [5, 500]) await put('a', { price });
      expect((await cli('diff', '--since', '1h')).stderr).to.include('begin the range after they were loaded');
      expect((await cli('undo', '--since', '1h', '--fields', 'price')).stderr)
        .to.include('begin the range after they were loaded')
        .and.not.include('--delete-added');
      await put('b', { price: 1 });
      expect((await cli('diff', '--since', '0:2')).stderr).to.not.include('were loaded');
    });

    it('are offered by field in the console, which keeps the sales', async function () {
      await start(1, {}, false);
      const write = (minutes: number, rows: Record<string, object | null>) =>
        topic.produce(
          Object.entries(rows).map(([key, row]) => ({
            key,
            value: row && JSON.stringify(row),
            timestamp: `${Date.now() - minutes * 60_000}`,
          })),
        );
      const row = (price: number, stock = 9) => ({ price, stock });
      await write(90, { again: row(5), fixed: row(5), gone: row(5), other: row(5), sold: row(5) });
      await write(30, { again: { stock: 9, price: 5 }, fixed: row(500), gone: null, other: row(5, 8), sold: row(500) });
      const browser = await orSkip(this, startBrowser({ hosts: [] }));
      try {
        const page = await browser.newPage();
        const click = (name: string) => page.getByRole('button', { name }).click();
        await page.goto(`http://127.0.0.1:${cluster.httpPort(0)}/#/changes/${topic.name}`);
        await page.getByRole('link', { name: 'of the last hour' }).click();
        await page.getByText('3 changed, 0 added, 1 deleted, 1 written again with equal values').waitFor();
        expect(await page.locator('.past tr').last().innerText()).to.match(/^again.*equal/s);
        await put('sold', row(500, 7));

        await click('Undo…');
        await click('Plan for whole rows');
        await page.getByText('1 row stays changed.').waitFor();
        await click('Repair price by field…');
        await page.getByText('This puts back only price.').waitFor();
        await click('Cancel');

        await put('fixed', row(6));
        await click('Undo…');
        await page.getByLabel('price in 2 rows').check();
        await expectAccessible(page);
        await click('Plan for these fields');
        await page.locator('#undo-conflict summary').click();
        await page.getByText('price conflict: was 5, then 500, now 6').waitFor();
        expect(await page.locator('#undo-plan pre').innerText()).to.include('--fields price');
        await click('Write 1 row');
        await page.getByText('The undo is done.').waitFor();
        await click('Undo the added and deleted rows…');
        await click('Write 1 row');
        await click('Close');
        const values = (await dump()).match(/\{.*\}/g)!.map((json) => JSON.parse(json));
        expect(values).to.deep.equal([row(5), row(6), row(5), row(5, 8), row(5, 7)]);

        await page.getByRole('link', { name: 'price', exact: true }).click();
        await page.getByText('1 changed, 0 added, 0 deleted').waitFor();
        await page.getByRole('button', { name: 'Undo price…' }).waitFor();

        await topic.read();
        await topic.compactValues(0);
        await page.getByRole('link', { name: 'Show all changes' }).click();
        await page.locator('#diff-counts').getByText('5 new, or their old value is gone').waitFor();
        await click('Undo…');
        await page.getByText('There is nothing to write.').waitFor();
        expect(await page.locator('#delete-added').count()).to.equal(0);
      } finally {
        await browser.close();
      }
    });

    it('are offered by the console, under a histogram in which the deploy stands out', async function () {
      await start(2, {}, false);
      const keys = Array.from({ length: 200 }, (_, i) => `product:${i}`);
      const ago = (minutes: number) => `${Date.now() - minutes * 60_000}`;
      const priced = (key: string, price: number, timestamp: string) => ({
        key,
        value: JSON.stringify({ name: 'tea', price }),
        timestamp,
      });
      await topic.produce(keys.map((key, i) => priced(key, 12.5, ago(50 - i / 10))));
      const before = await dump();
      await topic.produce([...keys.slice(0, 150), 'extra'].map((key) => priced(key, 1250, ago(10))));
      const browser = await orSkip(this, startBrowser({ hosts: [] }));
      try {
        const page = await browser.newPage();
        await page.goto(`http://127.0.0.1:${cluster.httpPort(0)}/#/changes/${topic.name}`);
        await page.getByRole('link', { name: 'of the last hour' }).click();
        await page.getByText('151 writes stand out').waitFor();
        await page.getByText('151 writes stand out').click();
        await page.getByText('150 changed, 1 added, 0 deleted').waitFor();
        expect(await page.locator('.past .difference').first().textContent()).to.equal('price 12.5 → 1250');
        await page.locator('#undo').click();
        await page.getByRole('button', { name: 'Write 150 rows' }).waitFor();
        await page.locator('#delete-added').check();
        await page.getByRole('button', { name: 'Write 151 rows' }).click();
        await page.getByText('The undo is done.').waitFor();
        expect(await dump()).to.equal(before);
        await page.getByRole('link', { name: 'Show what the undo has changed' }).click();
        await page.getByText('150 changed, 0 added, 1 deleted').waitFor();
      } finally {
        await browser.close();
      }
    });
  });
});
