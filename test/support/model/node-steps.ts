import type { Row } from './key-kinds.ts';
import { shuffled } from './seeds.ts';
import { acknowledged, newDelete, newPut, raced, type Step } from './step.ts';
import { longTtlMs, shortTtlMs, shownKey, type World } from './world.ts';
import { batchWrite, bodyOf, redisCommand, sendBatch, type Write, type Writer, writers } from './writers.ts';

function canUse(world: World, writer: Writer, row: Row, verb = 'put'): boolean {
  // A write that bypasses the nodes would race with the tombstone of an expired value.
  return (writer.appliesTo?.(world, verb) ?? true) && !(writer.bypassesNodes && world.isExpiring(row));
}

function anyWrite(world: World, row: Row): Write {
  return world.random.below(3) === 0 ? newDelete(row) : newPut(world, row);
}

/** Two writes to the row, and between them one to another row. */
function oneRowTwice(world: World, row: Row): Write[] {
  const other = world.random.pick(world.rows.filter((each) => each !== row));
  return [world.random.below(2) ? newDelete(row) : newPut(world, row), anyWrite(world, other), anyWrite(world, row)];
}

function expectStatus(request: string, { status, text }: { status: number; text: string }, expected: number): void {
  if (status !== expected) throw new Error(`${request} got ${status} instead of ${expected}: ${text}`);
}

const singleWrites = writers.flatMap((writer) =>
  ['put', 'delete'].map(
    (verb): Step => ({
      name: `${writer.name} ${verb}`,
      usesLibrary: writer.bypassesNodes ?? false,
      appliesTo: (world, row) => canUse(world, writer, row, verb),
      async run(world, row) {
        const write = verb === 'put' ? newPut(world, row) : newDelete(row);
        await acknowledged(world, `${writer.name} ${await writer.send(world, write)}`, write);
      },
    }),
  ),
);

const race: Step = {
  name: 'race',
  usesLibrary: true,
  async run(world, row) {
    const racers = shuffled(world.random, writers)
      .filter((writer) => canUse(world, writer, row))
      .slice(0, 3);
    // ADR 16 lets a deletion miss a record that another producer writes at the same moment.
    const mayDelete = !racers.some(({ bypassesNodes }) => bypassesNodes);
    const writes = racers.map(() => (mayDelete ? anyWrite(world, row) : { row, value: world.newValue() }));
    const unlessUnknown = (error: Error): string => {
      if (mayDelete || !error.message.includes('wrote the row at the same moment')) throw error;
      return '(unknown)';
    };
    const keys = await Promise.all(racers.map((writer, i) => writer.send(world, writes[i]!).catch(unlessUnknown)));
    await raced(world, `race of ${racers.map(({ name }, i) => `${name} ${keys[i]}`).join(' | ')}`, writes);
  },
};

const batches = [false, true].map(
  (atomic): Step => ({
    name: atomic ? 'atomic batch' : 'batch with one row twice',
    async run(world, row) {
      const fitsOnePartition = (write: Write) => !atomic || world.scenario.partitions === 1 || write.row === row;
      const writes = oneRowTwice(world, row).filter(fitsOnePartition);
      const keys = writes.map((write) => world.random.pick(write.row.texts));
      const isMade = await sendBatch(
        world,
        { writes: writes.map((write, i) => batchWrite(world, keys[i]!, write)) },
        atomic,
      );
      if (isMade) await acknowledged(world, `${this.name} ${keys.join(' ')}`, ...writes);
      return writes.map((write) => write.row);
    },
  }),
);

const readsBesideBatches: Step = {
  name: 'reads of two rows beside atomic batches',
  appliesTo: ({ scenario, values }) => scenario.partitions === 1 && !scenario.viewsOnly && !values.isReadOnly,
  async run(world, row) {
    const rows = [row, world.random.pick(world.rows.filter((each) => each !== row))];
    const keys = rows.map(({ texts }) => texts[0]!);
    const writeBoth = async (value: Write['value']): Promise<void> => {
      const writes = rows.map((each) => ({ row: each, value }));
      await sendBatch(world, { writes: writes.map((write, i) => batchWrite(world, keys[i]!, write)) }, true);
      await acknowledged(world, `${this.name} ${keys.join(' ')}`, ...writes);
    };
    await writeBoth(world.newValue());
    await world.catchUp();
    let isWriting = true;
    const writeAll = async (): Promise<void> => {
      for (const value of [world.newValue(), undefined, world.newValue()]) await writeBoth(value);
    };
    const read = async (number: number): Promise<void> => {
      while (isWriting) {
        type Values = { values: { value?: { n: number }; code?: string }[] };
        const { values } = await world.cluster.doors(number).ok<Values>('POST', '/rpc/batch', { body: { keys } });
        // A node refuses while compaction has overtaken it.
        if (values.some(({ code }) => code === 'not_caught_up')) continue;
        const isAnswered = values.every(({ code }) => code === undefined || code === 'key_not_found');
        if (!isAnswered) throw new Error(`node ${number} answers ${JSON.stringify(values)}`);
        // Compare only the number of the write, because the rows may have different versions of the schema.
        const [one, other] = values.map(({ value }) => value?.n);
        if (one !== other) throw new Error(`node ${number} shows a part of an atomic batch: ${one} and ${other}`);
      }
    };
    const writing = writeAll().finally(() => {
      isWriting = false;
    });
    await Promise.all([writing, ...world.cluster.numbers.map(read)]);
    return rows;
  },
};

