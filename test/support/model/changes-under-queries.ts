import { isDeepStrictEqual } from 'node:util';
import { idle, until, type WaitOptions } from '../until.ts';
import type { Crowd } from './crowd.ts';
import { columnInSql, countOfRed, firstByLabel, groupsByColor, sumOfParts, timesSeen } from './crowd-questions.ts';
import { tablesAt } from './readers.ts';
import { type Strain, strainedNodes } from './strain.ts';
import { colors, type World } from './world.ts';

/** With their second spellings, these are more keys than a node indexes in one turn. With SHARD, each node has half. */
const rows = 900;
const listLimit = 3;

/** The model's rows include the latest members of their color. */
function relationOn(field: string): object {
  return { latest: { table: 'crowd', on: { [field]: 'color' }, sort: ['-n'], limit: listLimit, fields: ['n'] } };
}

/** Returns the list that the anchor includes of these members. */
function latestOf({ model, anchor }: World, members: readonly { n: number; color: string }[]): object[] {
  const own = members.filter(({ color }) => color === model.get(anchor).value!.color).sort((a, b) => b.n - a.n);
  return own.slice(0, listLimit).map(({ n }) => ({ n }));
}

/**
 * Returns a function that reads an include at a node. Its results must follow `lists` in order. It returns whether the
 * last has come.
 */
function includeReader(world: World, number: number, lists: readonly object[][]): () => Promise<boolean> {
  let reached = 0;
  return async () => {
    const query = { key: world.anchor.texts[0], include: 'latest', consistency: 'linearizable' };
    const answer = await world.cluster.doors(number).http('GET', '/rpc', { query });
    const { included } = answer.json() as { included?: { latest: unknown } };
    const place = lists.findIndex((list) => isDeepStrictEqual(list, included?.latest));
    if (place < reached) {
      const expected = JSON.stringify(lists.slice(reached));
      const found = included === undefined ? answer.text : JSON.stringify(included);
      world.model.disagree('the relation', `include at ${number}`, `${found} instead of one of ${expected}`);
    }
    reached = Math.max(reached, place);
    return reached === lists.length - 1;
  };
}

/**
 * A producer writes a key with its fields in another order, so that each node builds its index of keys again under
 * running queries.
 */
async function changeKeySchema(world: World, crowd: Crowd): Promise<void> {
  const { shard } = world.scenario;
  // The new row is the latest of no color, so includes stay the same.
  const member = { ...crowd.newMember(), n: -1 };
  const list = latestOf(world, crowd.members);
  const { version } = crowd;
  for (const number of strainedNodes) await crowd.ask(number, countOfRed);
  const readers = strainedNodes.flatMap((number) => [
    // Groups take the most slices. Two of them leave no moment in which none runs.
    ...[groupsByColor, shard ? countOfRed : groupsByColor].map(
      (question) => () => crowd.ask(number, question, version),
    ),
    ...(shard ? [] : [() => crowd.ask(number, firstByLabel(20), version), includeReader(world, number, [list])]),
  ]);
  let isChanged = false;
  const firstReads = readers.map((read) => read());
  const keepReading = async (read: () => Promise<unknown>, i: number): Promise<void> => {
    await firstReads[i];
    while (!isChanged) await read();
  };
  const change = async (): Promise<void> => {
    // A query that begins after the key has come would only wait for the index.
    await Promise.all(firstReads);
    await crowd.produce([member], 'reordered');
    await Promise.all(strainedNodes.map((number) => crowd.lookUp(number, member.item)));
  };
  const changed = change().finally(() => {
    isChanged = true;
  });
  await Promise.all([...readers.map(keepReading), changed]);
  for (const number of strainedNodes) {
    for (const each of [countOfRed, groupsByColor, sumOfParts]) await crowd.ask(number, each);
  }
}

/**
 * Each statement after the first adds a column to SQL's copy, while rows go and change. The model's own table has too
 * few rows for that, and is copied anew.
 */
