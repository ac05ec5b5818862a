import { expect } from 'chai';
import { type Clock, pause } from '../../../../src/runtime/clock.ts';
import { BitacoraError, ownerChanged } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { KeyWatch } from '../../../../src/table/replica/first-records.ts';
import type { Condition, Written } from '../../../../src/table/table.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { SteeredLog } from '../../../support/fakes/steered-log.ts';
import { OwnerNode, ownerNodes, writeTimeoutMs } from '../../../support/rigs/owner-rig.ts';
import { deleteIn, putIn } from '../../../support/rigs/table-writes.ts';
import { writtenTogether } from '../../../support/submitted.ts';
import { until } from '../../../support/until.ts';

describe('conditional writes', () => {
  let topic: MemoryLog;
  let nodes: OwnerNode[];
  let clock: Clock;

  const start = async (count: number, partitions = 1) => {
    ({ topic, nodes, clock } = await ownerNodes(count, partitions));
  };
  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  const bytes = (text: string) => Buffer.from(text);
  const put = (node: OwnerNode, key: string, value: string, onlyIf?: Condition) =>
    putIn(node.table, bytes(key), bytes(value), { wait: 'applied', onlyIf });
  const outcome = (promise: Promise<Written | readonly Written[]>) =>
    promise.then(
      () => 'written',
      ({ code }: BitacoraError) => code,
    );
  const valueAt = (node: OwnerNode, key: string) => node.table.store.get(bytes(key), clock.nowMs())?.value.toString();

  it('leave a write unapplied at a node that still has the former topic of that name', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    for (const value of ['1', '2', '3']) await put(node, 'a', value);
    const other = new MemoryLog('topic');
    await other.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    await node.log.holdReader();
    node.log.append = (record) => other.append(record);
    const { applied, reason } = await put(node, 'a', 'new');
    expect([applied, reason]).to.deep.equal([
      false,
      'the topic has fewer records than the node has read, so the node is checking it',
    ]);
  });

  it('keep a plain write behind a first tombstone that another node writes, which might not have read it', async () => {
    await start(2);
    const [, node] = nodes as [OwnerNode, OwnerNode];
    await node.table.writes.write({ key: bytes('a'), value: bytes('old'), expiresAtMs: clock.nowMs() + 10 }, 'applied');
    await until(() => valueAt(node, 'a') === undefined);
    await Promise.all([node.table.writes.removeExpired([bytes('a')]), put(node, 'a', 'new')]);
    // After the new value, the tombstone would not have been written.
    expect([topic.keys, valueAt(node, 'a')]).to.deep.equal([['a', 'a', 'a'], 'new']);
  });

  it('are made only if the condition is true', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    const first = await put(node, 'a', '1', 'absent');
    expect(await outcome(put(node, 'a', '2', 'absent'))).to.equal('condition_failed');
    const second = await put(node, 'a', '2', first);
    expect(await outcome(put(node, 'a', '3', first))).to.equal('condition_failed');
    expect(await outcome(put(node, 'b', '3', 'present'))).to.equal('condition_failed');
    await deleteIn(node.table, bytes('a'), { wait: 'applied', onlyIf: second });
    expect(valueAt(node, 'a')).to.equal(undefined);
    await put(node, 'a', '4', 'absent');
    expect(valueAt(node, 'a')).to.equal('4');
  });

  it('name the version that the key has instead', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    const { partition, offset } = await put(node, 'a', '1');
    const error = await put(node, 'a', '2', 'absent').catch((refusal: BitacoraError) => refusal);
    expect(error).to.have.property('current').that.includes({ partition, offset });
  });

  it('count without losing an increment, at three nodes at once', async () => {
    await start(3, 4);
    const increments = 20;
    const count = async (node: OwnerNode) => {
      for (let done = 0; done < increments; ) {
        const { found } = await node.table.read(bytes('n'), { level: 'linearizable' });
        const next = String(Number(found?.value.toString() ?? 0) + 1);
        const result = await outcome(put(node, 'n', next, found ?? 'absent'));
        if (result === 'written') done += 1;
        else expect(result).to.equal('condition_failed');
      }
    };
    await Promise.all(nodes.map(count));
    const { found } = await nodes[0]!.table.read(bytes('n'), { level: 'linearizable' });
    expect(Number(found?.value.toString())).to.equal(nodes.length * increments);
  });

  it('can be the first ones of a table at several nodes at once', async () => {
    await start(5, 3);
    const writes = nodes.flatMap((node, i) =>
      ['a', 'b', 'c'].map((key) => outcome(put(node, `${key}${i}`, '1', 'absent'))),
    );
    expect(new Set(await Promise.all(writes))).to.deep.equal(new Set(['written']));
  });

  it('go on at another node when the owner is away, and come back to it without harm', async () => {
    await start(2);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    const version = await put(second, 'a', '1', 'absent');
    first.reach = 'away';
    const next = await put(second, 'a', '2', version);
    // The first node does not know yet that it was replaced.
    const stale = outcome(put(first, 'a', '3', version));
    expect(await stale).to.equal('condition_failed');
    await put(first, 'a', '3', next);
    expect(valueAt(first, 'a')).to.equal('3');
  });

  /** Answers of a former owner that has not read yet that another node has taken over and made the condition true. */
  const formerOwner = async (highWatermark: (log: SteeredLog, ownEnd: number) => Promise<number>) => {
    await start(2);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    const version = await put(first, 'a', '1', 'absent');
    await second.replica.reaches(0, version.offset + 1, writeTimeoutMs);
    await first.log.holdReader();
    await first.log.side.holdReader();
    first.reach = 'away';
    const next = await put(second, 'a', '2', version);
    first.log.highWatermark = () => highWatermark(first.log, version.offset + 1);
    const answer = await outcome(put(first, 'a', '3', next));
    first.log.releaseReader();
    return answer;
  };

  it('keep their order for a key while nodes take its partition from each other', async () => {
    await start(2);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    await put(second, 'a', '', 'absent');
    for (let round = 0; round < 4; round += 1) {
      // The first node ranks itself first, and the second one owns the partition while it cannot reach that.
      first.reach = 'away';
      await put(second, 'other', 'v');
      first.reach = 'well';
      second.reach = 'away';
      await put(first, 'other', 'v');
      first.reach = 'away';
      const writes: Promise<Written>[] = [];
      for (let i = 0; i < 30; i += 1) {
        writes.push(put(second, 'a', String(i)));
        if (i % 10 === 9) await pause(clock, 20);
      }
      const offsets = (await Promise.all(writes)).map(({ offset }) => offset);
      expect(offsets).to.deep.equal(offsets.toSorted((a, b) => a - b));
    }
  });

  it('fail together if the node may own no partition', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    await put(node, 'a', 'plain');
    let checks = 0;
    node.log.checkTakeOver = async () => {
      checks += 1;
      throw new BitacoraError('log_rejected', 'This user may not use the transactional id.');
    };
    const outcomes = await Promise.all(
      Array.from({ length: 200 }, (_, i) => outcome(put(node, `k${i}`, 'v', 'absent'))),
    );
    expect([new Set(outcomes), checks]).to.deep.equal([new Set(['log_rejected']), 1]);
  });

  it('are not refused by a former owner before it has read all that Kafka has', async () => {
    const asked = formerOwner((log) => {
      log.releaseReader();
      log.side.releaseReader();
      return SteeredLog.prototype.highWatermark.call(log, 0);
    });
    expect(await asked).to.equal('written');
  });

  it('would be refused there if it believed its memory', async () => {
    expect(await formerOwner(async (_, ownEnd) => ownEnd)).to.equal('condition_failed');
  });

  it('are unknown if the owner does not answer', async () => {
    await start(2);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    await put(second, 'a', '1', 'absent');
    first.reach = 'mute';
    expect(await outcome(put(second, 'b', '1', 'absent'))).to.equal('write_outcome_unknown');
    expect(valueAt(first, 'b')).to.equal('1');
  });

  it('are unconfirmed if another producer writes the key meanwhile', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    await put(node, 'a', '1', 'absent');
    topic.beforeAppend = () => {
      topic.beforeAppend = undefined;
      topic.appendForeign(0, bytes('b'), bytes('theirs'), Date.now());
    };
    expect(await outcome(put(node, 'b', 'mine', 'absent'))).to.equal('condition_unconfirmed');
    expect(await outcome(put(node, 'c', 'mine', 'absent'))).to.equal('written');
  });

  it('tell a take-over the producer id of the last owner, and take over again when the lease is lost', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    const lastIds: (number | undefined)[] = [];
    let isLost = false;
    node.log.takeOver = async (partition, lastProducerId?: number) => {
      lastIds.push(lastProducerId);
      isLost = false;
      return {
        ...(await topic.takeOver(partition)),
        renew: () => (isLost ? Promise.reject(ownerChanged()) : undefined),
      };
    };
    const version = await put(node, 'a', '1', 'absent');
    isLost = true;
    expect(await outcome(put(node, 'a', '2', version))).to.equal('written');
    expect(lastIds).to.deep.equal([undefined, 1_000]);
  });

  it('are unconfirmed if the topic is another one by now', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    let isAnew = false;
    node.log.takeOver = async (partition) => {
      const epoch = await topic.takeOver(partition);
      return { ...epoch, send: async (batch) => ({ ...(await epoch.send(batch)), ...(isAnew && { baseOffset: 0 }) }) };
    };
    const version = await put(node, 'a', '1', 'absent');
    isAnew = true;
    expect(await outcome(put(node, 'a', '2', version))).to.equal('condition_unconfirmed');
  });

  it('hold up no plain writes while the node cannot read on, and are not made then', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    await put(node, 'a', '1', 'absent');
    await node.log.holdReader();
    const write = (key: string, onlyIf?: Condition) =>
      outcome(putIn(node.table, bytes(key), bytes('2'), { wait: 'logged', onlyIf }));
    expect(await write('b')).to.equal('written');
    const conditional = write('c', 'absent');
    const plain = write('d');
    expect(await plain).to.equal('written');
    expect(await conditional).to.equal('log_unavailable');
    node.log.releaseReader();
  });

  it('hold up no plain writes when another node takes over behind an open transaction', async () => {
    await start(2);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    await put(first, 'a', '1', 'absent');
    await until(() => second.homes.agreed && second.replica.position(0) === first.replica.position(0));
    await second.log.holdReader();
    second.log.latestEnds = async () => second.replica.positions;
    first.reach = 'away';
    const write = (key: string) => outcome(putIn(second.table, bytes(key), bytes('2'), { wait: 'logged' }));
    expect([await write('b'), await write('c')]).to.deep.equal(['written', 'written']);
    const conditional = put(second, 'b', '3', 'absent');
    second.log.releaseReader();
    expect(await outcome(conditional)).to.equal('condition_failed');
  });

  it('are refused when too many bytes wait, in all partitions together', async () => {
    await start(1, 2);
    const [node] = nodes as [OwnerNode];
    await put(node, 'a', '1', 'absent');
    await node.log.holdReader();
    const value = Buffer.alloc(900_000);
    const writes = Array.from({ length: 100 }, (_, i) =>
      outcome(putIn(node.table, bytes(`k${i}`), value, { wait: 'logged', onlyIf: 'present' })),
    );
    const refused = (await Promise.all(writes)).filter((code) => code === 'overloaded');
    expect(refused).to.have.length(100 - Math.floor((64 * 1024 * 1024) / value.length));
    node.log.releaseReader();
    expect(await outcome(put(node, 'b', '1', 'absent'))).to.equal('written');
  });

  it('are left to others by a node that is still reading, which takes no partition over', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    topic.appendForeign(0, bytes('old'), bytes('v'), 1);
    const late = new OwnerNode('late:1', topic, [], clock);
    await late.log.holdReader();
    nodes.push(late);
    await late.table.run();
    await until(() => late.replica.partitions !== undefined);
    expect(await outcome(put(late, 'a', '1', 'absent'))).to.equal('not_caught_up');
    const calls = [{ name: 'write', args: [{ key: bytes('a'), value: bytes('1') }] }];
    const call = { topic: '-/topic', partition: 0, calls, timeoutMs: writeTimeoutMs };
    expect((await late.table.writes.runForwarded(call))[0]).to.include({ code: 'not_caught_up' });
    expect(topic.epochs.size).to.equal(0);
    late.log.releaseReader();
    await put(node, 'a', '1', 'absent');
  });

  it('happen together or not at all', async () => {
    await start(2, 3);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    await put(first, 'a', '1');
    const group = [
      { key: bytes('a'), value: bytes('2'), onlyIf: 'present' as const },
      { key: bytes('a2'), value: bytes('2'), onlyIf: 'present' as const },
    ];
    const code = await outcome(writtenTogether(second.table, group));
    expect(['condition_failed', 'partitions_differ']).to.include(code);
    expect(valueAt(first, 'a')).to.equal('1');
  });

  it('share a record batch if they are atomic, and are refused in several partitions', async () => {
    await start(2, 3);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    const homeOf = (key: string) => first.homes.of(bytes(key), 3);
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    const [a, ...others] = keys as [string, ...string[]];
    const near = others.find((key) => homeOf(key) === homeOf(a))!;
    const far = others.find((key) => homeOf(key) !== homeOf(a))!;
    const together = (...names: string[]) =>
      writtenTogether(
        second.table,
        names.map((key) => ({ key: bytes(key), value: bytes('v') })),
      );
    const written = await together(a, near);
    expect(written[1]!.offset).to.equal(written[0]!.offset + 1);
    expect(await outcome(together(a, far))).to.equal('partitions_differ');
    expect(valueAt(first, far)).to.equal(undefined);
  });

  it('delete values that have expired, but nothing that another producer has written meanwhile', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    const wallMs = () => clock.nowMs();
    const put = (key: string, ttlMs: number) =>
      putIn(node.table, bytes(key), bytes('v'), { wait: 'applied', expiresAtMs: wallMs() + ttlMs });
    await put('gone', 100);
    await put('written again', 100);
    let foreignOffset = Number.POSITIVE_INFINITY;
    topic.beforeAppend = (batch) => {
      if (!batch.some(({ key, value }) => value === null && String(key) === 'written again')) return;
      topic.beforeAppend = undefined;
      foreignOffset = topic.appendForeign(0, bytes('written again'), bytes('new'), wallMs()).offset;
    };
    const isDeleted = (key: string) => node.table.store.copies(bytes(key), wallMs())[0]?.isTombstone === true;
    // The other producer's record lies before the tombstone, so only a record after that one brings its value back.
    const latest = () => node.table.store.get(bytes('written again'), wallMs());
    await until(() => isDeleted('gone') && (latest()?.offset ?? -1) > foreignOffset);
    expect([valueAt(node, 'gone'), valueAt(node, 'written again')]).to.deep.equal([undefined, 'new']);
    expect(latest()!.expiresAtMs).to.equal(undefined);
  });

  it('write again what another producer wrote last before the tombstone, whatever other partitions do', async () => {
    await start(1, 2);
    const [node] = nodes as [OwnerNode];
    const [here, there] = [0, 1].map((home) => {
      const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
      return keys.find((key) => node.homes.of(bytes(key), 2) === home)!;
    }) as [string, string];
    await put(node, there, '0', 'absent');
    await putIn(node.table, bytes(here), bytes('v'), { wait: 'applied', expiresAtMs: clock.nowMs() + 100 });
    let overtaken = Number.POSITIVE_INFINITY;
    topic.beforeAppend = (batch) => {
      if (!batch.some(({ key, value }) => value === null && String(key) === here)) return;
      topic.beforeAppend = undefined;
      // The other partition's owner has a batch under way too.
      node.replica.firstRecords.watch(1, new KeyWatch(() => undefined));
      for (const value of ['new', 'newer']) {
        overtaken = topic.appendForeign(0, bytes(here), bytes(value), clock.nowMs()).offset;
      }
    };
    const isWrittenAgain = () => (node.table.store.get(bytes(here), clock.nowMs())?.offset ?? 0) > overtaken;
    await until(isWrittenAgain);
    expect(valueAt(node, here)).to.equal('newer');
  });

  it('are not made after their time because an earlier one took so long', async () => {
    await start(2);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    await put(first, 'a', '1', 'absent');
    await until(() => second.homes.agreed);
    const { table } = first;
    const writeAsOwner = table.writes.runForwarded.bind(table.writes);
    let release = (): void => {};
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    table.writes.runForwarded = (call) => released.then(() => writeAsOwner(call));
    const early = outcome(put(second, 'a', '2'));
    const late = outcome(put(second, 'b', '2'));
    const endMs = clock.monotonicMs() + writeTimeoutMs;
    await until(() => clock.monotonicMs() > endMs);
    release();
    expect([await early, await late]).to.deep.equal(['overloaded', 'overloaded']);
    expect([valueAt(first, 'a'), valueAt(first, 'b')]).to.deep.equal(['1', undefined]);
  });

  it('agree on the homes of keys by the topic as it is, not as it was when it was opened again', async () => {
    await start(1, 4);
    const [node] = nodes as [OwnerNode];
    const { log, replica } = node;
    const latestEnds = log.latestEnds.bind(log);
    log.latestEnds = async (only) => {
      log.latestEnds = latestEnds;
      const ends = await latestEnds(only);
      log.down = true;
      log.loseLineage('the topic was made anew');
      await until(() => replica.partitions === undefined);
      log.down = false;
      return ends;
    };
    await outcome(put(node, 'a', '1', 'absent'));
    await until(() => replica.hasCaughtUp);
    await put(node, 'b', '1', 'absent');
    expect(node.homes.agreed?.partitions).to.equal(4);
  });

  it('change the expiry of the version that the client names, not of an older one that the node still has', async () => {
    await start(2);
    const [first, second] = nodes as [OwnerNode, OwnerNode];
    await put(second, 'a', 'old', 'absent');
    await second.log.holdReader();
    const version = await put(first, 'a', 'new');
    const changes = [version, 'present' as const].map((onlyIf) =>
      outcome(new TableApi(second.table).writes.amend({ key: bytes('a'), ttlMs: undefined, onlyIf }, 'applied')),
    );
    second.log.releaseReader();
    expect(await Promise.all(changes)).to.include('written');
    expect(valueAt(first, 'a')).to.equal('new');
  });

  it('are not taken for keys of the nodes themselves', async () => {
    await start(1);
    const [node] = nodes as [OwnerNode];
    expect(await outcome(put(node, '\0bitacora/owner/0', 'x'))).to.equal('key_reserved');
    const forged = ['\0bitacora/homes', '\0bitacora/owner/0'].map((key) => [{ key: bytes(key), value: bytes('{}') }]);
    const calls = [...forged, [{ key: bytes('a'), value: bytes('1') }]].map((args) => ({ name: 'write', args }));
    const call = { topic: '-/topic', partition: 0, calls };
    const outcomes = await node.table.writes.runForwarded({ ...call, timeoutMs: 1_000 });
    expect(outcomes.map((each) => 'code' in each && each.code)).to.deep.equal(['key_reserved', 'key_reserved', false]);
  });
});
