// Not a bug: each node thinks that no other can own a partition, so they take it from each other at nearly every write.
import { Peer } from '../../../src/cluster/peer.ts';

Peer.prototype.canWrite = () => false;
