import type { Message } from 'kafkajs';
import { encodeBytes } from '../clients/http-client.ts';
import type { Random } from '../protocol/mutations.ts';
import { until } from '../until.ts';
import { Cluster, type Login } from './cluster.ts';
import { hasIndexes } from './readers.ts';
import { type KeySpace, keySpaces } from './rights-cases.ts';
import { shuffled } from './seeds.ts';
import type { Stage } from './stage.ts';
import { Topic } from './topic.ts';
import { type TableKind, tableKinds, type ViewCase } from './view-cases.ts';
import { linesMax } from './view-questions.ts';
import {
  buyers,
  type Condition,
  conditions,
  foreignValue,
  type Hiding,
  type ShownRow,
  secret,
  shownFields,
  skus,
  some,
  stored,
} from './view-rows.ts';
import { rulesFor } from './view-rules.ts';

/** The view with claims. */
export const ownView = 'my_orders';
/** The view that has the same rows, with constants in place of the claims. */
export const roleView = 'acme_orders';
/** In a table of records, this partition has only rows of the view, so that their keys are equal in both tables. */
export const ownPartition = 1;

/** The tokens whose claim fits no view. Each stands in the place of the claim that the view needs. */
export const unfitClaims = { missing: undefined, null: null, object: { $ne: null }, nested: [['acme']] };

const crowdRows = 3_000;
const indexes = [
  'company',
  'total',
  'tags',
  'address.city',
  'status.x',
  'labels',
  ['company', 'status'],
  ['company', 'labels'],
  ['status', 'labels'],
];
const relations = {
  buyer: { table: 'links', key: 'buyer', fields: ['name'] },
  lines: {
    table: 'links',
    on: { order_no: 'no' },
    where: { void: { $ne: true } },
    sort: ['position'],
    limit: linesMax,
    fields: ['position', 'sku'],
  },
  audit: { table: 'links', key: 'buyer', fields: ['pin'] },
};
const linkRelations = {
  product: { table: 'links', key: 'sku', fields: ['name'] },
  supplier: { table: 'links', key: 'sku', fields: ['pin'] },
};

/** Returns the CONFIG_FILE of both tables, as a function of the topic. */
export function configurationOf(random: Random, { table, condition, path, types, writes }: ViewCase) {
  const kind: TableKind = tableKinds[table];
  const { where, inside }: Condition = conditions[condition];
  const orders = {
    keyFormat: keySpaces[kind.keys].format,
    ...kind.settings,
    ...(path === 'indexes' && { indexes: shuffled(random, indexes).slice(0, 5) }),
    ...(path === 'columns' && { columns: ['company', 'status', 'total', 'status.x', 'address.city'] }),
    ...(types && { types: { seen: 'time', total: 'number', paid: 'epoch_s' } }),
    relations,
  };
  const mayLack = ['lines.void', ...(condition === 'equal' ? ['draft'] : [])];
  const view = { table: 'orders', mayLack, fields: shownFields, relations: ['buyer', 'lines', 'lines.product'] };
  const views = {
    [ownView]: {
      ...view,
      where: where(($claim, _, separator) => ({ $claim, separator })),
      ...(writes && rulesFor(table, inside[0])),
    },
    [roleView]: { ...view, where: where((_, value, separator) => (separator ? value + separator : value)) },
  };
  const links = { keyFormat: 'string', valueFormat: 'json', indexes: ['order_no'], relations: linkRelations };
  return (topic: string): object => ({
    tables: { orders: { topic, ...orders }, links: { topic: `${topic}-links`, ...links } },
    views,
  });
}

/** `user` has the view, `part` only a prefix of it, and `rival` and `nobody` have the claims of other companies. */
function loginsOf({ where }: Condition, { prefixes }: KeySpace): Record<string, Login> {
  const claimsWith = (change: (value: unknown) => unknown): Record<string, unknown> => {
    const claims: Record<string, unknown> = { shop: 'north' };
    where((claim, value) => Object.assign(claims, { [claim]: change(value) }));
    return claims;
  };
  const other = (text: string) => claimsWith((value) => (Array.isArray(value) ? [text] : text));
  const claims = claimsWith((value) => value);
  const rights = [`read:${ownView}`];
  const prefix = `${prefixes[0]}` === 'north/' ? '{shop}/' : encodeBytes(prefixes[0]!);
  const unfit = Object.entries(unfitClaims).map(([name, value]) => [name, { claims: claimsWith(() => value), rights }]);
  return {
    user: { claims, rights: [...rights, `write:${ownView}`, 'sql'] },
    userElsewhere: { claims: { ...claims, sub: 'user', shop: 'south' }, rights },
    part: { claims, rights: [`read:${ownView}/${prefix}`] },
    rival: { claims: other('rival'), rights },
    nobody: { claims: other('{"$ne":null}'), rights },
    ...Object.fromEntries(unfit),
  };
}

