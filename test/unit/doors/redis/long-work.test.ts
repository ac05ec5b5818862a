import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Fields, hashType } from '../../../../src/doors/redis/data/hash-record.ts';
import { runOperationOf } from '../../../../src/doors/redis/operations.ts';
import { afterRest, asLongWork, expectWrite, whenRested } from '../../../../src/runtime/long-work.ts';
import type { Transaction } from '../../../../src/table/table.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { commandOf, RedisRig, type RedisRigOptions } from '../../../support/redis/redis-rig.ts';

type Words = readonly (string | number)[];

const undo: (() => unknown)[] = [];

function replace<Owner extends object>(owner: Owner, name: keyof Owner, descriptor: PropertyDescriptor): void {
  const before = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, { ...descriptor, configurable: true });
  undo.push(() => (before ? Object.defineProperty(owner, name, before) : Reflect.deleteProperty(owner, name)));
}

/** Each look at the clock finds that much time has passed. */
function slowDown(): void {
  let nowMs = performance.now();
  replace(performance, 'now', { value: () => (nowMs += 41) });
}

describe('long work on the Redis port', () => {
  afterEach(async () => {
    for (const step of undo.splice(0).reverse()) await step();
    await afterRest();
  });

  async function start(options?: RedisRigOptions): Promise<RedisRig> {
    const rig = await RedisRig.start(options);
    undo.push(() => rig.stop());
    return rig;
  }

  /** From now on, TIME gives the number of the event loop's turn as its seconds. */
  function countTurns({ replica: { clock } }: RedisRig): void {
    let next = setImmediate(function count() {
      clock.setWall(clock.nowMs() + 1_000);
      next = setImmediate(count);
    });
    undo.push(() => clearImmediate(next));
  }

  const time = 'return redis.call("time")';
  const cases: readonly (readonly [title: string, connections: number, command: Words])[] = [
    ['slow commands of one connection', 1, ['TIME']],
    ['scripts of one connection', 1, ['EVAL_RO', time, 2, 'a', 'b']],
    ['scripts of several connections', 4, ['EVAL_RO', time, 0]],
    ['scripts that wait for the owner of their keys', 4, ['EVAL', time, 1, 'a']],
  ];
  for (const [title, connections, command] of cases) {
    it(`gives others a turn between ${title}`, async () => {
      const rig = await start();
      const clients = await Promise.all(Array.from({ length: connections }, () => rig.client()));
      await clients[0]!.ask(...command);
      countTurns(rig);
      slowDown();
      const pipeline = Buffer.concat(Array.from({ length: 4 / connections }, () => commandOf(...command)));
      for (const { socket } of clients) socket.write(pipeline);
      const replies = await Promise.all(clients.map((client) => client.ask('PING')));
      expect(new Set(replies.join().match(/\d{10}/g)).size).to.equal(4);
    });
  }

  it('gives others a turn between the commands of a transaction that reads', async () => {
    const rig = await start();
    const client = await rig.client();
    await client.ask('HSET', 'h', 'f', 1);
    const turns = new Set<number>();
    replace(Fields.prototype, 'size', { get: () => turns.add(rig.replica.clock.nowMs()).size });
    countTurns(rig);
    slowDown();
    for (const words of [['MULTI'], ['HLEN', 'h'], ['HLEN', 'h'], ['HLEN', 'h']]) client.send(...words);
    await client.ask('EXEC');
    expect(turns.size).to.equal(3);
  });

  it('runs the commands that wait for a turn when the client stops sending', async () => {
    const client = await (await start()).client();
    slowDown();
    client.socket.end(Buffer.concat([...'abcdefgh'].map((key) => commandOf('SET', key, 1))));
    expect(await client.rest()).to.equal('+OK\r\n'.repeat(8));
  });

  it('rests only briefly after the process was frozen', async () => {
    let nowMs = performance.now();
    replace(performance, 'now', { value: () => nowMs });
    asLongWork(() => (nowMs += 15_000));
    // Timers fire in order, however late they are.
    const late = sleep(1_400, undefined, { ref: false })
      .then(settled)
      .then(() => 'still resting');
    expect(await Promise.race([afterRest()!.then(() => 'rested'), late])).to.equal('rested');
  });

  it('lets a write make its round trips between two slow scripts', async () => {
    let nowMs = performance.now();
    replace(performance, 'now', { value: () => nowMs });
    const order: string[] = [];
    // The write needs more than the rest of 30 ms. Its timer is set first, so it fires before that of the turn, however
    // late.
    const write = sleep(100).then(() => order.push('write'));
    await whenRested(() => (nowMs += 300));
    const script = whenRested(() => order.push('script'));
    expectWrite(1_000);
    await Promise.all([write, script]);
    expect(order).to.deep.equal(['write', 'script']);
  });

  it('reads a new string as a hash if the table could store it', async () => {
    const rig = await RedisRig.start({ valueBytesMax: 5_000_000 });
    undo.push(() => rig.stop());
    const client = await rig.client();
    const json = `{"a":"1","b":"${'x'.repeat(4_500_000)}"}`;
    for (const words of [['MULTI'], ['SET', 'k', json], ['HGET', 'k', 'a'], ['DEL', 'k']]) client.send(...words);
    expect(await client.ask('EXEC')).to.include('*3\r\n+OK\r\n$1\r\n1\r\n:1');
  });

  it('gives a script the error of an MGET with a key that it has not declared', async () => {
    const client = await (await start()).client();
    const script = 'return redis.pcall("mget", KEYS[1], "other", KEYS[1])';
    expect(await client.ask('EVAL', script, 1, 'k')).to.match(/^-ERR The script uses a key that is not in KEYS/);
  });

  it('stops a script within string.format', async () => {
    const client = await (await start({ transactionMsMax: 1_000 })).client();
    await client.ask('EVAL', 'return 1', 0);
    let nowMs = performance.now();
    replace(performance, 'now', { value: () => (nowMs += 5) });
    expect(await client.ask('EVAL', 'return #ARGV[1]:format(1)', 0, '%%'.repeat(400))).to.include('ran for more than');
  });

  it('decodes JSON without building it outside of Lua', async () => {
    const client = await (await start()).client();
    const { parse } = JSON;
    const parsed: string[] = [];
    replace(JSON, 'parse', { value: (text: string) => parsed.push(text) && parse(text) });
    expect(await client.ask('EVAL_RO', 'return #cjson.decode(ARGV[1])', 0, '[{},{}]')).to.equal(':2');
    expect(parsed).not.to.include('[{},{}]');
  });

  describe('in a transaction that writes', () => {
    /** Every key has the value. Returns how often that was copied. */
    function run(commands: readonly Words[], latin1?: string, msMax?: number, contentType?: string): number {
      let copies = 0;
      const get = (_: Buffer, withValue = true) => {
        if (withValue) copies += 1;
        return latin1 === undefined ? undefined : { latin1, contentType };
      };
      runOperationOf({ msMax }).run({ nowMs: 0, get, write: () => {} } as unknown as Transaction, {
        commands: commands.map(([name, ...args]) => [String(name), args.map((arg) => Buffer.from(String(arg)))]),
        watched: [],
        version: 2,
      });
      return copies;
    }
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);

    it('turns a hash into JSON once, however often it changes', () => {
      let count = 0;
      replace(Fields.prototype, 'latin1', { get: () => `{"count":"${++count}"}` });
      run(
        keys.flatMap((field) => [
          ['hset', 'h', field, 1],
          ['expire', 'h', 9],
          ['hget', 'h', field],
        ]),
      );
      expect(count).to.equal(1);
    });

    it('copies only the values that it needs, and no more than fit into memory', () => {
      const value = 'x'.repeat(1024 * 1024);
      expect(run([['del', ...keys]], value)).to.equal(0);
      const measure = (some: readonly string[]) =>
        run(
          [...some, ...some].map((key) => ['strlen', key]),
          value,
          60_000,
        );
      expect(measure(keys.slice(0, 50))).to.equal(50);
      // The copies of the first round do not fit, so the second round makes them again.
      expect(measure(keys)).to.equal(200);
      expect(() => run([['mget', ...keys]], value)).to.throw(/values of MGET have more than/);
    });

    it('lets a script MGET many equal values, which Lua holds once', () => {
      const script = 'assert(#redis.call("mget", unpack(KEYS)) == #KEYS) redis.call("strlen", KEYS[1])';
      const some = keys.slice(0, 70);
      // The last command finds its copy dropped, which shows that the script has come so far.
      expect(run([['eval', script, some.length, ...some]], 'x'.repeat(1024 * 1024), 60_000)).to.equal(71);
    });

    it('counts a hash that it no longer holds parsed by its text', () => {
      // Each field of a parsed hash counts for 64 more bytes, so all of these together would be too large.
      replace(Fields.prototype, 'size', { get: () => 100_000 });
      const hash = `{"f":"${'x'.repeat(1024 * 1024)}"}`;
      const edits = keys.slice(0, 12).map((key) => ['hset', key, 'f', 1]);
      expect(() => run(edits, hash, 60_000, hashType)).not.to.throw();
    });

    it('stops after the time of a script', () => {
      slowDown();
      replace(process, 'cpuUsage', { value: () => ({ user: 1_000_000, system: 1 }) });
      expect(() => run(keys.map((key) => ['set', key, 1]))).to.throw(/transaction ran for more than 1000 ms/);
      expect(() =>
        run(
          keys.map((key) => ['set', key, 1]),
          undefined,
          60_000,
        ),
      ).not.to.throw();
    });

    it('does not count the time in which a busy machine ran other programs', () => {
      slowDown();
      replace(process, 'cpuUsage', { value: () => ({ user: 1_000, system: 0 }) });
      expect(() => run([...keys.map((key) => ['set', key, 1]), ['eval', 'return tonumber(1)', 0]])).not.to.throw();
    });
  });
});