const avroBatch: Step = {
  name: 'Avro putMany',
  async run(world, row) {
    const atomic = world.scenario.partitions === 1 && world.random.below(2) === 0;
    const writes = oneRowTwice(world, row);
    const sent = writes.map(({ row, value, ttlMs }) => ({
      key: world.random.pick(row.spellings),
      value: value === undefined ? null : world.values.encode(value),
      ...(ttlMs && { ttlMs }),
    }));
    const results = await (await world.anyNode().avro()).putMany(sent, { atomic });
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    const keys = sent.map(({ key }) => shownKey(key)).join(' ');
    await acknowledged(world, `${this.name}${atomic ? ', atomic' : ''} ${keys}`, ...writes);
    return writes.map((write) => write.row);
  },
};

const redisBatches = (['pipeline', 'multi'] as const).map(
  (kind): Step => ({
    name: `Redis ${kind}`,
    async run(world, row) {
      const isFree = kind === 'pipeline' || world.scenario.partitions === 1;
      const writes = [anyWrite(world, row), anyWrite(world, row)];
      const first = world.random.pick(row.spellings);
      const keys = [first, isFree ? world.random.pick(row.spellings) : first];
      const commands = writes.map((write, i) => redisCommand(world, keys[i]!, write));
      const counting = world.countingKeyOf(row);
      try {
        const replies = await world.anyNode().redis[kind](commands).exec();
        for (const [error] of replies!) if (error !== null) throw error;
      } catch (error) {
        // A transaction may refuse two spellings of a row, or one whose row lies in another partition. The next read
        // checks that it has written nothing.
        const mayRefuse =
          kind === 'multi' && world.scenario.keys !== 'plain' && !keys.every((key) => counting?.equals(key));
        if (mayRefuse && `${error}`.includes('key_ambiguous')) return;
        throw error;
      }
      const how = `${this.name} ${keys.map(shownKey).join(' ')}`;
      // A pipeline keeps the order only of commands whose keys have the same bytes.
      const isOrdered = kind === 'multi' || first.equals(keys[1]!);
      await (isOrdered ? acknowledged(world, how, ...writes) : raced(world, how, writes));
    },
  }),
);

const redisSets: Step = {
  name: 'Redis pipeline of SETs',
  async run(world, row) {
    const rows = [...new Set([row, ...shuffled(world.random, world.rows).slice(0, 2)])];
    const writes = rows.map((each) => newPut(world, each));
    const keys = rows.map(({ spellings }) => world.random.pick(spellings));
    const commands = writes.map((write, i) => redisCommand(world, keys[i]!, write));
    // A key that no table takes must fail alone.
    const replies = await world
      .anyNode()
      .redis.pipeline(commands.toSpliced(1, 0, ['set', '\0bitacora/x', 'v']))
      .exec();
    if (replies!.some(([error], i) => (error === null) === (i === 1))) throw new Error(`the replies are ${replies}`);
    await acknowledged(world, `${this.name} ${keys.map(shownKey).join(' ')}`, ...writes);
    return rows;
  },
};

