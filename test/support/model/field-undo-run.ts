import { ok } from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { isShortForm } from '../generators/counts.ts';
import { freshTopicName } from '../kafka/topics.ts';
import { Random } from '../protocol/mutations.ts';
import { Cluster } from './cluster.ts';
import { authorHeader, RowLaw, type UndoTerms } from './field-undo-law.ts';
import { codecs, registryAnswers } from './field-undo-values.ts';
import { idOf, roleOf, type Shop, ShopWriters } from './field-undo-writers.ts';
import { type PastAnswer, type PastRow, pastAt } from './pasts.ts';
import { ProcessPair } from './process-pair.ts';
import type { Stage } from './stage.ts';
import { type OnBroker, Topic } from './topic.ts';

export const fieldUndoScenarios = [
  { values: 'json', spellings: true, kills: false },
  { values: 'avro', spellings: false, kills: true },
  { values: 'protobuf', spellings: false, kills: false },
  { values: 'json', spellings: false, kills: true },
  { values: 'avro', spellings: true, kills: false },
  { values: 'protobuf', spellings: true, kills: true },
  { values: 'json', spellings: true, kills: false, shard: true },
] as const;

/** The long form repairs a deploy with each selection. A run with kills loses the node `victim` meanwhile. */
const allDeploys = [
  { fields: ['price', 'tax.rate', 'note'], author: undefined, victim: undefined },
  { fields: ['price', 'tags', 'tax', 'serial'], author: 'deploy', victim: 0 },
  { fields: ['tags', 'tax.rate', 'tax.zone', 'serial'], author: undefined, victim: 1 },
];
const rowsPerDeploy = 64;
const rowsInUse = 16;
const faultsMax = 5;
/** The operator undoes without the right `read`. */
const rights = { app: ['read', 'write'], deploy: ['read', 'write'], operator: ['history', 'write'] };

export async function runFieldUndo(
  stage: OnBroker & Pick<Stage, 'registry'>,
  scenario: (typeof fieldUndoScenarios)[number],
  seed: number,
): Promise<string[]> {
  const { values, spellings, kills } = scenario;
  Object.assign(stage.registry.answers, registryAnswers);
  const codec = codecs[values];
  const deploys = isShortForm ? [allDeploys[kills ? 1 : 0]!] : allDeploys;
  const topic = await Topic.create(stage, freshTopicName('field-undo'), 3, { 'min.compaction.lag.ms': '3600000' });
  const environment = {
    BROKER_LIST: stage.broker.brokerList,
    KAFKA_TOPIC: topic.name,
    KEY_FORMAT: spellings ? 'json' : 'string',
    VALUE_FORMAT: codec.format,
    SCHEMA_REGISTRY_URL: stage.registry.url,
    RECORD_AUTHOR: 'true',
  };
  const nodes = kills
    ? new ProcessPair(environment, rights)
    : new Cluster({ size: 2, shard: 'shard' in scenario, environment, rights });
  const shop = { random: new Random(seed), codec, topic, nodes, spellings };
  const writers = new ShopWriters(shop);
  try {
    await nodes.start([0, 1]);
    const repairs: Repair[] = [];
    for (const [i, { fields, author }] of deploys.entries()) {
      const ids = Array.from({ length: rowsPerDeploy }, (_, row) => i * rowsPerDeploy + row);
      const since = await writers.round(ids, 'app', 100);
      await writers.round(ids, 'deploy', 70);
      await writers.round(ids, 'app', 10);
      const until = await writers.round(ids, 'deploy', 20);
      await writers.round(ids, 'app', 15);
      await writers.round(ids, 'app', 5);
      repairs.push(new Repair(shop, writers, ids, { since, until, fields, author }));
    }
    for (const [i, repair] of repairs.entries()) await repair.run(kills ? deploys[i]!.victim : undefined);
    return repairs.flatMap(({ faults }) => faults).slice(0, faultsMax);
  } finally {
    await nodes.remove();
    await topic.remove();
  }
}

/** Undoes one deploy at node 0, and compares the plan, the reports and the written records with the law. */
class Repair {
  readonly faults: string[] = [];
  readonly #shop: Shop;
  readonly #writers: ShopWriters;
  readonly #ids: readonly number[];
  readonly #terms: UndoTerms;
  /** The rows in which the undo may have overwritten another producer, and has said so or was killed. */
  readonly #excused = new Set<number>();

  constructor(shop: Shop, writers: ShopWriters, ids: readonly number[], terms: UndoTerms) {
    this.#shop = shop;
    this.#writers = writers;
    this.#ids = ids;
    this.#terms = terms;
  }

  async run(victim: number | undefined): Promise<void> {
    await this.#checkPlan();
    if (victim === undefined) await this.#undoInUse();
    else await this.#undoAndKill(victim);
    await this.#shop.nodes.catchUp();
    await this.#undo(true);
    await this.#checkLog();
    await this.#checkPlan();
  }

