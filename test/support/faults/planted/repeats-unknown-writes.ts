// A bug for the checker to find: a forwarded write without an answer counts as not made, and is made again.
import { Peer } from '../../../../src/cluster/peer.ts';
import { hasCode } from '../../../../src/runtime/errors.ts';

const { write } = Peer.prototype;

Peer.prototype.write = async function (call) {
  const outcomes = await write.call(this, call);
  const isUnknown = outcomes !== 'unsent' && outcomes.some((each) => hasCode(each, 'write_outcome_unknown'));
  return isUnknown ? 'unsent' : outcomes;
};
