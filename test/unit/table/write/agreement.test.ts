import { expect } from 'chai';
import { addOperation as add } from '../../../../src/doors/redis/operations.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { sideSettings } from '../../../../src/kafka/side-topic.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { fenceKey, homesKey } from '../../../../src/table/protocol/old-records.ts';
import { agreementRecord, withOrigin } from '../../../../src/table/protocol/side-records.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { type OwnerNode, ownerNodes } from '../../../support/rigs/owner-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';
import { until } from '../../../support/until.ts';

const jsonOf = (fields: object): Buffer => Buffer.from(JSON.stringify(fields));

describe('the agreement of owners', () => {
  let topic: MemoryLog;
  let side: MemoryLog;
  let nodes: OwnerNode[];
  let node: OwnerNode;

  const bytes = (text: string) => Buffer.from(text);
  /** Its home is one of the partitions that are added to three. */
  const moving = ['a', 'b', 'c', 'd', 'e', 'f'].find((key) => partitioners.murmur2(bytes(key), 6) >= 3)!;
  const incr = async (at = node, key = moving) => {
    const { result, records } = await at.table.writes.execute(add, { key: bytes(key), amount: 1n }, 'applied');
    return { count: Number(result), partition: records[0]!.partition };
  };
  const ours = () => topic.keys.filter((key) => key.startsWith('\0'));
  const inSide = ({ key, value }: { key: Buffer; value: Buffer }) => side.appendForeign(0, key, value, Date.now());

  async function start(count = 2): Promise<void> {
    ({ topic, nodes } = await ownerNodes(count, 3));
    node = nodes[0]!;
    side = topic.beside('-members');
  }

  async function grow(): Promise<void> {
    topic.addPartitions(3);
    await until(() => nodes.every(({ replica }) => replica.partitions === 6));
  }

  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  it('is not made by plain writes, which need no side topic', async () => {
    await start();
    await putIn(node.table, bytes('k'), bytes('v'), { wait: 'applied' });
    expect([await side.describe(), topic.epochs.size]).to.deep.equal([undefined, 0]);
  });

  it('is the first proposal, whatever a paused node proposes later or for another topic', async () => {
    await start();
    const { partition } = await incr();
    inSide(agreementRecord(undefined, 'active', { generation: 1, partitioner: 'crc32', partitions: 2 }));
    inSide(agreementRecord('other-id', 'active', { generation: 9, partitioner: 'crc32', partitions: 2 }));
    expect(await incr(nodes[1])).to.deep.equal({ count: 2, partition });
    expect(nodes[1]!.homes.agreed).to.include({ partitioner: 'murmur2', partitions: 3 });
  });

  it('does not wait for the markers of another Kafka that has no topic ids', async () => {
    await start(1);
    await side.create(sideSettings);
    node.log.side.describedAs = { clusterId: 'here' };
    const moved = { generation: 2, partitioner: 'murmur2', partitions: 3, markers: [900, 900, 900] } as const;
    const { key, value } = agreementRecord(undefined, 'active', moved);
    inSide({ key, value: withOrigin(value, { clusterId: 'there' }) });
    expect((await incr()).count).to.equal(1);
  });

  it('takes no owner from an old record that another producer has copied', async () => {
    await start(1);
    const owner = { producerId: 1_000, producerEpoch: 500, node: 'there:1' };
    const record = { partition: 1, offset: 0, timestampMs: 0, key: fenceKey(1), value: jsonOf(owner) };
    const { records } = node.homes;
    for (const producerId of [-1, 1_000]) {
      records.applied(record, 3, { producerId, producerEpoch: 0 });
      records.resumed(records.toText());
      expect([records.fence(1), records.all.length]).to.deep.equal([undefined, 1]);
    }
    records.applied(record, 3, owner);
    expect(records.fence(1)).to.include(owner);
  });

  it('stays when partitions are added, and follows them after a rehome without losing a count', async () => {
    await start(3);
    await incr();
    await grow();
    expect((await incr()).partition).to.be.below(3);
    const counting = nodes.map(async (each) => {
      const counts = [];
      while (counts.length < 30) counts.push((await incr(each)).count);
      return counts;
    });
    expect((await nodes[1]!.table.writes.rehome({})).after).to.deep.equal({ partitioner: 'murmur2', partitions: 6 });
    expect((await Promise.all(counting)).flat()).to.have.members(Array.from({ length: 90 }, (_, i) => i + 3));
    expect(await incr()).to.deep.equal({ count: 93, partition: partitioners.murmur2(bytes(moving), 6) });
    expect(ours()).to.deep.equal([]);
  });

  it('lets a node rehome that has not yet seen the partitions of the latest agreement', async () => {
    await start();
    await incr();
    await grow();
    // As if it had not looked at the topic since.
    Object.defineProperty(node.replica, 'partitions', { value: 3, configurable: true });
    node.replica.follower.look = () => void setTimeout(() => Reflect.deleteProperty(node.replica, 'partitions'), 5);
    await nodes[1]!.table.writes.rehome({});
    expect((await node.table.writes.rehome({})).after).to.deep.equal({ partitioner: 'murmur2', partitions: 6 });
  });

  it('keeps an owner that has not heard of a rehome from answering by the old home', async () => {
    await start();
    await incr();
    await grow();
    await node.log.side.holdReader();
    node.reach = 'away';
    await nodes[1]!.table.writes.rehome({});
    // It reads the markers, but not the new home.
    await node.table.read(bytes(moving), { level: 'linearizable' });
    await node.log.holdReader();
    await putIn(nodes[1]!.table, bytes(moving), bytes('new'), { wait: 'applied' });
    const { found } = await nodes[1]!.table.read(bytes(moving));
    const { highWatermark } = node.log;
    node.log.highWatermark = (partition) => {
      node.log.side.releaseReader();
      return highWatermark.call(node.log, partition);
    };
    node.reach = 'well';
    const written = await putIn(node.table, bytes(moving), bytes('v'), { wait: 'logged', onlyIf: found });
    expect(written.partition).to.be.at.least(3);
  });

  it('is finished by other nodes if the one that began a rehome has died', async () => {
    await start();
    await incr();
    await grow();
    inSide(agreementRecord(undefined, 'pending', { generation: 2, partitioner: 'murmur2', partitions: 6 }));
    await until(async () => (await incr(nodes[1])).partition >= 3);
    expect(node.homes.agreed).to.deep.include({ generation: 2, partitions: 6 });
  });

  it('is made again, as it was, if somebody deletes the side topic', async () => {
    await start(1);
    const { partition } = await incr();
    await grow();
    const empty = new MemoryLog('topic-members');
    await empty.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    await node.log.side.remake(empty);
    await until(async () => (await incr()).partition === partition && empty.keys.length > 0);
    expect(node.homes.agreed).to.include({ partitions: 3 });
  });

  it('gives way to an old record, until a rehome removes that', async () => {
    await start();
    await incr();
    topic.appendForeign(0, homesKey, jsonOf({ partitioner: 'fnv1a', partitions: 2 }), Date.now());
    await until(() => nodes.every(({ homes }) => homes.agreed?.partitioner === 'fnv1a'));
    expect(await incr()).to.deep.equal({ count: 2, partition: partitioners.fnv1a(bytes(moving), 2) });
    expect(await node.table.writes.rehome({}).catch(({ detail }) => detail)).to.contain('--remove-old-records');
    const rehomed = await node.table.writes.rehome({ removesOldRecords: true });
    expect(rehomed).to.deep.include({ after: { partitioner: 'fnv1a', partitions: 3 }, removedRecords: 1 });
    expect(await incr(nodes[1])).to.deep.equal({ count: 3, partition: partitioners.fnv1a(bytes(moving), 3) });
  });

  it('is not made by a node that may not own a partition, so plain writes go on', async () => {
    await start(1);
    const refuse = () => Promise.reject(new BitacoraError('log_rejected', 'Kafka refused the transactional id'));
    Object.assign(node.log, { checkTakeOver: refuse, takeOver: refuse });
    expect(await incr().catch(({ code }) => code)).to.equal('log_rejected');
    expect(await putIn(node.table, bytes('a'), bytes('1'), { wait: 'applied' })).to.include({ applied: true });
  });

  it('is not needed to remove the record of an old owner', async () => {
    await start(1);
    topic.appendForeign(1, fenceKey(1), jsonOf({ producerId: 7, producerEpoch: 0, node: 'old' }), Date.now());
    await until(() => node.homes.records.all.length === 1);
    const rehomed = await node.table.writes.rehome({ removesOldRecords: true });
    expect(rehomed).to.deep.equal({ before: undefined, after: undefined, removedRecords: 1 });
    expect(node.homes.records.all).to.have.length(0);
  });

  it('does not say that a rehome has written nothing after its first tombstone', async () => {
    await start(1);
    const owner = jsonOf({ producerId: 7, producerEpoch: 0, node: 'old' });
    for (const partition of [1, 2]) topic.appendForeign(partition, fenceKey(partition), owner, Date.now());
    await until(() => node.homes.records.all.length === 2);
    const append = node.log.append.bind(node.log);
    const refusal = new BitacoraError('log_rejected', 'Kafka refused the record. Nothing was written.');
    node.log.append = (record) => (node.homes.records.all.length === 2 ? append(record) : Promise.reject(refusal));
    const failure = () => node.table.writes.rehome({ removesOldRecords: true }).catch(({ code }) => code);
    expect([await failure(), await failure()]).to.deep.equal(['write_outcome_unknown', 'log_rejected']);
  });

  it('is copied from an old record into the side topic without a write, and outlasts that record', async () => {
    await start();
    const old = { partitioner: 'fnv1a', partitions: 2 };
    topic.appendForeign(0, homesKey, jsonOf(old), Date.now());
    await until(() => nodes.every(({ table }) => table.hasOwners));
    topic.appendForeign(0, homesKey, null, Date.now());
    await until(() => node.homes.records.homes === undefined);
    expect(node.homes.agreed).to.include(old);
  });

  for (const hasOld of [false, true]) {
    it(`is refused without the right to the side topic, but plain writes go on${hasOld ? ', by an old record' : ''}`, async () => {
      await start(1);
      node.log.side.create = () => Promise.reject(new BitacoraError('log_rejected', 'Kafka refused to create it'));
      if (hasOld) topic.appendForeign(0, homesKey, jsonOf({ partitioner: 'fnv1a', partitions: 2 }), Date.now());
      await until(() => node.homes.records.all.length === Number(hasOld));
      const refused = incr().catch(({ code, detail }) => `${code}: ${detail}`);
      const put = () => putIn(node.table, bytes(moving), bytes('1'), { wait: 'applied' });
      const partition = hasOld ? partitioners.fnv1a(bytes(moving), 2) : partitioners.murmur2(bytes(moving), 3);
      for (const written of [await put(), await put()]) expect(written).to.include({ applied: true, partition });
      expect(await refused).to.match(/^log_rejected: Nothing was written.* ACLs Create, Describe, Read and Write on/);
      await putIn(node.table, bytes(moving), bytes('2'), { wait: 'applied', expiresAtMs: 1 });
      expect(await node.table.writes.removeExpired([bytes(moving)])).to.equal(true);
      expect((await node.table.read(bytes(moving))).found).to.equal(undefined);
      expect(await put()).to.include({ applied: true });
      expect([ours().length, topic.epochs.size]).to.deep.equal([Number(hasOld), 0]);
    });
  }

  it('stops operations if a later release has written to the side topic', async () => {
    await start(1);
    await incr();
    inSide({ key: bytes('bitacora/agreement/-/2/x'), value: bytes('{"version":2}') });
    const refusal = await until(() =>
      incr().then(
        () => undefined,
        ({ code }) => code,
      ),
    );
    expect(refusal).to.equal('topic_unusable');
  });
});