const conditions = ['If-None-Match: *', 'If-Match: *', 'If-Match: its version', 'If-Match: another version'].map(
  (condition): Step => ({
    name: condition,
    async run(world, row) {
      const hasValue = world.model.get(row).value !== undefined;
      const key = world.random.pick(row.texts);
      const [name, wanted] = condition.split(': ') as [string, string];
      const read = (await world.anyNode().http('GET', '/rpc', { query: { key } })).headers;
      const { etag = '"0-0"' } = read;
      // Another version differs in its offset, in its timestamp, or in the id of its topic.
      const [, offset = '0'] = etag.split(/[-"]/).slice(1);
      const differs = wanted === 'another version' ? Number.parseInt(offset, 10) % 3 : undefined;
      const tags = [etag.replace(/-\d+/, '-999999'), etag.replace(/^("\d+-\d+)-+\d+/, '$1-7')];
      const tag = wanted === '*' ? '*' : (tags[differs ?? -1] ?? etag);
      const topicId = differs === 2 ? 'A'.repeat(22) : String(read['bitacora-topic-id']);
      const holds = name === 'If-None-Match' ? !hasValue : hasValue && wanted !== 'another version';
      const write = name === 'If-Match' ? anyWrite(world, row) : newPut(world, row);
      const { value, ttlMs } = write;
      const request = {
        query: { key, ttlMs },
        headers: { [name]: tag, 'Bitacora-Topic-Id': topicId },
        ...(value && { body: bodyOf(world, value) }),
      };
      const answer = await world.anyNode().http(value ? 'PUT' : 'DELETE', '/rpc', request);
      if (answer.status === 200) await acknowledged(world, `HTTP ${key} ${condition}`, write);
      expectStatus(`${key} ${condition}`, answer, holds ? 200 : 412);
    },
  }),
);

const redisConditions = (['NX', 'XX'] as const).map(
  (condition): Step => ({
    name: `Redis SET ${condition}`,
    async run(world, row) {
      const holds = (world.model.get(row).value === undefined) === (condition === 'NX');
      const key = world.random.pick(row.spellings);
      const write = newPut(world, row);
      const [name, ...args] = redisCommand(world, key, write);
      const reply = await world.anyNode().redis.call(name, ...args, condition);
      if (reply !== null) await acknowledged(world, `${this.name} ${shownKey(key)}`, write);
      if ((reply !== null) !== holds) throw new Error(`${this.name} ${shownKey(key)} got ${reply}`);
    },
  }),
);

const mergePatch: Step = {
  name: 'merge patch',
  appliesTo: ({ values }) => !values.isReadOnly,
  async run(world, row) {
    const { value: old, expires } = world.model.get(row);
    const key = world.random.pick(row.texts);
    const { n } = world.newValue();
    const headers = { 'Content-Type': 'application/merge-patch+json' };
    const answer = await world.anyNode().http('PATCH', '/rpc', { query: { key }, headers, body: { n } });
    expectStatus(`PATCH ${key}`, answer, old ? 200 : 404);
    if (old) {
      await acknowledged(world, `PATCH ${key}`, { row, value: { ...old, n }, ttlMs: expires ? longTtlMs : undefined });
    }
  },
};

/** The reads after this step check that it has written nothing. */
const refusedWrites: Step = {
  name: 'writes that a read-only format refuses',
  appliesTo: ({ values, model }, row) => values.isReadOnly === true && model.get(row).value !== undefined,
  async run(world, row) {
    const key = world.random.pick(row.texts);
    const value = world.newValue();
    const doors = world.anyNode();
    const headers = { 'Content-Type': 'application/merge-patch+json' };
    const answers = [
      await doors.http('PUT', '/rpc', { query: { key }, body: value }),
      await doors.http('PATCH', '/rpc', { query: { key }, headers, body: value }),
      await doors.http('POST', '/rpc/batch', { body: { writes: [{ key, value }] } }),
    ];
    for (const { text } of answers) if (!text.includes('"read_only"')) throw new Error(`a write got ${text}`);
    if (world.scenario.viewsOnly) return;
    const code = await world.library!.put(world.keys.library!.keyOf(key), value).catch((error) => error.code);
    if (code !== 'read_only') throw new Error(`the library's put got ${JSON.stringify(code)}`);
  },
};

const newExpiry: Step = {
  name: 'new expiry',
  appliesTo: ({ scenario }) => scenario.expiry,
  async run(world, row) {
    const { value } = world.model.get(row);
    const key = world.random.pick(row.texts);
    const ttlMs = world.hasShortTtls ? shortTtlMs : world.random.pick([undefined, longTtlMs]);
    const answer = await world.anyNode().http('PATCH', '/rpc', { query: { key, ttlMs } });
    expectStatus(`PATCH ${key} with ttlMs`, answer, value ? 200 : 404);
    if (value) await acknowledged(world, `new expiry ${key}`, { row, value, ttlMs });
  },
};

/** Leaves an expired value whose tombstone is still to come, for the steps that follow. */
export const expiringPut: Step = {
  name: 'put that expires',
  appliesTo: ({ hasShortTtls }) => hasShortTtls,
  async run(world, row) {
    const write = { row, value: world.newValue(), ttlMs: shortTtlMs };
    await acknowledged(world, `HTTP ${await writers[0]!.send(world, write)}`, write);
  },
};

/** Steps that only set or delete their row, in all its spellings. */
export const plainSteps: readonly Step[] = singleWrites;

export const nodeSteps: readonly Step[] = [
  ...singleWrites,
  race,
  race,
  ...batches,
  readsBesideBatches,
  avroBatch,
  ...redisBatches,
  redisSets,
  ...conditions,
  ...redisConditions,
  mergePatch,
  refusedWrites,
  newExpiry,
  expiringPut,
];
