import { firstByLabel, groupsByLabel } from './crowd-questions.ts';
import { type Strain, strainedNodes } from './strain.ts';

/** With this MEMORY_MAX, running queries share 4 MiB. */
const memoryMax = '64MiB';
/** The groups of so many rows take more than 4 MiB, so each such query needs the turn. */
const rows = 1_100;
/** So many rows fit on one page. */
const pageRows = 900;
const writes = 4;

/** A node gets many heavy queries at once, while rows are written and looked up. */
export const heavyQueries: Strain = async (world) => {
  const { cluster, scenario, model, random } = world;
  const crowd = await world.addCrowd('string');
  await crowd.produce(crowd.newMembers(rows));
  // With SHARD and a partitioner, a node merges the groups of the others. Without one, it looks up each match.
  world.moreTables = { crowd: crowd.settings(scenario.indexes ? { partitioner: 'murmur2' } : {}) };
  cluster.set({ MEMORY_MAX: memoryMax });
  const spread = groupsByLabel('label');
  const latest = groupsByLabel('-sum');
  const page = firstByLabel(pageRows);
  const questions = [spread, latest, page, spread, latest, page];

  return async ({ step }) => {
    const number = random.pick(strainedNodes);
    const quiet = 0;
    const changing = 1 + random.below(rows - 1);
    let running = questions.length;
    const ask = questions.map((question) => crowd.ask(number, question).finally(() => running--));
    const lookUp = async (): Promise<void> => {
      await cluster.doors(number).ok('GET', '/rpc', { query: { table: 'crowd', key: `item/${quiet}` } });
      if (running === 0) model.disagree('a look-up', `GET at ${number}`, 'it has waited for all heavy queries');
    };
    // The draws come first, so that the order of responses does not change them.
    const changes = Array.from({ length: writes }, (_, i) => {
      // With SHARD a result is not of one moment, so only one row changes, and it keeps its place.
      const item = scenario.shard ? changing : random.below(rows);
      return { doors: world.anyNode(), item, write: i === 1 && !scenario.shard ? item : crowd.newMember(item) };
    });
    const write = async (): Promise<void> => {
      for (const { doors, item, write } of changes) {
        await crowd.write(doors, write);
        await crowd.lookUp(number, item);
      }
    };
    await Promise.all([...ask, lookUp(), write(), step()]);
    // The turn must be free again.
    await crowd.ask(number, latest);
  };
};
