// Prints how many connections each kind of request to another node may have.
import { peerConnectionsMax } from '../../../src/runtime/descriptors.ts';

console.log(peerConnectionsMax());
