import { encodeCalls, encodeOutcomes, outcomesIn, parseCalls } from '../../../src/cluster/owner-calls.ts';
import { redisOperations } from '../../../src/doors/redis/operations.ts';
import { plain, type TableFormat } from '../../../src/formats/format.ts';
import type { Clock } from '../../../src/runtime/clock.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { Homes } from '../../../src/table/homes.ts';
import type { Peer, Peers } from '../../../src/table/peers.ts';
import { wholeTable } from '../../../src/table/placement.ts';
import { Replica } from '../../../src/table/replica/replica.ts';
import { Table } from '../../../src/table/table.ts';
import { MemoryLog } from '../fakes/memory-log.ts';
import { SkippingClock } from '../fakes/skipping-clock.ts';
import { SteeredLog } from '../fakes/steered-log.ts';
import { keepingLogger, maxMessageBytes, testStore } from './replica-rig.ts';

/** Idle time passes so much faster. */
const factor = 20;
export const writeTimeoutMs = 10_000;

/** A node as far as a table needs one. */
export class OwnerNode {
  readonly id: string;
  readonly log: SteeredLog;
  readonly table: Table;
  readonly replica: Replica;
  readonly homes: Homes;
  readonly lines: string[] = [];
  isClockOff = false;
  /** Others cannot reach it, or do not hear its answers. */
  reach: 'well' | 'away' | 'mute' = 'well';

  constructor(id: string, topic: MemoryLog, nodes: readonly OwnerNode[], clock: Clock, format = plain) {
    this.id = id;
    this.log = new SteeredLog(topic);
    const { log } = this;
    const store = testStore();
    this.homes = new Homes('murmur2', store);
    const { homes } = this;
    const metrics = new Metrics({ process: false });
    const settings = { partitions: 1, maxMessageBytes };
    log.queues.clock = clock;
    const common = { log, store, homes, clock, metrics, logger: keepingLogger(this.lines) };
    this.replica = new Replica({
      placement: wholeTable,
      ...common,
      settings,
      readyLagMaxMs: 10_000,
      table: () => this.table,
      onFatal: () => {},
    });
    const limits = { valueBytesMax: 1_000_000, readTimeoutMs: 10_000, writeTimeoutMs };
    this.table = new Table({
      placement: wholeTable,
      ...common,
      ...limits,
      topic: 'topic',
      format,
      replica: this.replica,
      missLookup: 'never',
      operations: redisOperations(),
      peers: this.#peers(nodes),
    });
  }

  /** How the others see this node. */
  readonly #peer: Peer = {
    id: '',
    ask: async () => undefined,
    hold: async () => undefined,
    write: async (call) => {
      if (this.reach === 'away') return 'unsent';
      // As over HTTP.
      const received = parseCalls(JSON.parse(String(encodeCalls(call))))!;
      const body = encodeOutcomes(received, await this.table.writes.runForwarded(received), { at: 0 });
      return this.reach === 'mute' ? [] : outcomesIn(JSON.parse(body).outcomes, call);
    },
  };

  /** The first node ranks before the second, and so on. */
  #peers(nodes: readonly OwnerNode[]): Peers {
    return {
      timeoutMs: 100,
      ownId: this.id,
      reachable: () => [],
      isClockOff: this.isClockOff,
      ranked: () =>
        nodes.flatMap((node) =>
          node === this ? 'self' : node.reach === 'away' ? [] : Object.assign(node.#peer, { id: node.id }),
        ),
    };
  }
}

/** Some nodes over one topic. */
export async function ownerNodes(
  count: number,
  partitions = 1,
  format?: () => TableFormat,
): Promise<{ topic: MemoryLog; nodes: OwnerNode[]; clock: Clock }> {
  const topic = new MemoryLog('topic');
  await topic.create({ partitions, maxMessageBytes });
  const clock = new SkippingClock(factor);
  const nodes: OwnerNode[] = [];
  for (let i = 1; i <= count; i += 1) nodes.push(new OwnerNode(`node${i}:1`, topic, nodes, clock, format?.()));
  await Promise.all(nodes.map(({ table }) => table.run().then(() => table.replica.caughtUp)));
  return { topic, nodes, clock };
}
