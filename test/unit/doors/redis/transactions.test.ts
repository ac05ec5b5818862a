import { expect } from 'chai';
import { defaultTransactionMsMax } from '../../../../src/doors/redis/data/keyspace.ts';
import { AccessFile, tokenOf } from '../../../support/nodes/access-file.ts';
import { type RedisClient, RedisRig, type RedisRigOptions } from '../../../support/redis/redis-rig.ts';

type Words = readonly (string | number | Buffer)[];

describe('Redis transactions, scripts and hashes', () => {
  let rig: RedisRig;
  let client: RedisClient;
  const ask = (...args: Words) => client.ask(...args);
  const start = async (options?: RedisRigOptions) => {
    rig = await RedisRig.start(options);
    client = await rig.client();
  };
  const multi = async (...commands: Words[]) => {
    for (const command of [['MULTI'], ...commands]) client.send(...command);
    return (await ask('EXEC'))
      .split('\r\n')
      .slice(commands.length + 1)
      .join(' ');
  };
  const records = async () => (await rig.replica.log.inner.ends())[0]!.end;
  const stored = (key: string) => rig.replica.store.get(Buffer.from(key), 0);
  const sets = [...'abcdef'].map((key) => ['SET', key, 1]);
  afterEach(() => rig.stop());

  it('write one record for each key that has changed', async () => {
    await start();
    await ask('INCR', 'n');
    const before = await records();
    const replies = await multi(
      ['INCR', 'n'],
      ['INCR', 'n'],
      ['SET', 't', 1],
      ['DEL', 't'],
      ['SELECT', 0],
      ['GET', 'n'],
    );
    expect(replies).to.equal('*6 :2 :3 +OK :1 +OK $1 3');
    expect(await records()).to.equal(before + 1);
  });

  it('write nothing if a value is too large, or a command cannot be queued', async () => {
    await start({ valueBytesMax: 10 });
    expect(await multi(['SET', 'a', 1], ['SET', 'b', 'x'.repeat(11)])).to.match(/^-ERR value_too_large/);
    expect(await multi(['SET', 'a', 1], ['SET', 'b', 'x'.repeat(70_000)])).to.match(/^-EXECABORT/);
    expect(await multi(['SET', 'a', 1], ['KEYS', '*'])).to.match(/^-EXECABORT/);
    expect(await ask('EXISTS', 'a', 'b')).to.equal(':0');
  });

  it('notice a watched key that was changed, or set and deleted, at another server', async () => {
    await start();
    const other = await rig.client(rig.other);
    await ask('WATCH', 'k');
    await other.ask('SET', 'k', 1);
    await other.ask('DEL', 'k');
    expect(await multi(['SET', 'a', 1])).to.equal('*-1');
    await ask('WATCH', 'k');
    expect(await multi(['SET', 'k', 1])).to.equal('*1 +OK');
    await ask('WATCH', 'k');
    rig.replica.write('k', '1');
    expect(await multi(['SET', 'a', 1])).to.equal('*-1');
    expect(await ask('EXISTS', 'a')).to.equal(':0');
  });

  it('notice a watched key that was set and deleted, also if its tombstone was dropped for memory', async () => {
    await start();
    const { store, replica, clock } = rig.replica;
    await ask('WATCH', 'k');
    await ask('SET', 'k', 1);
    await ask('DEL', 'k');
    const limits = { before: replica.positions, nowMs: clock.nowMs(), entriesMax: 10, countMax: 10 };
    store.forget({ ...limits, isNeeded: () => false });
    expect(store.size.tombstones).to.equal(0);
    expect(await multi(['SET', 'a', 1])).to.equal('*-1');
    await ask('WATCH', 'k');
    expect(await multi(['SET', 'a', 1])).to.equal('*1 +OK');
  });

  it('run after WATCH of a value that had expired, but not if one has come and expired since', async () => {
    await start();
    const { clock } = rig.replica;
    const sweep = async () => {
      for (let i = 0; i < 20 && stored('k') !== undefined; i += 1) await clock.pass(2_000);
      expect(stored('k')).to.equal(undefined);
    };
    await ask('SET', 'k', 1, 'PX', 50);
    await clock.pass(60);
    await ask('WATCH', 'k');
    await sweep();
    expect(await multi(['SET', 'a', 1])).to.equal('*1 +OK');
    await ask('WATCH', 'k');
    await ask('SET', 'k', 1, 'PX', 50);
    await sweep();
    expect(await multi(['SET', 'a', 1])).to.equal('*-1');
  });

  it('write no tombstone for a WATCH of a key that the token may not read', async () => {
    const file = new AccessFile({ shop: ['read:test/shop:'], all: ['read:test', 'write:test'] });
    try {
      await start({ accessFile: file.path });
      await ask('AUTH', tokenOf('all'));
      expect(await ask('SET', 'k', 1, 'PX', 50)).to.equal('+OK');
      await rig.replica.clock.pass(60);
      await ask('AUTH', tokenOf('shop'));
      expect(await ask('WATCH', 'k')).to.match(/^-NOPERM/);
      expect(stored('k')?.latin1).to.equal('1');
    } finally {
      file.remove();
    }
  });

  it('count no expired value after a flush', async () => {
    await start({ allowsFlush: true });
    await ask('SET', 'k', 1, 'PX', 50);
    await rig.replica.clock.pass(60);
    await ask('FLUSHDB');
    expect(await ask('DBSIZE')).to.equal(':0');
  });

  it('write as many hashes with an expiry as a transaction may have keys', async () => {
    await start();
    const keys = Array.from({ length: 1_000 }, (_, i) => `h${i}`);
    const commands = keys.flatMap((key) => [
      ['HSET', key, 'a', 'b'],
      ['PEXPIREAT', key, 999_999_999_999_999],
    ]);
    expect(await multi(...commands)).to.equal(`*2000${' :1'.repeat(2_000)}`);
  });

  it('keep a copy of a hash apart from later changes', async () => {
    await start();
    await multi(
      ['HSET', 'a', 'f', 1],
      ['COPY', 'a', 'b'],
      ['HSET', 'b', 'g', 2],
      ['RENAME', 'b', 'c'],
      ['HSET', 'a', 'h', 3],
    );
    expect([stored('a')?.latin1, stored('c')?.latin1]).to.deep.equal(['{"f":"1","h":"3"}', '{"f":"1","g":"2"}']);
  });

  it('do not run after a WATCH that failed', async () => {
    await start();
    expect(await ask('WATCH', '')).to.match(/^-ERR key_empty/);
    expect(await multi(['SET', 'a', 1])).to.equal('*-1');
  });

  it('refuse keys in several partitions, unless they are only read or an option allows it', async () => {
    await start({ partitions: 3 });
    expect(await multi(...sets)).to.match(/^-CROSSSLOT .*\{tag\}/);
    expect(await multi(['EXISTS', ...'abcdef'], ['GET', 'a'])).to.equal('*2 :0 $-1');
    await rig.stop();
    await start({ partitions: 3, splitsTransactions: true });
    const replies = await multi(...sets, ['DEL', ...'bcdef'], ['INCR', 'a'], ['INCR', 'f']);
    expect(replies).to.equal(`*9 ${'+OK '.repeat(6)}:5 :2 :1`);
  });

  it('read on a node that takes no writes', async () => {
    await start({ readOnly: true });
    expect(await multi(['GET', 'a'], ['PING'])).to.equal('*2 $-1 +PONG');
  });

  const beyond: Record<string, RegExp> = {
    'while true do pcall(function() while true do end end) end': /ran for more than/,
    'return string.find(string.rep("a", 5000), ".-.-.-.-.-b")': /ran for more than/,
    'local s = string.rep("x", 1e3):rep(1e3) for i = 1, 1e4 do pcall(function() KEYS[i] = s .. i end) end':
      /bytes of memory|ran for more than/,
    'return string.find(("a"):rep(40), ("a?"):rep(40) .. ("a"):rep(40) .. "b")': /ran for more than/,
    'while true do string.rep("", 2 ^ 31 - 1) end': /ran for more than/,
    'local s = ("x"):rep(1e3):rep(5e3) while true do local _ = s .. s end': /bytes of memory|ran for more than/,
    'coroutine.wrap(function() while true do redis.pcall("get", KEYS[1]) end end)()': /ran for more than/,
    'local s, t = ("x"):rep(1e3):rep(1e3), {} for i = 1, 70 do t[i] = s end redis.pcall("ping", unpack(t))':
      /command of the script has more than/,
    'redis.call("set", KEYS[1], ("x"):rep(1e3):rep(5e3)) redis.pcall("hlen", KEYS[1])': /cannot be read as a hash/,
    'local t = {} t[1] = t return t': /nested more than/,
    'return {1, {double = 1.5}}': /cannot return \{double=/,
  };
  for (const [script, reason] of Object.entries(beyond)) {
    it(`stop a script and write nothing: ${script.slice(0, 50)}`, async () => {
      // Only a script that may run out of time gets the real limit.
      await start(reason.test('ran for more than') ? { transactionMsMax: defaultTransactionMsMax } : {});
      const reply = await ask('EVAL', `redis.call('set', KEYS[1], 1) ${script}`, 1, 'k');
      expect(reply).to.match(reason).and.include('Nothing was written');
      expect(await ask('EXISTS', 'k')).to.equal(':0');
      // Both servers use the same interpreter, which must still work.
      const patient = await rig.client(rig.other);
      expect(await patient.ask('EVAL', 'return redis.call("exists", KEYS[1])', 1, 'k')).to.equal(':0');
    });
  }

  it('keep a script from the machine, from other keys and from other scripts', async () => {
    await start();
    for (const name of ['os', 'io', 'debug', 'package', 'require', 'loadstring', 'dofile', 'getfenv', 'print']) {
      expect(await ask('EVAL', `return ${name}`, 0)).to.include(`nonexistent global variable '${name}'`);
    }
    expect(await ask('EVAL', '\x1bLua', 0)).to.include('compiled code is not taken');
    expect(await ask('EVAL', 'return redis.call("get", "other")', 1, 'k')).to.include('not in KEYS');
    expect(await multi(['SET', 'other', 1], ['EVAL', 'return redis.call("get", "other")', 0])).to.include(
      'not in KEYS',
    );
    await ask('EVAL', 'string.len = nil redis.call = nil rawset(_G, "x", 1) getmetatable("").__index = nil', 0);
    expect(await ask('EVAL', 'return string.len(redis.call("echo", ("ab"):upper()))', 0)).to.equal(':2');
    const draw = 'local drawn = tostring(math.random()) math.randomseed(1) return drawn';
    expect(new Set([await ask('EVAL', draw, 0), await ask('EVAL', draw, 0), await ask('EVAL', draw, 0)]).size).to.equal(
      3,
    );
    expect(await ask('EVAL', 'return x', 0)).to.include('nonexistent global');
  });

  it('store a hash as a JSON object, with any bytes', async () => {
    await start();
    await ask('HSET', 'h', 'name', 'Müller', 2, 'base64:x', Buffer.from([255]), Buffer.from([0, 254]));
    expect(stored('h')).to.include({ contentType: 'application/vnd.bitacora.hash.v1+json' });
    expect(stored('h')!.value.toString()).to.equal(
      '{"name":"Müller","2":"base64:YmFzZTY0Ong=","base64:/w==":"base64:AP4="}',
    );
    expect(await ask('HMGET', 'h', 2, Buffer.from([255]))).to.equal('*2\r\n$8\r\nbase64:x\r\n$2\r\n\0\xfe');
    expect(await ask('GET', 'h')).to.match(/^-WRONGTYPE/);
    await ask('SET', 's', 1);
    expect(await ask('SCAN', 0, 'TYPE', 'hash')).to.equal('*2\r\n$1\r\n0\r\n*1\r\n$1\r\nh');
  });

  it('read the fields of JSON that others wrote, which stays a string', async () => {
    await start();
    await ask('SET', 'row', '{"id": 9007199254740993, "note": null, "tags": ["a"], "code": "base64:x"}');
    const all = (await ask('HGETALL', 'row')).split('\r\n').filter((line) => !/^[*$]/.test(line));
    expect(all).to.deep.equal(['id', '9007199254740993', 'tags', '["a"]', 'code', 'base64:x']);
    expect(await ask('TYPE', 'row')).to.equal('+string');
    expect(await ask('HSET', 'row', 'id', 1)).to.match(/^-WRONGTYPE/);
  });
});
