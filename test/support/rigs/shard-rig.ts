import { encodeHeld, encodeQuestion, parseHeld, parseQuestion } from '../../../src/cluster/holder-calls.ts';
import { plain, type TableFormat } from '../../../src/formats/format.ts';
import type { Clock } from '../../../src/runtime/clock.ts';
import { type BitacoraError, errorTable } from '../../../src/runtime/errors.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import type { PartitionerChoice } from '../../../src/table/homes.ts';
import { type OpenTableOptions, openTable } from '../../../src/table/open-table.ts';
import type { Holder, HolderQuestion, Peer, Peers } from '../../../src/table/peers.ts';
import { type Placement, Shard, wholeTable } from '../../../src/table/placement.ts';
import type { Table } from '../../../src/table/table.ts';
import { MemoryLog } from '../fakes/memory-log.ts';
import { SkippingClock } from '../fakes/skipping-clock.ts';
import { SteeredLog } from '../fakes/steered-log.ts';
import { keepingLogger, maxMessageBytes } from './replica-rig.ts';

/** Idle time passes so much faster. */
const factor = 20;

/** One of several nodes that keep a part of a topic each, as far as a table needs one. */
export class ShardNode {
  readonly id: string;
  readonly shard: Placement;
  readonly log: SteeredLog;
  readonly table: Table;
  readonly clock: Clock;
  /** Others cannot reach it, or get no answers. `back`: they take it for away until they ask how it is. */
  reach: 'well' | 'away' | 'mute' | 'back' = 'well';
  /** Keys that others have asked for. */
  asked = 0;
  /** Questions that others have sent. */
  questions = 0;
  whyIsolated: string | undefined;
  isBuilding = false;
  /** If this is set, the node's reports of its stray keys have stopped at this mark. */
  reportedStrayMark: string | undefined;

  constructor(
    shard: Placement,
    topic: MemoryLog,
    nodes: readonly ShardNode[],
    partitioner: PartitionerChoice,
    clock: Clock,
    format: TableFormat = plain,
    settings: Partial<OpenTableOptions> = {},
  ) {
    this.clock = clock;
    this.id = `node${nodes.length}:1`;
    this.shard = shard;
    this.log = new SteeredLog(topic);
    this.log.queues.clock = clock;
    this.table = openTable({
      topic: 'topic',
      log: this.log,
      partitions: 1,
      partitioner,
      ordered: true,
      placement: shard,
      clock,
      format,
      ...settings,
      valueBytesMax: 1_000_000,
      readTimeoutMs: 5_000,
      writeTimeoutMs: 10_000,
      readyLagMaxMs: 10_000,
      peers: this.#peers(nodes),
      logger: keepingLogger([]),
      metrics: new Metrics({ process: false }),
      onFatal: (error) => {
        throw error;
      },
    });
  }

  #peers(nodes: readonly ShardNode[]): Peers {
    const others = () => nodes.filter((node) => node !== this);
    const whyIsolated = () => this.whyIsolated;
    return {
      get whyIsolated() {
        return whyIsolated();
      },
      timeoutMs: 250,
      ownId: this.id,
      isClockOff: false,
      reachable: () => [],
      ranked: (_topic, partition) =>
        nodes.flatMap((node) => {
          if (node.#seemsAway || !node.shard.holds(partition)) return [];
          return node === this ? 'self' : Object.assign(node.#peer, { id: node.id });
        }),
      holders: () => others().map((node) => node.#holder),
      recheck: () => {
        for (const node of others()) if (node.reach === 'back') node.reach = 'well';
      },
    };
  }

  get #seemsAway(): boolean {
    return this.reach === 'away' || this.reach === 'back';
  }

  /** One object, so that others recognize it. */
  readonly #peer: Peer = {
    id: '',
    ask: async () => undefined,
    hold: async () => undefined,
    write: async (call) => {
      const outcomes = await this.table.writes.runForwarded(call);
      return this.reach === 'mute' ? [] : outcomes;
    },
  };

  readonly #holder: Holder = Object.defineProperties({} as Holder, {
    id: { get: () => this.id },
    placement: { get: () => this.shard },
    strayMark: { get: () => this.reportedStrayMark ?? this.table.strayMark },
    ageMs: { value: 0 },
    isBuilding: { get: () => this.isBuilding },
    isLeftAlone: { get: () => this.#seemsAway },
    hold: { value: (question: HolderQuestion) => this.#hold(question) },
  });

  /** As over HTTP. */
  async #hold(question: HolderQuestion) {
    this.asked += question.keys.length;
    this.questions += 1;
    if (this.reach === 'mute') return new Promise<undefined>(() => {});
    const received = parseQuestion(JSON.parse(encodeQuestion(question).toString()) as Record<string, unknown>);
    try {
      return parseHeld({ status: 200, headers: {}, body: encodeHeld(await this.table.hold(received!)) }, question);
    } catch (error) {
      const { code, detail, ends = [] } = error as BitacoraError;
      const headers = { 'bitacora-position': [...ends].map((each) => each.join(':')).join() };
      return parseHeld(
        { status: errorTable[code].status, headers, body: Buffer.from(JSON.stringify({ code, detail })) },
        question,
      );
    }
  }
}

/** Nodes that together keep a topic. */
export async function shardNodes(
  count: number,
  {
    partitions = 6,
    replicas = 2,
    partitioner = 'murmur2' as PartitionerChoice,
    format = (): TableFormat => plain,
    clock = new SkippingClock(factor) as Clock,
    topicId = undefined as string | undefined,
    settings = {} as Partial<OpenTableOptions>,
    isWhole = false,
  } = {},
): Promise<{ topic: MemoryLog; nodes: ShardNode[]; clock: Clock }> {
  const topic = new MemoryLog('topic');
  await topic.create({ partitions, maxMessageBytes });
  const nodes: ShardNode[] = [];
  for (let i = 0; i < count; i += 1) {
    const placement = isWhole ? wholeTable : new Shard(i, count, replicas);
    nodes.push(new ShardNode(placement, topic, nodes, partitioner, clock, format(), settings));
  }
  if (topicId !== undefined) for (const { log } of nodes) log.describedAs = { topicId };
  await Promise.all(nodes.map(({ table }) => table.run().then(() => table.replica.caughtUp)));
  return { topic, nodes, clock };
}
