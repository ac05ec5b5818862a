import { openTable, type TopicTable } from '../../../src/embed/embed.ts';
import { encodeBytes } from '../clients/http-client.ts';
import type { ReadRecord } from '../clients/read-log.ts';
import { Random } from '../protocol/mutations.ts';
import { glueVariables } from '../registry/glue/login.ts';
import { Cluster, type Environment } from './cluster.ts';
import { Crowd, type CrowdKeys } from './crowd.ts';
import type { Doors } from './doors.ts';
import { type KeyKind, keyKinds, type Row } from './key-kinds.ts';
import { linkTable, recordsOfLinks, relations } from './links.ts';
import { Model } from './model.ts';
import { schemaPath } from './packings.ts';
import type { Scenario } from './scenarios.ts';
import type { Stage } from './stage.ts';
import { Topic } from './topic.ts';
import { keptFields, shown, type Value, type ValueKind, valueKinds } from './value-kinds.ts';
import { hasViews, viewer, viewerElsewhere, viewRelations, viewsOf } from './view-readers.ts';

export type Library = TopicTable<Value, unknown>;

/**
 * Two colors are times, so that groups by time and relative constants have something to find. They are of one day only
 * in Madrid.
 */
export const colors = ['red', 'green', 'blue', '2001-10-27T22:30:00Z', '2001-10-28 23:30:00+01:00'];
/** A value with this time to live has expired before the next step. */
export const shortTtlMs = 20;
/** A value with this time to live outlasts the run. */
export const longTtlMs = 3_600_000;

/** A node forgets a tombstone a minute after its time. Only a very slow run takes that long. */
const tombstoneKnownMs = 40_000;
const withRetention = { 'cleanup.policy': 'compact,delete', 'retention.ms': '86400000' };

/** Shows the bytes of a key on one short line. */
export function shownKey(key: Buffer): string {
  const text = key.toString('latin1').replace(/"type": ?"struct".*"optional": ?false\}/, '…');
  return text.replace(/[^ -~…]/g, (byte) => encodeBytes(Buffer.from(byte, 'latin1')));
}

/** The time by which a record competes with those of other partitions. */
export function timeOf({ headers, timestampMs }: ReadRecord): number {
  return Number(headers['bitacora-as-of'] ?? timestampMs);
}

/** Everything that one run has: a topic, its nodes, the library and the model. */
export class World {
  readonly model = new Model();
  readonly stage: Stage;
  readonly scenario: Scenario;
  readonly random: Random;
  readonly keys: KeyKind;
  readonly values: ValueKind;
  readonly cluster: Cluster;
  /** The settings that nodes and `load --topic` share. */
  readonly environment: Environment;
  /** This row always has a value in its first spelling, so the table never forgets the schema of its keys. */
  readonly anchor: Row;
  /** All other rows. */
  readonly rows: readonly Row[];
  /** The nodes that take writes. Views have three, unless a strain makes each node costly. */
  readonly nodes: readonly number[];
  /** The nodes with `keep: rows`. They are read-only. */
  readonly rowNodes: readonly number[];
  /** Whether `rowNodes` have `keepFields`. */
  dropsFields: boolean;
  library: Library | undefined;
  /** Whether writes may have `shortTtlMs`. */
  hasShortTtls = false;
  /** Whether Kafka has removed the tombstones. */
  isCompacted = false;
  /**
   * The tables that a strain adds to the first cluster, and the relations that it adds to the model's table. See
   * `serveTopic`.
   */
  moreTables: Record<string, object> = {};
  moreRelations: object | undefined;
  /** The prefix by which Redis keys may name the model's table. It is empty if the nodes take no prefixes. */
  readonly redisPrefix: string;
  readonly #name: string;
  readonly #topics: Topic[] = [];
  readonly #sideTopics: Topic[] = [];
  readonly #rowNames = new WeakMap<ReadRecord, string>();
  #links: Topic | undefined;
  #writes = 0;

