import { expect } from 'chai';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { Cluster } from '../support/model/cluster.ts';
import { Topic } from '../support/model/topic.ts';
import { runCli } from '../support/nodes/cli-process.ts';

describe('the commands diff and undo on a table that is in use', function () {
  this.timeout(120_000);
  let broker: Kafka;
  let topic: Topic;
  let cluster: Cluster;

  before(async function () {
    broker = await sharedKafka(this);
    topic = await Topic.create({ broker }, freshTopicName('fields'), 1);
    const environment = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: topic.name };
    cluster = new Cluster({ size: 1, shard: false, environment });
    await cluster.start([0]);
  });
  after(async () => {
    await cluster?.remove();
    await topic?.remove();
  });

  async function cli(...words: string[]) {
    const node = { BITACORA_URL: `http://127.0.0.1:${cluster.httpPort(0)}` };
    const { code, stdout, stderr } = await runCli(broker, words, '', node);
    return { code, stdout: String(stdout), stderr, last: stderr.trim().split('\n').at(-1)! };
  }

  /** Writes rows as another producer does, and returns the position after them. */
  async function write(rows: Record<string, string | null>, headers = {}): Promise<string> {
    await topic.produce(Object.entries(rows).map(([key, value]) => ({ key, value, headers })));
    await cluster.catchUp();
    return `0:${(await topic.read())[0]}`;
  }

  const follow = (line: string) => cli(...line.split('run: bitacora ')[1]!.split(' '), '--yes');
  const values = (...keys: string[]) => Promise.all(keys.map(async (key) => (await cli('get', key)).stdout));
  const row = (price: number, stock: number) => JSON.stringify({ price, stock });

  it('lead from the rows that stay changed to the undo by field', async () => {
    const since = await write({ a: row(500, 9), b: row(500, 9), c: row(500, 9) });
    const until = await write({ a: row(5, 9), b: row(5, 9), c: row(5, 8) });
    await write({ b: row(5, 7), c: row(5, 7) });
    const whole = await cli('undo', '--since', since, '--until', until, '--yes');
    expect(whole.stderr).to.include('Several fields have changed: price, stock');
    expect(whole.last).to.match(/^2 rows stay changed\. .* --fields price$/);
    const byField = await follow(whole.last);
    expect(byField).to.include({ code: 0, last: 'No row stays changed.' });
    expect(byField.stderr).to.include('Pause any program');
    expect(await values('a', 'b', 'c')).to.deep.equal([row(500, 9), row(500, 7), row(500, 7)]);
    await write({ b: row(500, 6) });
    await follow(/undo of this undo.*/.exec(byField.stderr)![0]);
    expect(await values('b')).to.deep.equal([row(5, 6)]);
  });

  it('warn that a repair of several fields may take back ordinary writes', async () => {
    const since = await write({ sold: row(500, 9) });
    const until = await write({ sold: row(5, 8) });
    await write({ sold: '{"price":5,"stock":8,"views":1}' });
    const { last } = await cli('undo', '--since', since, '--until', until);
    expect(last).to.match(/Leave only the damaged fields in --fields.* --fields price,stock$/);
  });

  it('keep null, missing fields and digits apart, and list what they cannot put back', async () => {
    const old = '{"price":1.50,"tax":{"rate":21}}';
    const bad = '{"price":5,"tax":{"rate":0}}';
    const since = await write({ d: '{"price":null}', e: old, f: old, g: '{"tax.rate":4}', h: 'text' });
    const until = await write({ d: bad, e: bad, f: bad, g: '{"tax.rate":0}', h: bad });
    await write({ d: '{"id":9007199254740993.0,"tax":{"rate":0.0},"price":5}', e: bad.replace('5', '7') });
    await write({ e: bad, f: '{"price":5,"tax":null}' });
    const { code, stdout } = await cli('undo', '--since', since, '--until', until, '--fields=price,tax.rate', '--yes');
    expect(await values('d', 'e', 'f', 'g', 'h')).to.deep.equal([
      '{"id":9007199254740993.0,"tax":{},"price":null}',
      '{"price":5,"tax":{"rate":21}}',
      '{"price":1.50,"tax":null}',
      '{"tax.rate":4}',
      bad,
    ]);
    expect(stdout).to.include('e  price: conflict (was 1.50, then 5, now 5), tax.rate: 0 -> 21');
    expect([code, stdout.includes('The old value has no fields')]).to.deep.equal([1, true]);
  });

  it('give a command for added and deleted rows that takes no sale back', async () => {
    const since = await write({ i: row(500, 9), j: row(500, 9), k: row(500, 9) });
    await write({ i: row(5, 8), j: null, k: row(500, 8), l: row(5, 1) });
    expect((await cli('diff', '--since', since, '--fields', 'price')).stdout).to.include(
      '1 changed, 1 added, 1 deleted',
    );
    const { last } = await cli('undo', '--since', since, '--fields', 'price', '--yes');
    expect((await follow(last)).code).to.equal(0);
    expect(await values('i', 'j', 'k', 'l')).to.deep.equal([row(500, 8), row(500, 9), row(500, 8), '']);
  });

  it("take back only the chosen writer's changes", async () => {
    const since = await write({ m: row(500, 9), n: row(500, 9), o: row(500, 9) });
    await write({ m: row(5, 9), n: row(5, 9), o: row(5, 9) }, { release: '42' });
    await write({ m: row(5, 8), n: row(6, 9) });
    const range = ['--since', since, '--header', 'release'];
    expect((await cli('undo', ...range)).stderr).to.match(/--fields price$/m);
    await cli('undo', ...range, '--fields', 'price,stock', '--yes');
    expect(await values('m', 'n', 'o')).to.deep.equal([row(500, 8), row(6, 9), row(500, 9)]);
  });

  it('count rewritten rows apart, and list them last', async () => {
    const since = await write({ p: row(500, 9), q: '{"tags":[{"a":1,"b":2}]}' });
    await write({ p: row(5, 9), q: '{"tags": [{"b":2.0,"a":1}]}' });
    const { stdout } = await cli('diff', '--since', since, '--limit', '1');
    expect(stdout).to.include('1 changed, 0 added, 0 deleted, 1 written again').and.include('p  price: 500 -> 5');
  });

  it('refuse flags that contradict each other, and say that a field has not changed', async () => {
    for (const flags of [['--fields=tax,tax.rate'], ['--fields=price', '--delete-added'], ['--only=new']]) {
      expect((await cli('undo', '--since', '1h', ...flags)).code).to.equal(2);
    }
    expect((await cli('diff', '--since', '1h', '--fields', 'prize')).stderr).to.include('a change of prize');
  });

  it('fail for a field that no changed row has, but not for a range without changes', async () => {
    const since = await write({ typo: row(500, 9) });
    const until = await write({ typo: row(5, 9) });
    const undo = (from: string, fields: string) =>
      cli('undo', '--since', from, '--until', until, '--fields', fields, '--yes');
    const { code, stderr } = await undo(since, 'prise');
    expect([code, stderr.includes('none of them has prise')]).to.deep.equal([1, true]);
    expect(stderr).not.to.include('No row stays changed');
    expect((await undo(until, 'prise')).code).to.equal(0);
    expect((await undo(since, 'stock')).code).to.equal(0);
    expect((await undo(since, 'price,stok')).code).to.equal(1);
    expect((await values('typo'))[0]).to.include('500');
  });

  it('advise no deletion if the range has the first load', async () => {
    await write({ loaded: row(500, 9) });
    const { stderr } = await cli('undo', '--since', '0:0', '--prefix', 'loaded');
    expect(stderr).to.include('before the first row').and.not.include('--delete-added');
  });

  it('advise no deletion once Kafka has removed old values', async () => {
    const since = await write({ r: row(500, 9) });
    await write({ r: row(5, 9) });
    await topic.compactValues(0);
    for (const words of [['diff'], ['undo'], ['undo', '--fields', 'price']]) {
      const { stdout, stderr } = await cli(...words, '--since', since, '--prefix', 'r');
      expect(stdout).to.include('0 added, 0 deleted, 1 new, or their old value is gone');
      expect(stderr).to.include('backup').and.include('keepPast').and.not.include('--delete-added');
    }
  });
});
