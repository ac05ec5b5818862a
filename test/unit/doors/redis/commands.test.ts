import { expect } from 'chai';
import { outcomeUnknown } from '../../../../src/runtime/errors.ts';
import { AccessFile, tokenOf } from '../../../support/nodes/access-file.ts';
import { type RedisClient, RedisRig } from '../../../support/redis/redis-rig.ts';
import { idle } from '../../../support/until.ts';

const ok = '+OK';
const nil = '$-1';
const bulk = (text: string) => `$${text.length}\r\n${text}`;
const list = (...texts: string[]) => [`*${texts.length}`, ...texts.map(bulk)].join('\r\n');

describe('Redis commands', () => {
  let rig: RedisRig;
  let client: RedisClient;
  const ask = (...args: (string | number)[]) => client.ask(...args);
  const start = async (options?: Parameters<typeof RedisRig.start>[0]) => {
    rig = await RedisRig.start(options);
    client = await rig.client();
  };
  afterEach(() => rig.stop());

  describe('on values', () => {
    beforeEach(() => start({ partitions: 3, isMsetAtomic: false }));

    it('SET and GET any bytes', async () => {
      expect(await client.ask('SET', 'k', Buffer.from([0, 13, 10, 255]))).to.equal(ok);
      expect(await ask('get', 'k')).to.equal('$4\r\n\0\r\n\xff');
      expect(await ask('GET', 'none')).to.equal(nil);
      expect(rig.replica.store.get(Buffer.from('k'), 0)?.value).to.deep.equal(Buffer.from([0, 13, 10, 255]));
    });

    it('SET with NX, XX and GET', async () => {
      expect(await ask('SET', 'k', 1, 'XX')).to.equal(nil);
      expect(await ask('SET', 'k', 1, 'NX')).to.equal(ok);
      expect(await ask('SET', 'k', 2, 'NX')).to.equal(nil);
      expect(await ask('SETNX', 'k', 2)).to.equal(':0');
      expect(await ask('SETNX', 'k2', 2)).to.equal(':1');
      expect(await ask('SET', 'k', 3, 'XX', 'GET')).to.equal(bulk('1'));
      expect(await ask('SET', 'k', 4, 'NX', 'GET')).to.equal(bulk('3'));
      expect(await ask('SET', 'new', 5, 'GET')).to.equal(nil);
      expect(await ask('MGET', 'k', 'new')).to.equal(list('3', '5'));
    });

    it('expire them, and keep the time that is left only if told so', async () => {
      expect(await ask('SET', 'k', 1, 'EX', 10)).to.equal(ok);
      expect(await ask('TTL', 'k')).to.equal(':10');
      expect(await ask('SET', 'k', 2, 'KEEPTTL')).to.equal(ok);
      expect(await ask('INCR', 'k')).to.equal(':3');
      expect(await ask('PTTL', 'k')).to.equal(':10000');
      expect(await ask('PERSIST', 'k')).to.equal(':1');
      expect(await ask('PERSIST', 'k')).to.equal(':0');
      expect(await ask('TTL', 'k')).to.equal(':-1');
      expect(await ask('PEXPIRE', 'k', 1_500)).to.equal(':1');
      expect(await ask('EXPIRE', 'none', 1)).to.equal(':0');
      expect(await ask('PEXPIRE', 'k', 1_500, 'NX')).to.equal(':0');
      expect(await ask('PEXPIRE', 'k', 1_400, 'GT')).to.equal(':0');
      expect(await ask('PEXPIRE', 'k', 1_500, 'LT', 'XX')).to.equal(':0');
      expect(await ask('PEXPIRE', 'k', 1_400, 'LT')).to.equal(':1');
      expect(await ask('EXPIRE', 'none', 1, 'NX')).to.equal(':0');
      await rig.replica.clock.pass(1_600);
      expect(await ask('TTL', 'k')).to.equal(':-2');
      expect(await ask('GET', 'k')).to.equal(nil);
      await ask('SET', 'k', 1, 'PX', 100);
      expect(await ask('SET', 'k', 1)).to.equal(ok);
      expect(await ask('TTL', 'k')).to.equal(':-1');
      expect(await ask('EXPIRE', 'k', -1)).to.equal(':1');
      expect(await ask('EXISTS', 'k')).to.equal(':0');
    });

    it('draw each field of a hash once, or many times with a negative count', async () => {
      await ask('HSET', 'h', 'a', 1, 'b', 2, 'c', 3);
      const draw = async (count: number) => (await ask('HRANDFIELD', 'h', count)).match(/[abc]/g);
      expect(await draw(5)).to.have.members(['a', 'b', 'c']);
      expect(new Set(await draw(2)).size).to.equal(2);
      expect(await draw(-200))
        .to.have.length(200)
        .and.include.members(['a', 'b', 'c']);
      expect(await ask('HRANDFIELD', 'h', -10_001)).to.match(/^-ERR value is out of range/);
    });

    it('count keys that EXISTS and DEL find', async () => {
      expect(await ask('MSET', 'a', 1, 'b', 2, 'a', 3)).to.equal(ok);
      expect(await ask('GET', 'a')).to.equal(bulk('3'));
      expect(await ask('EXISTS', 'a', 'a', 'b', 'c')).to.equal(':3');
      expect(await ask('TYPE', 'a')).to.equal('+string');
      expect(await ask('DEL', 'a', 'a', 'c')).to.equal(':1');
      expect(await ask('UNLINK', 'b')).to.equal(':1');
      expect(await ask('TYPE', 'a')).to.equal('+none');
      expect(await ask('DBSIZE')).to.equal(':0');
    });

    it('add whole numbers of 64 bits, and refuse everything else', async () => {
      expect(await ask('DECRBY', 'n', 5)).to.equal(':-5');
      expect(await ask('INCRBY', 'n', '9223372036854775807')).to.equal(':9223372036854775802');
      expect(await ask('INCRBY', 'n', 6)).to.match(/^-ERR .*overflow/);
      expect(await ask('DECR', 'n')).to.equal(':9223372036854775801');
      await ask('SET', 'text', '1.5');
      for (const reply of [await ask('INCR', 'text'), await ask('INCRBY', 'n', 'x'), await ask('INCRBY', 'n', ' 1')]) {
        expect(reply).to.equal('-ERR value is not an integer or out of range');
      }
      expect(await ask('GET', 'text')).to.equal(bulk('1.5'));
    });

    it('lose no increment when clients of several servers add to the same value', async () => {
      expect(await ask('INCR', 'n')).to.equal(':1');
      const clients = await Promise.all([rig.server, rig.other, rig.server, rig.other].map((each) => rig.client(each)));
      // Until the first sum is applied, the other server reads the old value.
      await rig.replica.log.holdReader();
      const sums = clients.map((one) => one.ask('INCR', 'n'));
      await idle();
      rig.replica.log.releaseReader();
      expect(await Promise.all(sums)).to.have.members([':2', ':3', ':4', ':5']);
    });

    it('decide by the latest value, also if the node has not read it yet', async () => {
      await rig.replica.log.holdReader();
      rig.replica.write('k', '5');
      const old = ask('SET', 'k', 6, 'XX', 'GET');
      await idle();
      rig.replica.log.releaseReader();
      expect(await old).to.equal(bulk('5'));
      expect(await ask('GET', 'k')).to.equal(bulk('6'));
    });

    it('say that the fate of a write is unknown, and never that it was made or not', async () => {
      rig.table.writes.submit = (writes, _wait, onEnded) => onEnded(outcomeUnknown(), 0, writes.length);
      rig.table.writes.execute = () => Promise.reject(outcomeUnknown());
      const writes = [
        ['SET', 'k', 1],
        ['SET', 'k', 1, 'NX'],
        ['SET', 'k', 1, 'GET'],
        ['SETNX', 'k', 1],
        ['MSET', 'k', 1, 'l', 2],
        ['INCR', 'k'],
        ['DEL', 'k'],
        ['EXPIRE', 'k', -1],
      ];
      for (const write of writes) {
        expect(await ask(...write), write.join(' ')).to.match(/^-ERR write_outcome_unknown: .*may take effect/);
      }
    });
  });

  describe('MSET', () => {
    const tooLarge = 'x'.repeat(101);

    it('sets each key by itself with REDIS_ATOMIC_MSET=false, whether or not the table has owners', async () => {
      await start({ isMsetAtomic: false, valueBytesMax: 100 });
      expect(await ask('MSET', 'a', 1, 'b', 1)).to.equal(ok);
      expect(rig.table.writes.agreement.terms).to.equal(undefined);
      expect(await ask('INCR', 'a')).to.equal(':2');
      expect(await ask('MSET', 'a', 3, 'b', tooLarge)).to.match(/^-ERR value_too_large: .*1 of 2 keys failed/);
      expect(await ask('MGET', 'a', 'b')).to.equal(list('3', '1'));
    });

    it('sets all keys or none, also as the first write of a table', async () => {
      await start({ partitions: 3, valueBytesMax: 100 });
      const keys = [...'abcdefgh'];
      const [a, b] = keys.filter((key) => rig.table.homeOf(Buffer.from(key)) === rig.table.homeOf(Buffer.from('a')));
      expect(await ask('MSET', a!, 1, b!, tooLarge)).to.match(/^-ERR value_too_large/);
      expect(await ask('MSET', ...keys.flatMap((key) => [key, 1]))).to.match(/^-CROSSSLOT /);
      expect(await ask('MSET', ...Array.from({ length: 1_001 }, (_, i) => [i, 1]).flat())).to.include('up to 1000');
      expect(await ask('DBSIZE')).to.equal(':0');
      expect(await ask('MSET', a!, 1, b!, 2)).to.equal(ok);
      expect(await ask('MGET', a!, b!)).to.equal(list('1', '2'));
    });
  });

  describe('after a refused SELECT', () => {
    const refused = /^-ERR This connection has selected a database that does not exist/;

    beforeEach(async () => {
      await start();
      await ask('SET', 'session', 'kept');
    });

    it('use no key until the client selects database 0', async () => {
      expect(await ask('SELECT', 1)).to.match(/^-ERR DB index is out of range/);
      const commands = ['GET session', 'MGET session', 'SET session 1', 'SETEX session 9 1', 'DEL session', 'FLUSHDB'];
      for (const command of [...commands, 'FLUSHALL', 'SCAN 0', 'KEYS *', 'DBSIZE', 'EVAL return 1 session']) {
        expect(await ask(...command.split(' ')), command).to.match(refused);
      }
      expect(await ask('MULTI')).to.equal(ok);
      expect(await ask('DEL', 'session')).to.match(refused);
      expect(await ask('EXEC')).to.match(/^-EXECABORT/);
      expect(await ask('PING')).to.equal('+PONG');
      expect(await ask('SELECT', 0)).to.equal(ok);
      expect(await ask('GET', 'session')).to.equal(bulk('kept'));
    });

    it('run nothing of the transaction that has it', async () => {
      for (const command of ['MULTI', 'SELECT 1', 'DEL session', 'SELECT 0']) await ask(...command.split(' '));
      expect(await ask('EXEC')).to.match(/^-EXECABORT/);
      await ask('SELECT', 0);
      expect(await ask('GET', 'session')).to.equal(bulk('kept'));
    });
  });

  describe('that scan', () => {
    beforeEach(async () => {
      await start({ partitions: 3, isMsetAtomic: false });
      const pairs = Array.from({ length: 25 }, (_, i) => [`key:${i}`, i]).flat();
      await ask('MSET', ...pairs, 'other', 1, 'a*c', 1, 'abc', 1);
    });

    async function scanAll(...options: (string | number)[]): Promise<string[]> {
      const found: string[] = [];
      let cursor = '0';
      do {
        const [, , next, , ...keys] = (await ask('SCAN', cursor, ...options)).split('\r\n');
        found.push(...keys.filter((_, i) => i % 2 === 1));
        cursor = next!;
      } while (cursor !== '0');
      return found;
    }

    it('find every key once, or those that match', async () => {
      const all = await scanAll();
      expect(new Set(all).size).to.equal(28);
      expect(all).to.have.length(28);
      expect(await scanAll('COUNT', 3, 'MATCH', 'key:1?')).to.have.length(10);
      expect(await scanAll('MATCH', '*e[a-r]*')).to.deep.equal(['other']);
      expect(await ask('KEYS', 'a\\*c')).to.equal(list('a*c'));
      expect(await ask('KEYS', '[^ko]*')).to.equal(list('a*c', 'abc'));
      expect(await ask('DBSIZE')).to.equal(':28');
    });

    it('draw each key that has a value, and no other, also among many deleted ones', async () => {
      const draw = async (times: number) => {
        const replies = new Set<string>();
        for (let i = 0; i < times; i += 1) replies.add(await ask('RANDOMKEY'));
        return [...replies];
      };
      const many = Array.from({ length: 4_000 }, (_, i) => `key:${i}`);
      await ask('DEL', ...many.slice(0, 25), 'other');
      expect(await draw(40)).to.have.members([bulk('a*c'), bulk('abc')]);
      await ask('MSET', ...many.flatMap((key) => [key, 1]));
      await ask('DEL', ...many);
      expect(await draw(40)).to.have.members([bulk('a*c'), bulk('abc')]);
      await ask('DEL', 'a*c', 'abc');
      expect(await draw(1)).to.deep.equal([nil]);
    });

    it('refuse a cursor that they do not know, and options that they do not have', async () => {
      expect(await ask('SCAN', 123)).to.match(/^-ERR invalid cursor/);
      expect(await ask('SCAN', 0, 'SORT', 'string')).to.equal('-ERR syntax error');
      expect(await ask('SCAN', 0, 'COUNT', 0)).to.equal('-ERR syntax error');
    });

    it('take no long time for any pattern', async () => {
      await ask('SET', 'a'.repeat(5_000), 1);
      expect(await ask('KEYS', `${'*a'.repeat(400)}b`)).to.equal('*0');
    });
  });

  describe('on the connection', () => {
    it('answer what clients ask first', async () => {
      await start();
      expect(await ask('CLIENT', 'SETINFO', 'LIB-NAME', 'test')).to.equal(ok);
      expect(await ask('COMMAND')).to.include(`${bulk('mset')}\r\n:-3\r\n*1\r\n+write\r\n:1\r\n:-1\r\n:2`);
      expect(await ask('COMMAND', 'DOCS')).to.match(/^-ERR unknown subcommand/);
      expect(await ask('INFO')).to.match(/redis_version:7.*loading:0/s);
      expect(await ask('SELECT', 0)).to.equal(ok);
      expect(await ask('HELLO', 4)).to.match(/^-NOPROTO/);
      expect(await ask('HELLO', 3, 'SETNAME', 'me')).to.match(/^%7\r\n.*version\r\n\$5\r\n7\.4\.0\r\n/s);
      expect(await ask('CLIENT', 'GETNAME')).to.equal(bulk('me'));
      expect(await ask('GET', 'none')).to.equal('_');
      expect(await ask('CONFIG', 'GET', '*')).to.equal('%0');
    });

    it('refuse what the node does not have', async () => {
      await start();
      expect(await ask('SADD', 'a', 'b')).to.equal("-ERR unknown command 'SADD', with args beginning with: 'a' 'b' ");
      expect(await ask('CLIENT', 'KILL', 'ID', 1)).to.match(/^-ERR unknown subcommand/);
      expect(await ask('GET')).to.equal("-ERR wrong number of arguments for 'get' command");
      expect(await ask('SET', 'k', 1, 'EX', 0)).to.match(/^-ERR invalid expire time/);
      expect(await ask('AUTH', 'token')).to.match(/^-ERR .*without any password configured/);
      expect(await ask('GET', 'k')).to.equal(nil);
    });

    it('tell in INFO how many values will expire', async () => {
      await start();
      await ask('SET', 'a', 1, 'EX', 1_000);
      await ask('SET', 'b', 1, 'EX', 3_000);
      await ask('SET', 'c', 1);
      await rig.replica.clock.pass(2_000);
      await idle();
      expect(await ask('INFO', 'keyspace')).to.include('db0:keys=3,expires=2,avg_ttl=1998000\r');
    });

    it('delete all keys of a topic only if an option allows it', async () => {
      await start();
      await ask('MSET', 'a', 1, 'b', 2);
      expect(await ask('FLUSHDB')).to.match(/^-ERR .*REDIS_ALLOW_FLUSH=true/);
      expect(await ask('INFO', 'keyspace')).to.include('db0:keys=2,');
      await rig.stop();
      await start({ allowsFlush: true });
      await ask('MSET', 'a', 1, 'b', 2);
      expect(await ask('FLUSHDB', 'ASYNC')).to.equal(ok);
      expect(await ask('DBSIZE')).to.equal(':0');
    });

    it('refuse writes to a node that takes none', async () => {
      await start({ readOnly: true });
      expect(await ask('SET', 'k', 1)).to.match(/^-READONLY read_only: /);
    });

    it('need a token if the node has an access file, and give its rights', async () => {
      const file = new AccessFile({ shop: ['read', 'write:test/shop:'], report: ['read:test/shop:'] });
      try {
        await start({ accessFile: file.path });
        expect(await ask('GET', 'k')).to.match(/^-NOAUTH /);
        expect(await ask('PING')).to.match(/^-NOAUTH /);
        expect(await ask('HELLO', 3)).to.match(/^-NOAUTH /);
        expect(await ask('AUTH', 'wrong')).to.match(/^-WRONGPASS /);
        expect(await ask('AUTH', 'report', tokenOf('shop'))).to.match(/^-WRONGPASS /);
        expect(await ask('AUTH', tokenOf('shop'))).to.equal(ok);
        expect(await ask('SET', 'shop:1', 1)).to.equal(ok);
        expect(await ask('SET', 'k', 1)).to.match(/^-NOPERM /);
        expect(await ask('MSET', 'shop:2', 1, 'k', 1)).to.match(/^-NOPERM /);
        expect(await ask('EVAL', 'return 1', 2, 'shop:1', 'k')).to.match(/^-NOPERM /);
        expect(await ask('RENAME', 'shop:1', 'k')).to.match(/^-NOPERM /);
        expect(await ask('FLUSHDB')).to.match(/^-NOPERM /);
        expect(await ask('HELLO', 2, 'AUTH', 'default', tokenOf('report'))).to.match(/^\*14\r\n/);
        expect(await ask('MGET', 'shop:1', 'shop:2')).to.equal(`*2\r\n${bulk('1')}\r\n${nil}`);
        expect(await ask('INCR', 'shop:1')).to.match(/^-NOPERM /);
        expect(await ask('KEYS', 'shop:*')).to.equal(list('shop:1'));
        expect(await ask('KEYS', '*')).to.match(/^-NOPERM /);
        expect(await ask('DBSIZE')).to.match(/^-NOPERM /);
        expect(await ask('RANDOMKEY')).to.match(/^-NOPERM /);
        expect(await ask('INFO')).not.to.include('db0');
        expect(await ask('EVAL_RO', 'return redis.call("get", KEYS[1])', 1, 'k')).to.match(/^-NOPERM /);
      } finally {
        file.remove();
      }
    });
  });
});
