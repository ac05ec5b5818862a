import { expect } from 'chai';
import { type RedisPyTests, redisPyTests, runRedisPyTests } from '../support/conformance/redis-py.ts';
import { findRedis, Redis } from '../support/judges/redis-server.ts';
import { orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { Unavailable } from '../support/kafka/unavailable.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

/** Those of redis-py's tests that use only commands which a node has. */
const tests: Readonly<Record<string, string>> = {
  'test_commands.py::TestRedisCommands': `
    get_and_set mget mset set_nx set_xx set_px set_px_timedelta set_ex set_ex_str set_ex_timedelta set_multipleoptions
    set_keepttl set_get setnx delete delete_with_multiple_keys delitem unlink unlink_with_multiple_keys exists exists_contains
    incr incrby decr decrby
    expire expire_option_nx expire_option_xx expire_option_gt expire_option_lt
    pexpire pexpire_timedelta_is_exact pexpire_option_nx pexpire_option_xx pexpire_option_gt pexpire_option_lt
    ttl ttl_nokey pttl pttl_no_key
    append getdel getex getrange getset incrbyfloat msetnx psetex rename renamenx setex setrange strlen substr copy
    expireat_unixtime pexpireat_unixtime expiretime pexpiretime
    hget_and_hset hset_with_multi_key_values hdel hexists hgetall hincrby hincrbyfloat hkeys hlen hmget hsetnx hvals hstrlen hscan
    hrandfield keys scan scan_iter dbsize randomkey
    client_id client_getname client_setname client_trackinginfo client_tracking
    config_get echo info info_with_custom_callback info_multi_sections ping quit select`,
  'test_commands.py::TestBinarySave': 'binary_get_set',
  'test_encoding.py::TestEncoding': `
    simple_encoding simple_encoding_and_decoding memoryview_encoding memoryview_encoding_and_decoding`,
  'test_encoding.py::TestEncodingErrors': 'ignore replace',
  'test_encoding.py::TestCommandsAreNotEncoded': 'basic_command',
  'test_encoding.py::TestInvalidUserInput': 'boolean_fails none_fails user_type_fails',
  'test_pipeline.py::TestPipeline': `
    pipeline_no_transaction_watch pipeline_no_transaction_watch_failure watch_succeed watch_failure unwatch transaction_callable
    pipeline_is_true pipeline_no_transaction exec_error_in_no_transaction_pipeline
    exec_error_in_no_transaction_pipeline_unicode_command exec_error_in_pipeline_truncated`,
  // Redis skips them before version 7.4.
  'test_cache.py::TestCache': `
    get_from_given_cache numeric_key_is_invalidated get_from_default_cache
    cache_invalidate_all_related_responses the_tracking_mode_reaches_the_server`,
};
const names = Object.entries(tests).flatMap(([group, list]) =>
  list
    .trim()
    .split(/\s+/)
    .map((name) => `${group}::test_${name}`),
);

/** These pass on Redis and fail on a node. docs/REDIS.md names each difference. */
const differing: readonly string[] = [
  // There is no REDIRECT.
  'test_client_tracking',
  // CONFIG GET returns no settings.
  'test_config_get',
  // There is only database 0.
  'test_select',
];

describe("redis-py's own tests", function () {
  this.timeout(400_000);
  let suite: RedisPyTests;
  let redis: Redis;
  let node: NodeProcess;
  const port = freePort();

  before(async function () {
    suite = await orSkip(this, redisPyTests());
    const programs = await findRedis();
    redis = await orSkip(this, programs ? Redis.start(programs) : Promise.reject(new Unavailable('there is no Redis')));
    const { brokerList } = await sharedKafka(this);
    const table = { BROKER_LIST: brokerList, KAFKA_TOPIC: freshTopicName('redis-py') };
    node = await NodeProcess.start({ ...table, REDIS_PORT: String(await port), REDIS_ALLOW_FLUSH: 'true' });
    await node.ready();
  });

  after(async () => {
    await node?.kill();
    await redis?.stop();
  });

  it('pass on a node as on Redis, except for the known differences', async () => {
    const onRedis = await runRedisPyTests(suite, names, redis.port);
    expect(
      names.filter((name) => onRedis.outcomes.get(name) === 'failed'),
      onRedis.output.slice(-4_000),
    ).to.deep.equal([]);
    expect(onRedis.outcomes.size, onRedis.output.slice(-4_000)).to.be.greaterThan(50);
    const onNode = await runRedisPyTests(suite, names, await port);
    const others = names
      .filter((name) => onNode.outcomes.get(name) !== 'passed')
      .map((name) => name.split('::').at(-1));
    expect(others.sort(), onNode.output.slice(-20_000)).to.deep.equal([...differing].sort());
  });
});