async function addColumns({ random }: World, crowd: Crowd): Promise<void> {
  const number = strainedNodes.at(-1)!;
  for (const field of ['item', 'n', 'label'] as const) {
    await crowd.produce([random.pick(crowd.members).item]);
    const changed = crowd.newMember(random.pick(crowd.members).item);
    await Promise.all([crowd.ask(number, columnInSql(field)), crowd.produce([changed])]);
  }
}

/** SQL reads a column of times while its rows change. */
async function readTimes({ random }: World, crowd: Crowd): Promise<void> {
  const number = strainedNodes.at(-1)!;
  const items = [random.pick(crowd.members).item, random.pick(crowd.members).item];
  await crowd.produce([{ ...crowd.newMember(), seen: '' }]);
  for (const seen of ['2026-03-01T10:00:00.123456789Z', '', '2026-03-01 11:00:00+01:00']) {
    const changed = { ...crowd.newMember(random.pick(items)), seen };
    await Promise.all([crowd.ask(number, timesSeen), crowd.produce([changed])]);
  }
  await crowd.ask(number, timesSeen);
}

/**
 * Writes a file in which the relation and the only index of `crowd` are on `field`, and reads includes until each node
 * has switched.
 */
async function changeRelation(world: World, table: object, field: string, lists: object[][], wait: WaitOptions) {
  world.moreTables = { crowd: { ...table, indexes: [[field, 'n']] } };
  world.moreRelations = relationOn(field);
  world.serveTopic();
  const follow = (number: number): Promise<true> => {
    const read = includeReader(world, number, lists);
    const hasSwitched = async (): Promise<boolean> => {
      const tables = await tablesAt(world.cluster.doors(number));
      const { indexes = [] } = tables.find(({ table }) => table === 'crowd')!;
      return (await read()) && indexes.some(({ fields, state }) => fields[0] === field && state === 'ready');
    };
    return until(hasSwitched, { ...wait, what: `node ${number} to move the relation to ${field}` });
  };
  await Promise.all(strainedNodes.map(follow));
}

/** The schema of keys changes, then SQL's copy, and then a relation, while queries and includes run. */
export const changesUnderQueries: Strain = async (world) => {
  const { keys } = world.scenario;
  const crowd = await world.addCrowd(keys === 'connect' || keys === 'registry' ? keys : 'json');
  const members = crowd.newMembers(rows);
  await crowd.produce(members);
  // Only the index of keys tells that the first records of these rows no longer count.
  const hidden = members.filter(({ item }) => item % 3 > 0);
  await crowd.produce(
    hidden.map(({ item }) => (item % 3 === 1 ? item : crowd.newMember(item))),
    'respelled',
  );
  const types = { seen: 'time' };
  world.moreTables = { crowd: crowd.settings({ types, indexes: [['color', 'n']] }) };
  world.moreRelations = relationOn('color');

  return async () => {
    await changeKeySchema(world, crowd);
    world.report('while the schema of keys changes');
    await addColumns(world, crowd);
    world.report('while SQL adds columns');
    await readTimes(world, crowd);
    world.report('while SQL reads times');
    const list = latestOf(world, crowd.members);
    // The index is built in a few turns, so includes must follow each other closely.
    await changeRelation(world, crowd.settings({ types }), 'shade', [list], { pause: idle });
    world.report('while a relation moves to a new index');
    // Neither relation works with the other's topic.
    const next = colors.map((color, n) => ({ color, n }));
    const topic = await world.addSideTopic('next-crowd', 1);
    await topic.produce(next.map(({ color, n }) => ({ key: color, value: JSON.stringify({ tint: color, n }) })));
    const table = crowd.settings({ topic: topic.name, keyFormat: 'string', acceptLossOf: crowd.topic.name });
    await changeRelation(world, table, 'tint', [list, latestOf(world, next)], {});
    world.report('while a relation and its table are swapped');
  };
};
