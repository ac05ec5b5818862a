import { expect } from 'chai';
import { Tracker, Tracking, type TrackingOptions } from '../../../../src/doors/redis/tracking.ts';
import type { KeyListener } from '../../../../src/table/table.ts';
import { AccessFile, tokenOf } from '../../../support/nodes/access-file.ts';
import { commandOf, type RedisClient, RedisRig } from '../../../support/redis/redis-rig.ts';
import { idle, until } from '../../../support/until.ts';

const all = '>2\r\n$10\r\ninvalidate\r\n_\r\n';
const invalid = (...keys: string[]) =>
  `>2\r\n$10\r\ninvalidate\r\n*${keys.length}\r\n${keys.map((key) => `$${key.length}\r\n${key}\r\n`).join('')}`;
/** How often the node looks where the topic ends. */
const lookMs = 2_000;

describe('CLIENT TRACKING', () => {
  let rig: RedisRig;
  let client: RedisClient;
  const start = async (...options: string[]) => {
    rig = await RedisRig.start();
    client = await rig.client();
    await client.ask('HELLO', 3);
    expect(await client.ask('CLIENT', 'TRACKING', 'ON', ...options)).to.equal('+OK');
  };
  /** Sends the command, and expects these bytes: its reply and messages. */
  const gets = async (command: readonly (string | number)[] | undefined, expected: string) => {
    if (command !== undefined) client.send(...command);
    await until(async () => client.received.length >= expected.length);
    // Nothing else follows.
    client.send('ECHO', 'end');
    await until(async () => client.received.endsWith('$3\r\nend\r\n'));
    const { received } = client;
    client.received = '';
    expect(received).to.equal(`${expected}$3\r\nend\r\n`);
  };
  const write = (key: string, value: string | null) => rig.replica.write(key, value);
  afterEach(() => rig.stop());

  it('tells a client once of each key that it has read, whoever writes it', async () => {
    await start();
    write('a', '1');
    await gets(['MGET', 'a', 'none'], '*2\r\n$1\r\n1\r\n_\r\n');
    write('other', '1');
    write('a', '2');
    write('a', '3');
    write('none', '1');
    await gets(undefined, invalid('a', 'none'));
    write('a', '4');
    await gets(['GET', 'a'], '$1\r\n4\r\n');
    await gets(['SET', 'a', 5], `+OK\r\n${invalid('a')}`);
    await gets(['EXISTS', 'a'], ':1\r\n');
    expect(await client.ask('CLIENT', 'TRACKING', 'OFF')).to.equal('+OK');
    write('a', null);
    await gets(['GET', 'a'], '_\r\n');
  });

  it('sends the message after the reply to a read that was under way', async () => {
    await start();
    const { read } = rig.table;
    let letGo = (): void => {};
    const held = new Promise<void>((resolve) => {
      letGo = resolve;
    });
    rig.table.find = (run) => run.giveUp();
    rig.table.read = async (key, consistency) => {
      const reading = await read.call(rig.table, key, consistency);
      await held;
      return reading;
    };
    client.send('GET', 'a');
    await until(async () => (await rig.metrics.text()).includes('command="get"'));
    write('a', '1');
    await idle();
    expect(client.received).to.equal('');
    letGo();
    await gets(undefined, `_\r\n${invalid('a')}`);
  });

  it('tells of values that expire', async () => {
    await start();
    await gets(['SET', 'a', 1, 'PX', 500], '+OK\r\n');
    await gets(['GET', 'a'], '$1\r\n1\r\n');
    await rig.replica.clock.pass(500);
    await gets(undefined, invalid('a'));
  });

  it('invalidates everything when the topic is another one', async () => {
    await start();
    for (const value of ['1', '2']) write('a', value);
    await gets(['GET', 'a'], '$1\r\n2\r\n');
    await rig.replica.log.remake(await rig.replica.topicWith('b'));
    await rig.replica.clock.pass(lookMs);
    await gets(undefined, all);
  });

  it('BCAST tells of all keys with the prefixes', async () => {
    await start('BCAST', 'PREFIX', 'a:', 'PREFIX', 'b:');
    for (const key of ['a:1', 'c:1', 'b:1', 'a:1']) write(key, '1');
    await gets(undefined, invalid('a:1', 'b:1'));
    expect(await client.ask('CLIENT', 'TRACKINGINFO'))
      .to.include('$5\r\nbcast\r\n')
      .and.include('$2\r\nb:');
  });

  it('NOLOOP does not tell a client of its own writes, but of those that follow', async () => {
    await start('NOLOOP');
    await gets(['GET', 'a'], '_\r\n');
    await gets(['SET', 'a', 1], '+OK\r\n');
    await gets(['INCR', 'a'], ':2\r\n');
    write('a', '3');
    await gets(undefined, invalid('a'));
  });

  it('OPTIN and OPTOUT remember what CLIENT CACHING says', async () => {
    await start('OPTIN');
    await gets(['GET', 'a'], '_\r\n');
    client.send('CLIENT', 'CACHING', 'YES');
    await gets(['GET', 'b'], '+OK\r\n_\r\n');
    await gets(['GET', 'c'], '_\r\n');
    for (const key of ['a', 'b', 'c']) write(key, '1');
    await gets(undefined, invalid('b'));
    expect(await client.ask('CLIENT', 'CACHING', 'NO')).to.match(/^-ERR .*OPTOUT/);
    // It no longer knows what the client has read.
    await gets(['CLIENT', 'TRACKING', 'ON', 'OPTOUT'], `+OK\r\n${all}`);
    client.send('CLIENT', 'CACHING', 'NO');
    await gets(['GET', 'a'], '+OK\r\n$1\r\n1\r\n');
    await gets(['GET', 'b'], '$1\r\n1\r\n');
    for (const key of ['a', 'b']) write(key, '2');
    await gets(undefined, invalid('b'));
  });

  it('sends nothing to a client that does not read, and each name once when it does', async () => {
    await start('BCAST');
    const bytes = 90_000;
    write('big', 'x'.repeat(bytes));
    await gets(undefined, invalid('big'));
    client.socket.pause();
    const count = 100;
    client.socket.write(Buffer.concat(Array.from({ length: count }, () => commandOf('GET', 'big'))));
    await until(async () => (await rig.metrics.text()).includes('command="get"'));
    for (let i = 0; i < 1_000; i += 1) write(`key:${i % 10}`, `${i}`);
    client.socket.resume();
    await until(async () => client.received.length > count * bytes);
    await until(async () => client.received.includes('key:9'));
    expect(client.received.match(/key:0/g)).to.have.length.lessThan(50);
  });

  it('refuses what it cannot do', async () => {
    await start();
    const refusals: readonly (readonly [command: readonly string[], why: RegExp])[] = [
      [['CLIENT', 'TRACKING', 'ON', 'REDIRECT', '5'], /^-ERR This node has no REDIRECT/],
      [['CLIENT', 'TRACKING', 'ON', 'PREFIX', 'a'], /^-ERR PREFIX .*BCAST/],
      [['CLIENT', 'TRACKING', 'ON', 'OPTIN', 'OPTOUT'], /^-ERR .*only one/],
      [['CLIENT', 'TRACKING', 'MAYBE'], /^-ERR syntax/],
      [['HELLO', '2'], /^-ERR CLIENT TRACKING needs version 3/],
    ];
    for (const [command, why] of refusals) expect(await client.ask(...command), command.join(' ')).to.match(why);
    const old = await rig.client();
    expect(await old.ask('CLIENT', 'TRACKING', 'ON')).to.match(/^-ERR .*HELLO 3/);
  });

  it('tells nobody of keys that their token may not read', async () => {
    const file = new AccessFile({ shop: ['read:test/shop:'] });
    try {
      rig = await RedisRig.start({ accessFile: file.path });
      client = await rig.client();
      await client.ask('HELLO', 3, 'AUTH', 'default', tokenOf('shop'));
      expect(await client.ask('CLIENT', 'TRACKING', 'ON', 'BCAST')).to.match(/^-NOPERM/);
      expect(await client.ask('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'shop:')).to.equal('+OK');
      write('a', '1');
      write('shop:1', '1');
      await gets(undefined, invalid('shop:1'));
    } finally {
      file.remove();
    }
  });
});

describe('the memory for tracked keys', () => {
  const reads: TrackingOptions = { prefixes: undefined, noLoop: false, reads: 'all' };

  it('is limited: the client that has read most forgets everything', () => {
    let listener: KeyListener | undefined;
    const table = {
      listen(_: Buffer, each: KeyListener) {
        listener = each;
        return () => {
          listener = undefined;
        };
      },
    };
    const tracker = new Tracker(table, 10_000);
    const [small, large] = [1, 2].map(() => new Tracking(tracker, { notify() {}, destroy() {} }, table, reads));
    small!.begins([Buffer.from('a')]);
    for (let i = 0; large!.next() === undefined; i += 1) large!.begins([Buffer.from(`key:${i}`)]);
    expect(large!.bytes).to.equal(0);
    listener!.changed('a', undefined);
    expect(small!.next()?.items).to.deep.equal(['invalidate', ['a']]);
    expect(small!.bytes).to.equal(0);
    small!.end();
    large!.end();
    expect(listener).to.equal(undefined);
  });
});