  constructor(stage: Stage, scenario: Scenario, seed: number) {
    this.stage = stage;
    this.scenario = scenario;
    this.random = new Random(seed);
    this.#name = `model-${seed}`;
    this.redisPrefix = scenario.include || (scenario.file && seed % 2 === 1) ? 'rows:' : '';
    this.keys = keyKinds[scenario.keys](scenario.versions);
    // `keepFields` drops the field that the second version adds.
    this.values = valueKinds[scenario.values](scenario.keep ? 2 : scenario.versions);
    this.nodes = hasViews(scenario) && !scenario.strain ? [0, 1, 2] : [0, 1];
    this.rowNodes = scenario.keep ? [this.nodes.length, ...(scenario.shard ? [3] : [])] : [];
    this.dropsFields = this.random.below(2) === 0;
    this.anchor = this.keys.rows[0]!;
    this.rows = this.keys.rows.slice(1);
    this.environment = {
      BROKER_LIST: stage.broker.brokerList,
      KEY_FORMAT: this.keys.format,
      VALUE_FORMAT: this.values.format,
      ...(`${scenario.keys}${scenario.values}`.includes('/') && { BITACORA_SCHEMA_PATH: schemaPath }),
      ALLOW_RETENTION: String(scenario.retention),
      ...(this.redisPrefix && { BITACORA_REDIS_PREFIXES: 'true' }),
      ...(scenario.types && {
        BITACORA_TYPES: scenario.file ? 'rows:color=timestamptz,rows:n=integer' : 'color=time,n=integer',
      }),
      ...(!scenario.newestSchema && { BITACORA_NEWEST_SCHEMA: 'false' }),
      ...((this.keys.subject ?? this.values.subject) && { SCHEMA_REGISTRY_URL: stage.registry.url }),
      ...(scenario.values === 'glue' && glueVariables(stage.registry.url)),
    };
    // An include with `on` needs an index.
    const indexes = (scenario.indexes || scenario.include) && { INDEXES: scenario.indexes ? 'color,n' : 'color' };
    const part = [`read:*/${encodeBytes(this.keys.prefix)}`, 'read:links', 'sql'];
    const rights = { app: ['read', 'write', 'history', 'sql'], part };
    this.cluster = new Cluster({
      size: this.nodes.length,
      shard: scenario.shard,
      environment: {
        ...this.environment,
        ...indexes,
        READ_THREADS: String(scenario.threads),
      },
      rights: scenario.tokens ? rights : undefined,
      logins: hasViews(scenario) ? { issuer: stage.issuer, users: { viewer, viewerElsewhere } } : undefined,
    });
  }

  /** The newest topic. */
  get topic(): Topic {
    return this.#topics.at(-1)!;
  }

  /** Makes a new topic, in which no row has a value. */
  async addTopic(): Promise<void> {
    const { stage, scenario } = this;
    const name = `${this.#name}-${this.#topics.length}`;
    stage.register(`${name}-key`, this.keys.subject);
    stage.register(`${name}-value`, this.values.subject);
    this.#topics.push(await Topic.create(stage, name, scenario.partitions, scenario.retention ? withRetention : {}));
    for (const row of this.keys.rows) this.model.set(row, { value: undefined }, `new topic ${name}`);
  }

  /** Makes the topic of the table `links`, which does not change during the run. */
  async addLinks(): Promise<void> {
    this.#links = await this.addSideTopic('links', 1);
    await this.#links.produce(recordsOfLinks(this.keys));
  }

  /** Makes the topic of another table than the model's. */
  async addSideTopic(name: string, partitions: number, settings: Environment = {}): Promise<Topic> {
    const topic = await Topic.create(this.stage, `${this.#name}-${name}`, partitions, settings);
    this.#sideTopics.push(topic);
    return topic;
  }

  /** Makes an empty crowd. With SHARD, each node keeps one of its partitions. */
  async addCrowd(keys: CrowdKeys): Promise<Crowd> {
    return new Crowd(this, await this.addSideTopic('crowd', 2), keys);
  }

