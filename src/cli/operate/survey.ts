import { parseHeartbeat } from '../../cluster/membership/log-topic/heartbeat.ts';
import { registeredIds } from '../../cluster/membership/zookeeper/registered-ids.ts';
import { askHealth } from '../../cluster/peer.ts';
import { PeerHttp, type PeerRequestError, urlOf } from '../../cluster/peer-http.ts';
import { clusterState, controllerStates, lastValues } from '../../kafka/cluster-state.ts';
import type { Brokers } from '../../kafka/connection/brokers.ts';
import { WireClientError } from '../../kafka/connection/client-error.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { membersSuffix } from '../../runtime/access.ts';
import { pause, systemClock, unlessAborted } from '../../runtime/clock.ts';
import { canonicalHostPort } from '../../runtime/host-port.ts';
import { UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { options } from '../../server/config/options.ts';
import { diagnosisOf } from '../kafka/login-fault.ts';
import { withBrokers } from '../kafka/with-brokers.ts';
import { canBeChecked, type Findings, type NodeState } from './findings.ts';
import { askCopies, askEnds } from './status-copies.ts';
import { askTroubles } from './status-nodes.ts';
import { isBehind } from './status-proof.ts';
import { askTables } from './status-swaps.ts';

/** The timeout for an answer from a broker or a node. It is longer than a healthy server needs under load. */
export const patienceMs = 3_000;
const askAgainMs = 250;

/** The flags by which `status` and `doctor` find nodes that write no heartbeats. */
export const registryFlags = {
  peers: {
    ...options.peers,
    help: 'Addresses of all nodes, if they use PEERS. It is a problem if one does not respond.',
  },
  zookeeperHost: {
    ...options.zookeeperHost,
    help: 'ZooKeeper servers that list the nodes, if they use ZOOKEEPER_HOST.',
  },
} as const;

/**
 * Returns the state of Kafka and the nodes. It asks the nodes that `names` lists as HOST:PORT, those of `peers` or
 * ZooKeeper, and those that announce themselves in Kafka. With `clusterName`, only the announcements of that cluster
 * count. If it has no node, the nodes of all clusters count, because other programs set the variable CLUSTER_NAME too.
 */
export async function survey(
  connection: KafkaConnection,
  names: readonly string[],
  { clusterName, peers, zookeeperHost }: ValuesOf<typeof registryFlags> & { readonly clusterName: string | undefined },
): Promise<Findings> {
  const named = names.map(addressOf);
  const registered = peers?.map(addressOf) ?? (zookeeperHost ? registeredIds(zookeeperHost, patienceMs) : []);
  const controllers = withBrokers(connection, 'ask the controllers', (brokers) =>
    unlessAborted(
      controllerStates(brokers).then((states) => ({ states })),
      AbortSignal.timeout(patienceMs),
    ),
  ).then(
    (answer) => (answer === undefined ? [] : answer.states),
    () => [],
  );
  return withBrokers(connection, 'ask Kafka', async (brokers): Promise<Findings> => {
    const state = await clusterState(brokers, patienceMs).catch((error: Error) => error);
    const found = await diagnosisOf(state, connection);
    const kafka = state instanceof Error ? (found?.problem ?? state.message) : state;
    const isLoginRefused = found !== undefined || (state instanceof WireClientError && state.kind === 'login-refused');
    const topics = typeof kafka === 'string' ? [] : kafka.partitions.map(({ topic }) => topic);
    const heard = await announced(brokers, [...new Set(topics)]);
    const members = [...heard].filter(([, { firstTopic }]) => firstTopic === clusterName).map(([id]) => id);
    const listed = await registered;
    const isFound =
      clusterName !== undefined && (members.length > 0 || typeof listed === 'string' || listed.length > 0);
    const others = [...(typeof listed === 'string' ? [] : listed), ...(isFound ? members : heard.keys())];
    const ids = [...new Set([...named, ...others])].sort();
    const nodes = ids.map(async (id): Promise<NodeState> => {
      const health = await fromNode(id, (http) => askHealth(http, patienceMs));
      const node = { id, health, heardMs: undefined, ...heard.get(id) };
      if (typeof health === 'string') return node;
      const [served, troubles] = await Promise.all([
        fromNode(id, (http) => askTables(http, patienceMs)),
        canBeChecked(node) ? fromNode(id, (http) => askTroubles(http, patienceMs)) : undefined,
      ]);
      return { ...node, ...(typeof served === 'object' && { served }), ...(troubles !== undefined && { troubles }) };
    });
    return {
      kafka,
      ...(isLoginRefused && { isLoginRefused }),
      ...(found && { loginAdvice: found.advice }),
      controllers: await controllers,
      ...(clusterName !== undefined && !isFound && { unknownCluster: clusterName }),
      ...(typeof listed === 'string' && { registryFault: listed }),
      ...(await withCopies(byOwnIds(await Promise.all(nodes)), typeof kafka === 'string' ? undefined : brokers)),
    };
  });
}

/**
 * Asks Kafka for the ends of the nodes' topics, and then each node for its copies. A node that is behind is asked again
 * for a while, because under load every node is behind for a moment.
 */
async function withCopies(
  nodes: readonly NodeState[],
  brokers: Brokers | undefined,
): Promise<Pick<Findings, 'nodes' | 'ends'>> {
  const topics = new Set(nodes.flatMap(({ served = [] }) => served.map(({ topic }) => topic)));
  const asked =
    brokers && [...topics].map(async (topic) => [topic, await askEnds(brokers, topic, patienceMs)] as const);
  const ends = new Map(await Promise.all(asked ?? []));
  const endsAtMs = performance.now();
  const askNode = async (node: NodeState): Promise<NodeState> => {
    if (!canBeChecked(node)) return node;
    for (;;) {
      const isLast = performance.now() - endsAtMs >= patienceMs;
      const copies = await fromNode(node.address ?? node.id, (http) => askCopies(http, patienceMs, endsAtMs));
      const found = { ...node, copies };
      if (isLast || !isBehind(found, ends)) return found;
      await pause(systemClock, askAgainMs);
    }
  };
  return { nodes: await Promise.all(nodes.map(askNode)), ends };
}

/** Returns a node's address as HOST:PORT. It also accepts a URL, as `--node` does. */
function addressOf(text: string): string {
  const url = /^https?:\/\/[^/@?#]+\/?$/i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  const port = url?.port || (url?.protocol === 'https:' ? 443 : 80);
  const address = canonicalHostPort(url === undefined ? text : `${url.hostname}:${port}`);
  if (address === undefined) throw new UsageError(`expected the HOST:PORT of a node, not ${JSON.stringify(text)}`);
  return address;
}

/**
 * Removes duplicate nodes, and lists each under the id that it reports. Duplicates arise because a user may name a node
 * by any address that leads to it, such as an alias, a forwarded port or a load balancer. If a different process
 * responds at the reported id, the node's NODENAME is wrong, so the node stays listed under the user's address.
 */
export function byOwnIds(asked: readonly NodeState[]): NodeState[] {
  const nodes = new Map(asked.map((node) => [node.id, node]));
  for (const node of asked) {
    const { id: address, health, heardMs } = node;
    if (typeof health === 'string' || heardMs !== undefined) continue;
    const id = canonicalHostPort(health.node);
    if (id === undefined || id === address) continue;
    const own = nodes.get(id);
    const there = typeof own?.health === 'object' ? own.health : undefined;
    if (there !== undefined && there.instance !== health.instance) continue;
    nodes.delete(address);
    // Remember the address that the user gave, besides the node's id. The id may be a host name that only other nodes
    // can reach, as in containers.
    if (there === undefined) nodes.set(id, { ...own, ...node, id, address, heardMs: own?.heardMs });
  }
  return [...nodes.keys()].sort().map((id) => nodes.get(id)!);
}

type Announcement = Pick<NodeState, 'heardMs' | 'firstTopic'>;

/**
 * Reads the heartbeats in all `-members` topics. Returns the age of each node's latest heartbeat and the name of its
 * cluster, by the node's id.
 */
async function announced(brokers: Brokers, topics: readonly string[]): Promise<ReadonlyMap<string, Announcement>> {
  const heard = new Map<string, Announcement>();
  const read = topics
    .filter((topic) => topic.endsWith(membersSuffix))
    .map(async (topic) => {
      const values = await unlessAborted(lastValues(brokers, topic), AbortSignal.timeout(patienceMs));
      for (const [key, { value, offset, timestampMs }] of values ?? []) {
        const heartbeat = parseHeartbeat(key, value, offset);
        if (typeof heartbeat !== 'object') continue;
        const heardMs = Math.max(0, Date.now() - timestampMs);
        // Only the latest heartbeat counts, because a node may have been in another cluster before.
        if (heardMs > (heard.get(heartbeat.id)?.heardMs ?? heardMs)) continue;
        heard.set(heartbeat.id, { heardMs, firstTopic: topic.slice(0, -membersSuffix.length) });
      }
    });
  // Failures are ignored here, because the report on Kafka says why a topic cannot be read.
  await Promise.allSettled(read);
  return heard;
}

/**
 * Calls `ask` with a plain HTTP connection to the node. After any failure other than a timeout, it tries again with
 * TLS. If the node cannot be asked, it returns the reason as a string.
 */
export async function fromNode<T extends object>(id: string, ask: (http: PeerHttp) => Promise<T>): Promise<T | string> {
  for (const tls of [false, true]) {
    const http = new PeerHttp(urlOf(id, tls), patienceMs, systemClock);
    try {
      return await ask(http);
    } catch (error) {
      const { fault, message } = error as PeerRequestError;
      // A node that speaks TLS closes a plain connection at once, so a timeout is no reason to try TLS.
      if (fault === 'timeout') return 'does not respond';
      if (tls) return `cannot be reached (${message})`;
    } finally {
      await http.close();
    }
  }
  return 'does not respond';
}
