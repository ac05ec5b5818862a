import { type PeerHttp, PeerRequestError } from '../../cluster/peer-http.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { textTable } from '../print/output.ts';
import type { NodeState, NodeTable } from './findings.ts';
import { parseSkipped } from './status-skipped.ts';

/** A table that is being swapped, or that nodes of one cluster serve from different topics. */
export interface Swap {
  readonly table: string;
  /** The topic that the table switches to, or undefined if no node reports a swap. */
  readonly topic: string | undefined;
  readonly nodes: readonly {
    readonly id: string;
    readonly topic: string;
    readonly switched: boolean | undefined;
    readonly state: string | undefined;
    readonly reason: string | undefined;
  }[];
}

const bodyBytesMax = 4 * 1024 * 1024;
const reasonLengthMax = 1_000;

/**
 * Returns the tables of a node. It asks `/health/ready`, because `/tables` needs a login. Rejects with a
 * `PeerRequestError`.
 */
export async function askTables(http: PeerHttp, timeoutMs: number): Promise<NodeTable[]> {
  const { body } = await http.send({ path: '/health/ready', accept: 'application/json', timeoutMs, bodyBytesMax });
  try {
    return parseTables(body.toString());
  } catch {
    throw new PeerRequestError('failed', 'it does not list its tables');
  }
}

/** Returns the tables that a response of `/health/ready` lists. Throws if the text is not such a response. */
export function parseTables(text: string): NodeTable[] {
  type Fields = Record<string, unknown>;
  const page = JSON.parse(text) as { tables: Record<string, Fields>; swaps?: Fields[] };
  return Object.entries(page.tables).flatMap(([table, { topic = table, skipped: said, empty }]): NodeTable[] => {
    if (!isName(table) || !isName(topic)) return [];
    const skipped = parseSkipped(said);
    const served = {
      table,
      topic,
      ...(skipped && { skipped }),
      ...(typeof empty === 'boolean' && { isEmpty: empty }),
    };
    const swap = page.swaps?.find((each) => each.table === table) ?? {};
    if (!isName(swap.topic) || !isName(swap.state)) return [served];
    const why = typeof swap.reason === 'string' && { reason: swap.reason.slice(0, reasonLengthMax) };
    return [{ ...served, swap: { topic: swap.topic, state: swap.state, ...why } }];
  });
}

/**
 * Returns the tables that are being swapped, or that nodes serve from different topics. Only nodes of the same cluster
 * are compared, because another cluster may have a table of the same name. Nodes whose cluster is unknown, because they
 * have no heartbeat in Kafka, are treated as one cluster.
 */
export function swapsOf(nodes: readonly NodeState[]): Swap[] {
  const groups = new Map<string, (NodeTable & { readonly id: string })[]>();
  for (const { id, firstTopic = '', served = [] } of nodes) {
    for (const each of served) {
      const key = `${firstTopic} ${each.table}`;
      groups.set(key, [...(groups.get(key) ?? []), { ...each, id }]);
    }
  }
  return [...groups.values()]
    .filter((group) => group.some(({ topic, swap }) => swap !== undefined || topic !== group[0]!.topic))
    .map((group) => {
      const target = group.find(({ swap }) => swap !== undefined)?.swap?.topic;
      const nodes = group.map(({ id, topic, swap }) => {
        const switched = target === undefined ? undefined : topic === target;
        return { id, topic, switched, state: swap?.state, reason: swap?.reason };
      });
      return { table: group[0]!.table, topic: target, nodes };
    });
}

export function swapText({ table, topic: target, nodes }: Swap): string {
  const done = nodes.filter(({ switched }) => switched).length;
  const title =
    target === undefined
      ? `Nodes serve table "${table}" from different topics.`
      : `Table "${table}" is switching to topic "${target}". Nodes that have switched: ${done} of ${nodes.length}. It takes no writes meanwhile.`;
  const rows = nodes.map(({ id, topic, switched, state = 'waiting', reason }) => {
    const why = state === 'waiting' && reason !== undefined ? `: ${printable(reason)}` : '';
    return [id, topic, switched === undefined ? undefined : switched ? 'switched' : `${state}${why}`];
  });
  return `${title}\n${textTable(['NODE', 'SERVES TOPIC', 'SWAP'], rows)}`;
}

/**
 * Returns whether the value is a valid name. Names are printed on a terminal, so only harmless characters are allowed.
 */
function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[\w.-]{1,249}$/.test(value);
}