  /** Tells the nodes to serve the newest topic. */
  serveTopic(): void {
    const { cluster, scenario, dropsFields } = this;
    const { name: topic } = this.topic;
    if (!scenario.file) {
      cluster.set({ KAFKA_TOPIC: topic });
      cluster.setSecond({ KEEP: 'rows', ...(dropsFields && { KEEP_FIELDS: keptFields.join() }) });
      return;
    }
    const hasSome = hasViews(scenario);
    const named = scenario.include && { ...relations, ...(hasSome && viewRelations) };
    const fileWith = (name: string, settings: object, moreTables = {}): Environment => {
      // A new topic gets some of the rows, by chance.
      const rows = { topic, acceptLossOf: this.#topics.at(-2)?.name, ...(named && { relations: named }), ...settings };
      const links = this.#links && { topic: this.#links.name, ...linkTable };
      const others = [...(links ? ['links'] : []), ...Object.keys(moreTables)];
      const views = hasSome ? viewsOf(scenario, 'keep' in settings ? undefined : others) : undefined;
      return cluster.configFile({ tables: { rows, links, ...moreTables }, views }, name);
    };
    const more = this.moreRelations && { relations: { ...named, ...this.moreRelations } };
    cluster.set(fileWith('config.json', { ...more }, this.moreTables));
    cluster.setSecond(fileWith('second.json', { keep: 'rows', ...(dropsFields && { keepFields: keptFields }) }));
  }

  /** Decodes the bytes that a node gives for a value. */
  decodeAt(number: number, bytes: Buffer): Value {
    return this.rowNodes.includes(number) ? JSON.parse(bytes.toString()) : this.values.decode(bytes);
  }

  /** The fields of a value that the node should have dropped. */
  strayFieldsAt(number: number | undefined, value: object | undefined): string[] {
    const drops = this.dropsFields && this.rowNodes.some((each) => each === number);
    return drops ? Object.keys(value ?? {}).filter((field) => !keptFields.includes(field)) : [];
  }

  /** Opens the newest topic in the library, if that has the format of the keys. */
  async openLibrary(): Promise<void> {
    const { stage, scenario, keys, values } = this;
    await this.library?.close();
    this.library =
      keys.library &&
      (await openTable({
        brokers: [stage.broker.brokerList],
        topic: this.topic.name,
        key: keys.library.format(stage.registry.url),
        value: values.libraryFormat(stage.registry.url),
        indexes: scenario.indexes ? ['color', 'n'] : [],
        types: scenario.types ? { color: 'timestamptz', n: 'integer' } : {},
        allowRetention: scenario.retention,
      }));
  }

  /** Resolves when the nodes, the library and `recordsOf` have all that was written. */
  async catchUp(): Promise<void> {
    const partitions = Array.from({ length: this.topic.partitions }, (_, partition) => partition);
    const reached = partitions.map((partition) => this.library?.reach(partition));
    await Promise.all([this.cluster.catchUp(), this.topic.read(), ...reached]);
  }

  /** Returns a node that takes writes. */
  anyNode(): Doors {
    const { cluster, rowNodes } = this;
    return cluster.doors(this.random.pick(cluster.numbers.filter((number) => !rowNodes.includes(number))));
  }

  newValue(): Value {
    this.#writes += 1;
    return { n: this.#writes, color: this.random.pick(colors) };
  }

  /** The records of a row in all its spellings, oldest first. */
  recordsOf({ name }: Pick<Row, 'name'>): ReadRecord[] {
    return this.topic.records.filter((record) => {
      if (record.key!.equals(Topic.filler)) return false;
      if (!this.#rowNames.has(record)) this.#rowNames.set(record, this.keys.nameOfBytes(record.key!));
      return this.#rowNames.get(record) === name;
    });
  }

  /** The values of a row that compaction would keep: each is the last record of its bytes in its partition. */
  keptValuesOf(row: Row): ReadRecord[] {
    const last = new Map(this.recordsOf(row).map((each) => [`${each.partition} ${each.key!.toString('hex')}`, each]));
    return [...last.values()].filter(({ value }) => value !== null);
  }

  /** The bytes of the key under which the model's value of the row was written last. */
  countingKeyOf(row: Row): Buffer | undefined {
    const n = this.model.get(row).value?.n;
    return (
      this.recordsOf(row).findLast(({ value }) => value !== null && this.values.decode(value).n === n)?.key ?? undefined
    );
  }

  /** Whether a node may know nothing of the row, because it has no value and no recent tombstone. */
  mayBeForgotten(row: Row): boolean {
    const isOld = (record: ReadRecord): boolean => timeOf(record) < Date.now() - tombstoneKnownMs;
    return this.model.get(row).value === undefined && this.recordsOf(row).every(isOld);
  }

  /**
   * Whether a node may refuse the row's texts. Connect's schemas are in the keys, so a node that starts knows only
   * those of keys that it has.
   */
  mayLackSchemaOf(row: Row): boolean {
    if (this.keys.format !== 'connect') return false;
    const fieldsOf = ({ name }: Row): string => Object.keys(JSON.parse(name)).join();
    return this.keys.rows.every((each) => fieldsOf(each) !== fieldsOf(row) || this.mayBeForgotten(each));
  }

  /** Whether a node may write a tombstone for the row at any moment. */
  isExpiring(row: Row): boolean {
    const isSoon = (time: string | undefined): boolean => Number(time) < Date.now() + shortTtlMs;
    return this.keptValuesOf(row).some(({ headers }) => isSoon(headers['bitacora-expires-at']));
  }

  /** Ends a moment of the run: its disagreements become faults. */
  report(moment: string): void {
    const lineOf = (record: ReadRecord): string => {
      const { partition, offset, key, value } = record;
      const content = value === null ? 'tombstone' : shown(this.values.decode(value));
      return `${partition}:${offset} at ${timeOf(record) % 10_000_000} ${shownKey(key!)} ${content}`;
    };
    this.model.report(moment, (name) => this.recordsOf({ name }).map(lineOf));
  }

  async close(): Promise<void> {
    await Promise.all([this.library?.close(), this.cluster.remove()]);
    for (const topic of [...this.#topics, ...this.#sideTopics]) await topic.remove();
  }
}
