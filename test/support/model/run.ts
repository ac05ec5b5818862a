import { join } from 'node:path';
import { isShortForm } from '../generators/counts.ts';
import { ignoreTimeout, until } from '../until.ts';
import { changesUnderQueries } from './changes-under-queries.ts';
import { Comparison } from './comparison.ts';
import { foreignPut, foreignSteps } from './foreign-steps.ts';
import { heavyQueries } from './heavy-queries.ts';
import { compareIncludedKeys } from './includes.ts';
import type { Row } from './key-kinds.ts';
import { compareLiveResults, type LiveClient, liveAtNode, liveInLibrary } from './live-results.ts';
import { load, loadSteps } from './load-steps.ts';
import { expiringPut, nodeSteps, plainSteps } from './node-steps.ts';
import { collected, getInBatch, groupsAt, hasIndexes, readEverything, tableAt } from './readers.ts';
import type { Scenario } from './scenarios.ts';
import { shuffled } from './seeds.ts';
import { compareSql } from './sql-reads.ts';
import type { Stage } from './stage.ts';
import type { Step } from './step.ts';
import { type Strain, strainedNodes } from './strain.ts';
import { tightMemory } from './tight-memory.ts';
import { note, shown, type Value } from './value-kinds.ts';
import { hasViews, lookUpInViews } from './view-readers.ts';
import { viewWriteSteps } from './view-steps.ts';
import { compareWatchers, type Watcher, watchLibrary, watchNode } from './watchers.ts';
import { World } from './world.ts';

const allSteps = [...nodeSteps, ...foreignSteps, ...loadSteps];
const strains = { memory: tightMemory, queries: heavyQueries, changes: changesUnderQueries };
/** Nodes look for expired values and for deleted records every two seconds. */
const sweptWithinMs = 12_000;
const viewSteps = 5;

/** Runs one seed, and returns all faults that it shows. */
export async function runScenario(stage: Stage, scenario: Scenario, seed: number): Promise<readonly string[]> {
  return inWorld(new World(stage, scenario, seed), async (run, world) => {
    const strain = scenario.strain && (await strains[scenario.strain](world));
    await run.start();
    const steps = shuffled(world.random, [...allSteps, ...(hasViews(scenario) ? viewWriteSteps : [])]);
    const firstSteps = steps.splice(0, steps.length / 4);
    if (strain) await run.endure(strain, firstSteps);
    await run.write(firstSteps);
    if (scenario.swap) await run.swap();
    world.hasShortTtls = scenario.expiry;
    await run.write(steps);
    await run.finishWrites();
    await run.check('at running nodes', [0, world.rowNodes[0] ?? 1]);
    if (scenario.retention) await run.deleteOldRecords();
    await run.restart();
    if (scenario.keep) await run.changeKeepFields();
    await run.compact();
  });
}

/** Runs one seed of `viewScenarios`. */
export async function runViewScenario(stage: Stage, scenario: Scenario, seed: number): Promise<readonly string[]> {
  return inWorld(new World(stage, scenario, seed), async (run, { random }) => {
    await run.start();
    const steps = shuffled(
      random,
      allSteps.filter(({ usesLibrary }) => !usesLibrary),
    );
    await run.write(shuffled(random, [...steps.slice(0, viewSteps), ...viewWriteSteps]));
    await run.check('at running nodes');
    if (scenario.swap) await run.swap();
    else if (random.below(3) === 0) await run.restart();
  });
}

async function inWorld(world: World, events: (run: Run, world: World) => Promise<void>): Promise<readonly string[]> {
  const failures: string[] = [];
  try {
    await events(new Run(world), world);
  } catch (error) {
    failures.push(`FAULT the run has stopped: ${(error as Error).stack}`);
  } finally {
    await world.close();
  }
  return [...world.model.faults, ...world.cluster.failures, ...failures];
}

/** The events of a run. */
class Run {
  readonly #world: World;
  /** By the number of their node. */
  readonly #watchers = new Map<number | 'library', readonly Watcher[]>();
  readonly #live = new Map<number | 'library', readonly LiveClient[]>();
  #steps = 0;

  constructor(world: World) {
    this.#world = world;
  }

