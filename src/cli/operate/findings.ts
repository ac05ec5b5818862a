import type { Health } from '../../cluster/health.ts';
import { isServed } from '../../cluster/protocol.ts';
import type { ClusterState, ControllerState, TopicEnds } from '../../kafka/cluster-state.ts';
import type { Copies } from '../../node/copies.ts';
import type { Trouble } from '../../runtime/troubles.ts';

export interface NodeState {
  /** The node's id, as `host:port`. */
  readonly id: string;
  /** The address at which this command reaches the node. It is absent if it equals `id`. */
  readonly address?: string;
  /** The health that the node reports, or the reason why there is no report, such as "does not respond". */
  readonly health: Health | string;
  /** The age of the node's latest heartbeat in Kafka, or undefined if none was found. */
  readonly heardMs: number | undefined;
  /**
   * The name of the node's cluster. The field is called `firstTopic` because, by default, a cluster is named after the
   * first topic in KAFKA_TOPIC. The name is taken from the topic `NAME-members` that has the node's heartbeat, so the
   * field is absent if no heartbeat was found.
   */
  readonly firstTopic?: string | undefined;
  /** The node's tables. They are absent if the node does not list them. */
  readonly served?: readonly NodeTable[];
  /** The node's troubles, or the reason why it has not listed them. They are absent unless `canBeChecked`. */
  readonly troubles?: readonly NodeTrouble[] | string;
  /** The node's copies, or the reason why it has not reported them. They are absent unless `canBeChecked`. */
  readonly copies?: NodeCopies | string;
}

/** Whether the node responds, and has this command's protocol. Otherwise its reports may mean something else. */
export function canBeChecked(node: NodeState): node is NodeState & { readonly health: Health } {
  return typeof node.health === 'object' && isServed(node.health.protocol);
}

export interface NodeCopies extends Copies {
  /** The time between Kafka's answer with the partitions' end offsets and the request to this node. */
  readonly afterEndsMs: number;
}

/** A trouble as a node has reported it. A newer node may have codes that this version does not know. */
export interface NodeTrouble extends Omit<Trouble, 'code'> {
  readonly code: string;
}

export interface Findings {
  /** The state of the Kafka cluster, or the reason why Kafka does not respond. */
  readonly kafka: ClusterState | string;
  /** Whether TLS or the login failed. `kafka` then has the reason. */
  readonly isLoginRefused?: boolean;
  /**
   * Advice on how to fix a refused login, as a phrase without a capital letter or a period. It is absent if the brokers
   * give no reason.
   */
  readonly loginAdvice?: string;
  /**
   * The state of Kafka's controllers. The list is empty if they do not respond, and undefined if this user may not ask
   * for them.
   */
  readonly controllers: readonly ControllerState[] | undefined;
  /**
   * The cluster that the user has asked about, if no node announces itself under that name. `nodes` then has the nodes
   * of all clusters.
   */
  readonly unknownCluster?: string;
  /** Why ZooKeeper has not listed the nodes, if it was asked. */
  readonly registryFault?: string;
  readonly nodes: readonly NodeState[];
  /** The end offsets of each topic that a node reads, or the reason why Kafka has not reported them. */
  readonly ends?: ReadonlyMap<string, TopicEnds | string>;
}

export interface Problem {
  readonly problem: string;
  readonly advice: string;
  /** The code of the trouble, if a node has reported the problem. */
  readonly code?: string;
  /** The node that has the problem, if the problem concerns a single node. */
  readonly node?: string;
  readonly table?: string;
}

/** One table at one node. */
export interface NodeTable {
  readonly table: string;
  /** The topic from which the node currently serves the table. */
  readonly topic: string;
  /** The swap that is under way or has failed, if any. Its `topic` is the one that the table switches to. */
  readonly swap?: { readonly topic: string; readonly state: string; readonly reason?: string };
  readonly skipped?: NodeSkipped;
  /** Whether the node has read its partitions and found no key. It is absent if the node does not report this. */
  readonly isEmpty?: boolean;
}

/** A node's report on the records that it has left out of a table. */
export interface NodeSkipped {
  readonly summary: string;
  readonly advice: string;
  /** The number of skipped records that may have held data, and so may be missing from the table as rows. */
  readonly lost: number;
}
