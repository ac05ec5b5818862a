/**
 * The version of the messages between nodes. A node reports it as `writeProtocol` in `/health/ready`, and sends it as
 * `protocol` with each POST to a peer. Raise it whenever a release changes those messages or their meaning.
 */
export const protocol = 6;

/**
 * Whether this node asks and answers a node of that protocol. Nodes that do not serve each other still read each
 * other's health, from which they learn of swaps. Kafka's fences keep their writes apart.
 */
export function isServed(theirs: number | undefined): boolean {
  return theirs === protocol;
}