  async start(): Promise<void> {
    await this.#fillNewTopic();
    if (this.#world.scenario.include) await this.#world.addLinks();
    this.#world.serveTopic();
    await this.#startNodes([...this.#world.nodes, ...this.#world.rowNodes]);
    await this.#openLibrary();
  }

  async write(steps: readonly Step[]): Promise<void> {
    const { random, rows } = this.#world;
    let row = random.pick(rows);
    for (const step of steps) {
      // Most faults take several writes to one row.
      const candidates = [...(random.below(2) === 0 ? [row] : []), ...shuffled(random, rows)];
      const chosen = candidates.find((each) => step.appliesTo?.(this.#world, each) ?? true);
      if (chosen === undefined) continue;
      row = chosen;
      await this.#take(step, row);
    }
  }

  /** Runs the strain, which may take some of the steps out of the list, and then closes its tables. */
  async endure(strain: Awaited<ReturnType<Strain>>, steps: Step[]): Promise<void> {
    const world = this.#world;
    for (const number of strainedNodes) {
      await until(() => hasIndexes(world.cluster.doors(number)), { what: 'the tables of the strain' });
    }
    await strain({
      step: () => this.write(steps.splice(0, 1)),
      check: (moment) => this.check(moment, [world.random.pick(strainedNodes)]),
    });
    world.report(`under the strain of ${world.scenario.strain}`);
    world.moreTables = {};
    world.moreRelations = undefined;
    world.serveTopic();
  }

  /** Brings each row into a state that compaction must not change. */
  async finishWrites(): Promise<void> {
    const world = this.#world;
    const { model, rows, random } = world;
    if (world.hasShortTtls) await this.#take(expiringPut, random.pick(rows));
    world.hasShortTtls = false;
    for (const row of rows.filter((each) => model.get(each).mayReturn)) {
      // One step may not be enough, because Redis' DEL writes nothing for a row without a value.
      do await this.#takePlainStep(row);
      while (model.get(row).mayReturn && model.faults.length === 0);
    }
    const isBuried = (row: Row): boolean => model.get(row).value !== undefined || world.keptValuesOf(row).length === 0;
    const areBuried = async (): Promise<boolean> => (await world.topic.read()) && rows.every(isBuried);
    if (world.scenario.expiry) {
      await until(areBuried, { what: 'tombstones', timeoutMs: sweptWithinMs }).catch(ignoreTimeout);
    }
  }

  /** Compares all watchers with the model, and all reads at the nodes with these numbers. */
  async check(moment: string, numbers = [this.#world.random.pick(this.#world.cluster.numbers)]): Promise<void> {
    const world = this.#world;
    await world.catchUp();
    // The crowd may have lost its index.
    for (const number of numbers) {
      await until(() => hasIndexes(world.cluster.doors(number), 'crowd'), { what: 'the indexes' });
    }
    await readEverything(world, numbers);
    await compareSql(world);
    const watched = [...this.#watchers].map(([at, all]) =>
      compareWatchers(world, all, at === 'library' ? undefined : at),
    );
    await Promise.all(watched);
    await compareLiveResults(world, [...this.#live.values()].flat());
    world.report(moment);
  }

  async swap(): Promise<void> {
    const world = this.#world;
    const { cluster } = world;
    await this.#fillNewTopic();
    await load(world, world.random.pick(world.rows), { toTopic: true, sync: false });
    world.serveTopic();
    for (const number of cluster.numbers) {
      await until(
        async () => {
          const { topic, swap } = await tableAt(cluster.doors(number));
          return topic === world.topic.name && swap === undefined;
        },
        { what: `node ${number} to swap` },
      );
    }
    await this.#openLibrary();
    await this.check('after a swap');
    if (!world.scenario.expiry) return;
    // A table that a running node has opened would wait 10 s before it writes tombstones for expired values.
    await this.#stopNodes(world.nodes);
    await this.#startNodes(world.nodes);
  }

  /** Writes some rows again, and has Kafka delete all records before these writes. */
  async deleteOldRecords(): Promise<void> {
    const world = this.#world;
    const { model, cluster, topic, library } = world;
    const starts = await topic.read();
    await foreignPut(world, world.anchor);
    await world.catchUp();
    for (const row of world.rows.filter(() => world.random.below(2) === 0)) await this.#takePlainStep(row);
    await topic.deleteBefore(starts);
    for (const row of world.rows) {
      if (world.recordsOf(row).length === 0) model.set(row, { value: undefined }, 'retention');
    }
    const isGone = async (): Promise<boolean> => {
      const scans = cluster.numbers.map(async (number) => collected((await cluster.doors(number).avro()).scan()));
      const inLibrary = library === undefined ? [] : (await collected(library.entries())).map(([, entry]) => entry);
      const entries = [...(await Promise.all(scans)).flat(), ...inLibrary];
      // With SHARD, no scan shows a value that a later one at another node hides, but its node counts it until it has
      // dropped it.
      let wrongCounts = 0;
      const compare = new Comparison(world, () => wrongCounts++);
      for (const keptBy of cluster.numbers) compare.count((await tableAt(cluster.doors(keptBy))).keys, { keptBy });
      return wrongCounts === 0 && entries.every(({ partition, offset }) => offset >= starts[partition]!);
    };
    await until(isGone, { what: 'old records to go', timeoutMs: sweptWithinMs }).catch(ignoreTimeout);
    await this.check('after retention');
  }

  /** Restarts a node of each cluster from its snapshot, which lacks some writes. */
  async restart(): Promise<void> {
    const world = this.#world;
    const numbers = [1, ...world.rowNodes.slice(-1)];
    await this.#stopNodes(numbers);
    for (const row of shuffled(world.random, world.rows).slice(0, 2)) await foreignPut(world, row);
    await this.#startNodes(numbers);
    for (const number of numbers) await this.#checkStart(number, true);
    await this.check('after a restart', numbers);
  }

  /** Restarts the nodes that keep rows with the other choice of fields, which their snapshots do not fit. */
  async changeKeepFields(): Promise<void> {
    const world = this.#world;
    await this.#stopNodes(world.rowNodes);
    await this.#checkSnapshots();
    world.dropsFields = !world.dropsFields;
    world.serveTopic();
    await this.#startNodes(world.rowNodes);
    for (const number of world.rowNodes) await this.#checkStart(number, false);
    await this.check('after a change of keepFields', world.rowNodes.slice(0, 1));
    await this.#stopNodes(world.rowNodes);
    await this.#checkSnapshots();
  }

  /** Replaces the nodes and the library with new ones, which read the topic after Kafka has removed its tombstones. */
  async compact(): Promise<void> {
    const { cluster, topic, scenario, nodes, rowNodes } = this.#world;
    await Promise.all([this.#stopNodes(nodes), topic.compact()]);
    this.#world.isCompacted = true;
    cluster.set({ DATA_DIR: join(cluster.folder, 'new') });
    await this.#startNodes([0, ...(scenario.shard ? [1] : []), ...rowNodes]);
    await this.#openLibrary();
    await this.check('after compaction');
  }

  async #checkStart(number: number, fromSnapshot: boolean): Promise<void> {
    const { startedFrom } = await tableAt(this.#world.cluster.doors(number));
    if ((startedFrom?.place === 'snapshot') === fromSnapshot) return;
    this.#world.model.disagree('the start', `/tables at ${number}`, JSON.stringify(startedFrom));
  }

  async #checkSnapshots(): Promise<void> {
    const { cluster, model, rowNodes, dropsFields, topic } = this.#world;
    const files = await cluster.snapshotsOf(rowNodes, topic.name);
    // The anchor has a color, so this shows that the search can find a value.
    if (!files.includes(model.get(this.#world.anchor).value!.color)) model.disagree('a snapshot', 'file', 'no rows');
    if (dropsFields && files.includes(note)) model.disagree('a snapshot', 'file', 'a field that is not in keepFields');
  }

  async #fillNewTopic(): Promise<void> {
    const world = this.#world;
    await world.addTopic();
    const some = world.rows.filter(() => world.keys.needsAllRows || world.random.below(2) === 0);
    for (const row of shuffled(world.random, [world.anchor, ...some])) await foreignPut(world, row);
    await world.topic.read();
  }

  async #startNodes(numbers: readonly number[]): Promise<void> {
    const world = this.#world;
    await world.cluster.start(numbers);
    const keepsRows = (number: number): boolean => world.rowNodes.includes(number);
    const firsts = numbers.filter((number) => number === numbers.find((each) => keepsRows(each) === keepsRows(number)));
    // One node of each cluster tells of all changes, unless it keeps only a part.
    for (const number of world.scenario.viewsOnly ? [] : world.scenario.shard ? numbers : firsts) {
      this.#watchers.set(number, await watchNode(world, number));
    }
    for (const number of firsts) this.#live.set(number, await liveAtNode(world, number));
  }

  async #stopNodes(numbers: readonly number[]): Promise<void> {
    for (const number of numbers) this.#watchers.delete(number);
    for (const number of numbers) this.#live.delete(number);
    await this.#world.cluster.stop(numbers);
  }

  async #openLibrary(): Promise<void> {
    if (this.#world.scenario.viewsOnly) return;
    await this.#world.openLibrary();
    this.#watchers.set('library', watchLibrary(this.#world));
    this.#live.set('library', liveInLibrary(this.#world.library));
  }

  #takePlainStep(row: Row): Promise<void> {
    const steps = plainSteps.filter((step) => step.appliesTo?.(this.#world, row) ?? true);
    return this.#take(this.#world.random.pick(steps), row);
  }

  /** Runs the step, and reads its rows at each node. */
  async #take(step: Step, row: Row): Promise<void> {
    const world = this.#world;
    const { model, cluster } = world;
    const faults = model.faults.length;
    await this.#recallForgottenRows();
    if (step.usesLibrary) await world.catchUp();
    const changed = await step.run(world, row).catch((error) => model.disagree(row.name, step.name, `${error}`));
    const number = cluster.numbers[this.#steps++ % cluster.numbers.length]!;
    // This read comes first, because it must wait for the included table by itself.
    if (world.scenario.include && !world.scenario.viewsOnly) {
      const reader = `include at ${number}`;
      await compareIncludedKeys(world, Comparison.of(world, reader, number), cluster.doors(number), [row]).catch(
        (error) => model.disagree(row.name, reader, `${error}`),
      );
    }
    await world.topic.read();
    // These reads are linearizable, so each node has also caught up for the next step.
    const readAt = (number: number): Promise<void> => {
      const reader = `batch at ${number}`;
      return getInBatch(Comparison.of(world, reader, number), cluster.doors(number), changed ?? [row]).catch((error) =>
        model.disagree(row.name, reader, `${error}`),
      );
    };
    await Promise.all(cluster.numbers.map(readAt));
    // So columns exist before each kind of write, and must follow it.
    Comparison.of(world, `groups at ${number}`).groups(await groupsAt(cluster.doors(number), {}));
    if (!isShortForm) await compareSql(world);
    if (world.scenario.viewsOnly) await lookUpInViews(world, number, changed ?? [row]);
    world.report(`after ${step.name}`);
    if (model.faults.length > faults) await this.#adoptTable();
  }

  /** Writes rows again whose text would otherwise be that of a new key, which may get any schema. */
  async #recallForgottenRows(): Promise<void> {
    const world = this.#world;
    const forgotten = world.keys.needsAllRows ? world.rows.filter((row) => world.mayBeForgotten(row)) : [];
    for (const row of forgotten) await foreignPut(world, row);
    if (forgotten.length > 0) await world.catchUp();
  }

  /** Makes the model equal to the table, so that one fault is not reported again by each later read. */
  async #adoptTable(): Promise<void> {
    const { model, keys, cluster } = this.#world;
    type Page = { entries: { key: string; value: Value; expiresAt?: number }[] };
    const { entries } = await cluster.doors(0).ok<Page>('GET', '/rpc/scan');
    for (const row of keys.rows) {
      const { value, expiresAt } = entries.find(({ key }) => keys.nameOfText(key) === row.name) ?? {};
      if (shown(value) === shown(model.get(row).value)) continue;
      model.set(row, { value, expires: expiresAt !== undefined, mayReturn: !value }, 'the model follows a fault');
    }
  }
}
