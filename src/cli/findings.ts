import type { Health } from '../cluster/health.ts';
import type { ClusterState, ControllerState } from '../kafka/cluster-state.ts';

export interface NodeState {
  /** `host:port` */
  readonly id: string;
  /** Where this command reaches it. Absent: at its id. */
  readonly address?: string;
  /** The health that the node reports, or the reason why there is no report, such as "does not respond". */
  readonly health: Health | string;
  /** How long ago the node announced itself in Kafka, or undefined if it did not. */
  readonly heardMs: number | undefined;
  /** The name of its cluster: by default, the first topic of KAFKA_TOPIC. Absent if it did not announce itself. */
  readonly firstTopic?: string | undefined;
  /** Its tables. Absent if it does not tell. */
  readonly served?: readonly NodeTable[];
}

export interface Findings {
  /** Or why Kafka does not respond. */
  readonly kafka: ClusterState | string;
  /** Whether `kafka` says why TLS or the login failed. */
  readonly isLoginRefused?: boolean;
  /** Advice for a refused login, as a part of a sentence. It is absent if the brokers give no reason. */
  readonly loginAdvice?: string;
  /** The list is empty if the controllers do not respond, and undefined if this user may not ask for them. */
  readonly controllers: readonly ControllerState[] | undefined;
  readonly nodes: readonly NodeState[];
}

export interface Problem {
  readonly problem: string;
  readonly advice: string;
}

/** One table at one node. */
export interface NodeTable {
  readonly table: string;
  /** The topic that reads come from. */
  readonly topic: string;
  /** `topic` is the one that the table switches to. */
  readonly swap?: { readonly topic: string; readonly state: string; readonly reason?: string };
  readonly skipped?: NodeSkipped;
  /** Whether the node has read its partitions, and found no key. Absent: the node does not say. */
  readonly isEmpty?: boolean;
}

/** A node's report on the records that it has left out of a table. */
export interface NodeSkipped {
  readonly summary: string;
  readonly advice: string;
  /** The records that may have been rows. */
  readonly lost: number;
}