/**
 * One of two tables that a view shows alike, with its nodes. The poor one has little outside the view, and the rich one
 * much.
 */
export class ViewTwin {
  readonly topic: Topic;
  readonly cluster: Cluster;
  readonly #nodes: readonly number[];
  readonly #links: Topic;
  readonly #stage: Stage;
  readonly #random: Random;
  readonly #kind: TableKind;
  readonly #keys: KeySpace;
  readonly #hiding: Hiding;
  /** Between partitions, the later timestamp wins. */
  #timeMs = Date.now() - 20_000;

  private constructor(stage: Stage, random: Random, viewCase: ViewCase, topics: Topic[], isRich: boolean) {
    [this.topic, this.#links] = topics as [Topic, Topic];
    this.#stage = stage;
    this.#random = random;
    this.#kind = tableKinds[viewCase.table];
    this.#keys = keySpaces[this.#kind.keys];
    const condition = conditions[viewCase.condition];
    this.#hiding = { condition, isRich, isBulky: viewCase.load === 'bulk', opensTexts: !!this.#kind.opensTexts };
    stage.register(`${this.topic.name}-key`, this.#keys.subject);
    const environment = {
      BROKER_LIST: stage.broker.brokerList,
      ...(!(isRich && viewCase.restart) && { SNAPSHOT_INTERVAL_MS: '0' }),
      ...(this.#keys.subject && { SCHEMA_REGISTRY_URL: stage.registry.url }),
      ...(viewCase.shard && { PARTITIONER: viewCase.shard }),
    };
    // The token `role` has every right to its view, so a door that refuses it does so because of the view.
    const rights = { app: ['admin'], role: [`admin:${roleView}`], claimless: [`read:${ownView}`] };
    const logins = { issuer: stage.issuer, users: loginsOf(condition, this.#keys) };
    this.#nodes = viewCase.writes === 3 || viewCase.shard ? [0, 1, 2] : [0];
    this.cluster = new Cluster({ size: this.#nodes.length, shard: !!viewCase.shard, environment, rights, logins });
  }

  static async create(stage: Stage, name: string, random: Random, viewCase: ViewCase, isRich: boolean) {
    const [partitions, settings] =
      viewCase.table === 'records' ? [3, { 'cleanup.policy': 'delete' }] : [viewCase.partitions, {}];
    const topics = await Promise.all([
      Topic.create(stage, name, partitions, settings),
      Topic.create(stage, `${name}-links`, 1),
    ]);
    return new ViewTwin(stage, random, viewCase, topics, isRich);
  }

  get #hasRecords(): boolean {
    return this.#kind.settings.rows === 'records';
  }

  /**
   * Writes the first records. `absent` has the keys that the poor table lacks, and the rich one has outside the view.
   */
  async fill(rows: readonly ShownRow[], absent: readonly Buffer[], foreignRows: number): Promise<void> {
    const random = this.#random;
    const products = skus.slice(0, -1).map((sku) => this.#link(sku, { name: sku.toUpperCase() }));
    const people = buyers.flatMap((name) => [0, 1].map((i) => this.#link(`${name}/${i}`, { name })));
    await this.#links.produce([...products, ...people, ...rows.flatMap((row) => this.#linesOf(row))]);
    const own = rows.map((row) => this.#own(row, this.#hiding.isBulky));
    // Values are costly to encode, so foreign rows share a few.
    const values = Array.from({ length: Math.min(foreignRows, 12) }, () => this.#foreign(Buffer.alloc(0)));
    const small = { value: this.#encoded(foreignValue(random, { ...this.#hiding, isRich: false })) };
    const foreign = Array.from({ length: foreignRows }, (_, i) => ({
      ...(i < 30 ? random.pick(values) : small),
      key: this.#keys.own(100 + i).bytes,
    }));
    const mixed = this.#hasRecords ? own : shuffled(random, [...own, ...foreign.splice(0, 30)]);
    if (this.#hiding.isRich) {
      // These records no longer count once the later ones are written.
      const older = some(random, rows).map((row) => this.#foreign(this.#anySpelling(row)));
      const moved = this.#hasRecords ? [] : absent.map((bytes) => this.#own({ ...rows[0]!, key: { text: '', bytes } }));
      await this.#produce([...older, ...moved]);
      mixed.push(...absent.map((key) => this.#departure(key)));
    }
    await this.#produce([...foreign, ...mixed]);
  }

  static foreignRowsOf(random: Random, { load }: ViewCase): [poor: number, rich: number] {
    return [random.below(3), load === 'crowd' ? crowdRows : random.pick([3, 12, 30])];
  }

  async start(configuration: object): Promise<void> {
    const { cluster } = this;
    cluster.set(cluster.configFile(configuration));
    await cluster.start(this.#nodes);
    await until(() => hasIndexes(cluster.doors(0)), { what: 'the indexes' });
  }

  /** Creates or changes a row of the view. */
  put(row: ShownRow): Promise<void> {
    return this.#produce([this.#own(row)]);
  }

  /** Changes a row of the view, and keeps its address out of a text, into which no update may reach. */
  putWritable(row: ShownRow): Promise<void> {
    const value = this.#encoded(stored(this.#random, row, { ...this.#hiding, opensTexts: false }));
    return this.#produce([{ key: row.key.bytes, value }]);
  }

  /** Writes the row's lines from this place on. */
  async putLines(row: ShownRow, from = 0): Promise<void> {
    const records = this.#linesOf({ ...row, lines: row.lines.slice(from) });
    if (records.length > 0) await this.#links.produce(records);
  }

  /** The poor table deletes the row. The rich one may also give it to another company, in any spelling of its key. */
  takeAway(row: ShownRow): Promise<void> {
    const isPoor = !this.#hiding.isRich;
    return this.#produce([isPoor ? { key: row.key.bytes, value: null } : this.#departure(this.#anySpelling(row))]);
  }

  /** Changes hidden fields of these rows and of what they include, and rows outside the view. */
  async changeHidden(rows: readonly ShownRow[], absent: readonly Buffer[]): Promise<void> {
    const rewritten = this.#hasRecords ? [] : rows.map((row) => this.#own(row));
    const foreign = [...absent, this.#keys.own(100).bytes].map((key) => this.#departure(key));
    await this.#produce(shuffled(this.#random, [...rewritten, ...foreign]));
    const product = this.#link(skus[0]!, { name: skus[0]!.toUpperCase() });
    await this.#links.produce([product, ...rows.flatMap((row) => this.#linesOf(row))]);
  }

  /** Resolves when the node has applied all records of both topics. */
  async catchUp(): Promise<void> {
    const query = { table: 'links', consistency: 'linearizable', limit: 1 };
    await Promise.all([this.cluster.catchUp(), this.cluster.doors(0).ok('GET', '/rpc/scan', { query })]);
  }

  async remove(): Promise<void> {
    await this.cluster.remove();
    await Promise.all([this.topic.remove(), this.#links.remove()]);
  }

  #anySpelling({ key, order }: ShownRow): Buffer {
    const isOwn = key.bytes.equals(this.#keys.own(order.no).bytes);
    return this.#random.pick([key.bytes, ...(isOwn ? this.#keys.respelled(order.no) : [])]);
  }

  #own(row: ShownRow, isBulky = false): Message {
    const value = this.#encoded(stored(this.#random, row, { ...this.#hiding, isBulky }));
    const headers = this.#hiding.isRich && { headers: { trace: secret, 'content-type': `application/${secret}+json` } };
    if (!this.#hasRecords) return { key: row.key.bytes, value, ...headers };
    return { key: this.#hiding.isRich ? secret : null, value, partition: ownPartition, ...headers };
  }

  #foreign(key: Buffer): Message {
    return { key, value: this.#encoded(foreignValue(this.#random, this.#hiding)) };
  }

  #departure(key: Buffer): Message {
    return this.#random.below(4) === 0 ? { key, value: null } : this.#foreign(key);
  }

  #encoded(value: object | string): Buffer | string {
    if (typeof value === 'string') return value;
    const before = { status: secret, company: this.#hiding.condition.inside[0] };
    // This drops the members that are undefined.
    return this.#kind.encode(JSON.parse(JSON.stringify(value)), before, this.#stage);
  }

  #link(key: string, shown: object): Message {
    const hidden = this.#hiding.isRich && { pin: `${secret} ${this.#random.next()}`, 'name.x': secret };
    return { key, value: JSON.stringify({ ...hidden, ...shown }) };
  }

  /** The rich table also has lines that the relation leaves out, and lines of foreign orders. */
  #linesOf({ order: { no }, lines }: ShownRow): Message[] {
    const { isRich } = this.#hiding;
    const keyOf = (position: number): string => `line/${no}/${isRich ? 99 - position : position}`;
    const own = lines.map((line) => this.#link(keyOf(line.position), { order_no: no, ...line }));
    if (!isRich) return own;
    const voided = this.#link(`void/${no}`, { order_no: no, position: -1, sku: secret, void: true });
    return [...own, voided, this.#link(`foreign/${no}`, { order_no: 100 + no, position: 0, sku: secret })];
  }

  async #produce(records: readonly Message[]): Promise<void> {
    const placed = records.map((record, i) => ({
      ...(this.#hasRecords && { partition: 2 * (i % 2) }),
      ...record,
      timestamp: String(this.#timeMs++),
    }));
    // A batch has to stay below the topic's `max.message.bytes`.
    while (placed.length > 0) {
      let bytes = 0;
      const end = placed.findIndex(({ key, value }) => {
        bytes += (key?.length ?? 0) + (value?.length ?? 0);
        return bytes > 900_000;
      });
      await this.topic.produce(placed.splice(0, end < 0 ? placed.length : end));
    }
  }
}