  async #checkPlan(): Promise<void> {
    const { rows } = await this.#undo(false);
    await this.#checkRows(rows, (law, _, row) => {
      if (law.isAddedOrDeleted) return row?.action === 'whole' ? undefined : 'is not planned as added or deleted';
      const fields = (row?.fields ?? []) as { name: string; outcome?: string }[];
      const planned = Object.fromEntries(fields.map(({ name, outcome = row!.action }) => [name, outcome]));
      return isDeepStrictEqual(planned, law.outcomes())
        ? undefined
        : `needs the plan ${JSON.stringify(law.outcomes())}`;
    });
  }

  async #undoInUse(): Promise<void> {
    const began = [...(await this.#shop.topic.read())];
    const ended = new AbortController();
    const writing = this.#ids.slice(0, rowsInUse).map((id) => this.#writers.keepWriting(id, ended.signal));
    const [{ rows }] = await Promise.all([this.#undo(true).finally(() => ended.abort()), ...writing]);
    await this.#checkRows(rows, (law, id, row) => {
      const role = roleOf(id);
      const isSpread = row?.action === 'unconfirmed' && JSON.stringify(row).includes('way to another partition');
      if (row?.action === 'unconfirmed' && !isSpread) {
        this.#excused.add(id);
        return role === 'produced' ? undefined : 'is unconfirmed, although only nodes have written it';
      }
      const isWritten = row?.action === 'restore' || row?.action === 'partial' || isSpread;
      if (law.repairs.length !== Number(isWritten)) return `was written ${law.repairs.length} times`;
      const { partition } = law.versions[law.repairs[0] ?? -1] ?? {};
      const outside = isWritten ? law.versions.filter((each) => each.partition !== partition) : [];
      // To delete a deleted row writes a tombstone to the home of that spelling, perhaps after the undo's last read.
      const certain = outside.filter((each) => each.product !== undefined || each.offset < began[each.partition]!);
      if (isSpread ? outside.length === 0 : certain.length > 0) {
        return 'must be unconfirmed exactly if it has records in another partition';
      }
      const { since, until } = this.#terms;
      const undone = law.versions.filter(
        (each) => each.offset >= since[each.partition]! && each.offset < until[each.partition]!,
      );
      const movedTo = undone.some((each) => each.partition !== partition) ? partition : undefined;
      if ((row as { move?: { to: number } } | undefined)?.move?.to !== movedTo) return `needs the move to ${movedTo}`;
      // The number of tries is bounded, but sales alone must not use them up.
      const mayStay = row?.action === 'failed' && (role === 'produced' || role === 'edited');
      return mayStay || law.due().length === 0 ? undefined : `keeps the damaged ${law.due()}`;
    });
  }

  /** Kills a node as soon as the log has a record of the undo, and starts it again. */
  async #undoAndKill(victim: number): Promise<void> {
    const { nodes, topic } = this.#shop;
    ok(nodes instanceof ProcessPair);
    const { length } = topic.records;
    const ended = new AbortController();
    const writing = this.#ids.slice(0, rowsInUse).map((id) => this.#writers.keepWriting(id, ended.signal));
    const settled = Promise.allSettled([this.#undo(true).finally(() => ended.abort()), ...writing]);
    const hasBegun = (): boolean =>
      topic.records.slice(length).some(({ headers }) => headers[authorHeader] === 'operator');
    while (!ended.signal.aborted && !hasBegun()) await sleep(1);
    ended.abort();
    await nodes.kill(victim);
    await nodes.start([victim]);
    await settled;
    for (const id of this.#ids) if (roleOf(id) === 'produced') this.#excused.add(id);
  }

  async #checkLog(): Promise<void> {
    const query = { consistency: 'linearizable', limit: 1_000 };
    const { entries } = await this.#shop.nodes.doors(1).ok<{ entries: PastRow[] }>('GET', '/rpc/scan', { query });
    let repairs = 0;
    await this.#checkRows(entries, (law, id, served) => {
      repairs += law.repairs.length;
      const breach = law.repairs.map((index) => law.breachAt(index)).find(Boolean);
      if (breach !== undefined && !this.#excused.has(id)) return breach;
      if (law.due().length > 0) return `keeps the damaged ${law.due()} after the second undo`;
      const last = law.versions.at(-1);
      const expected = last?.product && `${last.partition}:${last.offset}`;
      return expected === (served && `${served.partition}:${served.offset}`)
        ? undefined
        : 'is not served as the log has it';
    });
    if (repairs === 0) this.faults.push('the undo has written no row, which shows too little');
  }

  async #checkRows(
    rows: readonly PastRow[],
    faultOf: (law: RowLaw, id: number, row: PastRow | undefined) => string | undefined,
  ): Promise<void> {
    await this.#shop.topic.read();
    for (const id of this.#ids) {
      const law = new RowLaw(this.#shop.codec, this.#terms, this.#writers.versionsOf(id));
      const row = rows.find(({ key }) => idOf(key) === id);
      const fault = faultOf(law, id, row);
      if (fault === undefined) continue;
      const versions = law.versions.map(
        ({ partition, offset, key, schema, product, headers }) =>
          `${partition}:${offset} ${key} ${JSON.stringify([schema, product, headers])}`,
      );
      const lines = [
        `the ${roleOf(id)} row ${id} ${fault}`,
        JSON.stringify(this.#terms),
        JSON.stringify(row),
        ...versions,
      ];
      this.faults.push(lines.join('\n  '));
    }
  }

  async #undo(write: boolean): Promise<PastAnswer> {
    const textOf = (cut: readonly number[]): string => cut.map((offset, partition) => `${partition}:${offset}`).join();
    const body = { ...this.#terms, since: textOf(this.#terms.since), until: textOf(this.#terms.until), write };
    const answer = await pastAt(this.#shop.nodes.doors(0, 'operator'), 'undo', body);
    if (answer.result === undefined) throw new Error(`the undo has failed: ${answer.detail}`);
    return answer;
  }
}
