import { expect } from 'chai';
import { commandOf, type RedisClient, RedisRig } from '../../../support/redis/redis-rig.ts';
import { idle, until } from '../../../support/until.ts';

describe('a connection of a Redis client', () => {
  let rig: RedisRig;
  let client: RedisClient;
  beforeEach(async () => {
    rig = await RedisRig.start();
    client = await rig.client();
  });
  afterEach(() => rig.stop());

  const logged = async () => (await rig.replica.log.inner.ends())[0]!.end;

  it('answers in order, and starts a command only when it is its turn', async () => {
    await rig.replica.log.holdReader();
    client.socket.write(
      Buffer.concat([commandOf('SET', 'k', 1), commandOf('SET', 'k', 2), commandOf('GET', 'k'), commandOf('PING')]),
    );
    await until(async () => (await logged()) === 1);
    await new Promise(setImmediate);
    expect(await logged()).to.equal(1);
    expect(client.received).to.equal('');
    rig.replica.log.releaseReader();
    await until(() => client.received.endsWith('PONG\r\n'));
    expect(client.received).to.equal('+OK\r\n+OK\r\n$1\r\n2\r\n+PONG\r\n');
  });

  it('writes different keys side by side, and answers in order', async () => {
    await rig.replica.log.holdReader();
    client.socket.write(
      Buffer.concat([
        ...Array.from({ length: 50 }, (_, i) => commandOf('SET', `k${i}`, i)),
        commandOf('SET', 'k', 1, 'NO'),
        commandOf('INCR', 'k7'),
        commandOf('GET', 'k7'),
      ]),
    );
    await until(async () => (await logged()) === 50);
    await new Promise(setImmediate);
    expect(client.received).to.equal('');
    rig.replica.log.releaseReader();
    await until(() => client.received.endsWith('8\r\n$1\r\n8\r\n'));
    expect(client.received).to.equal(`${'+OK\r\n'.repeat(50)}-ERR syntax error\r\n:8\r\n$1\r\n8\r\n`);
  });

  it('writes the SETs between other commands in one call, and gives each its own reply', async () => {
    await client.ask('SET', 'first', 1);
    const { writes } = rig.table;
    const calls: string[] = [];
    const submit = writes.submit.bind(writes);
    writes.submit = (all, ...rest) => {
      calls.push(('toList' in all ? all.toList() : all).map((each) => ('key' in each ? each.key : '')).join(''));
      submit(all, ...rest);
    };
    const commands = [
      'SET a 1',
      'SET  1',
      'SET e 1',
      'SETEX b 90 2',
      'SET c 3 PX 90000',
      'SET x 1 EX 0',
      'SET d 4',
      'SET a 5',
      'TTL b',
      'GET a',
    ];
    client.socket.write(Buffer.concat(commands.map((command) => commandOf(...command.split(' ')))));
    await until(() => client.received.endsWith('5\r\n'));
    expect(client.received.replaceAll('\r', '')).to.match(
      /^\+OK\n-ERR key_empty.*\n\+OK\n\+OK\n\+OK\n-ERR invalid expire.*\n\+OK\n\+OK\n:90\n\$1\n5\n$/,
    );
    expect(calls).to.deep.equal(['ae', 'bc', 'd', 'a']);
  });

  it('runs all that a client has sent before it ends its side', async () => {
    await rig.replica.log.holdReader();
    client.socket.end(Buffer.concat([commandOf('SET', 'a', 1), commandOf('SET', 'a', 2), commandOf('GET', 'a')]));
    await until(async () => (await logged()) === 1);
    // The node has seen the end once it has answered a later client.
    await (await rig.client()).ask('PING');
    rig.replica.log.releaseReader();
    expect(await client.rest()).to.equal('+OK\r\n+OK\r\n$1\r\n2\r\n');
  });

  it('gets the replies to its writes before the error about what follows them', async () => {
    client.socket.write(
      Buffer.concat([commandOf('SET', 'a', 1), commandOf('SET', 'b', 1), Buffer.from('*nonsense\r\n')]),
    );
    expect(await client.rest()).to.match(/^\+OK\r\n\+OK\r\n-ERR Protocol error/);
  });

  it('answers thousands of commands that arrive together', async () => {
    client.socket.write(Buffer.concat(Array.from({ length: 5_000 }, (_, i) => commandOf('ECHO', i))));
    const expected = Array.from({ length: 5_000 }, (_, i) => `$${`${i}`.length}\r\n${i}\r\n`).join('');
    await until(() => client.received.length >= expected.length);
    expect(client.received).to.equal(expected);
  });

  it('takes no commands while the client takes no replies', async () => {
    const bytes = 100_000;
    await client.ask('SET', 'k', 'x'.repeat(bytes));
    const commands = 1_000;
    client.socket.pause();
    client.socket.write(Buffer.concat(Array.from({ length: commands }, () => commandOf('GET', 'k'))));
    const served = async () => {
      const line = (await rig.metrics.text()).split('\n').find((each) => each.includes('command="get"'));
      return Number(line?.split(' ').at(-1) ?? 0);
    };
    await until(async () => (await served()) > 0);
    await idle();
    expect(await served()).to.be.lessThan(commands / 2);
    // What waits for this client is not overwritten by replies to others.
    const other = await rig.client();
    for (let i = 0; i < 20; i += 1) await other.ask('ECHO', 'y'.repeat(60_000));
    client.socket.resume();
    const expected = `$100000\r\n${'x'.repeat(bytes)}\r\n`.repeat(commands);
    await until(() => client.received.length === expected.length);
    expect(client.received === expected).to.equal(true);
  });

  it('ends if the client speaks HTTP, and nothing of the request is a command', async () => {
    client.socket.write(`POST / HTTP/1.1\r\nHost: a\r\n\r\n${commandOf('SET', 'k', 1)}`);
    expect(await client.rest()).to.match(/^HTTP\/1.1 400 .*This is the Redis port. The HTTP port is 8082./s);
    expect(await logged()).to.equal(0);
  });

  it('ends after invalid bytes, with an error', async () => {
    client.socket.write(Buffer.concat([commandOf('PING'), Buffer.from('GET "k\r\n'), commandOf('SET', 'k', 1)]));
    expect(await client.rest()).to.match(/^\+PONG\r\n/);
    const other = await rig.client();
    other.socket.write('*2\r\n$3\r\nGET\r\n$999999999\r\n');
    expect(await other.rest()).to.match(/^-ERR Protocol error: there may be at most 536870912 bytes/);
    expect(await logged()).to.equal(0);
  });

  it('goes on after a value that is too large', async () => {
    expect(await client.ask('SET', 'k', 'x'.repeat(300_000))).to.match(/^-ERR .*at most 100000 bytes.*was not run/);
    expect(await client.ask('GET', 'k')).to.equal('$-1');
  });

  it('ends with QUIT', async () => {
    client.socket.write(Buffer.concat([commandOf('QUIT'), commandOf('SET', 'k', 1)]));
    expect(await client.rest()).to.equal('+OK\r\n');
    expect(await logged()).to.equal(0);
  });

  it('ends when it is silent for long, or a command does not arrive', async () => {
    const slow = await rig.client();
    slow.socket.write('*2\r\n$3\r\nGET');
    await until(async () => /^bitacora_redis_connections 2$/m.test(await rig.metrics.text()));
    const pause = async (): Promise<void> => {
      await client.ask('PING');
      await rig.replica.clock.pass(10_000);
    };
    await until(() => slow.isClosed, { pause });
    await until(
      async () => {
        await rig.replica.clock.pass(10_000);
        return client.isClosed;
      },
      { pause: idle },
    );
    expect(client.received).to.equal('');
  });

  it('gets the reply to its command before the server drains', async () => {
    const silent = await rig.client();
    await rig.replica.log.holdReader();
    client.send('SET', 'k', 1);
    client.send('GET', 'k');
    await until(async () => (await logged()) === 1);
    const drained = rig.server.drain();
    expect(await silent.rest()).to.equal('');
    rig.replica.log.releaseReader();
    expect(await client.rest()).to.equal('+OK\r\n');
    await rig.replica.clock.pass(1_000);
    await drained;
  });
});
