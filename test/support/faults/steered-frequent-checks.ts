// Not a bug: the node checks its topic every second instead of every minute.
import { Follower } from '../../../src/kafka/follow/follower.ts';
import { Lineage } from '../../../src/kafka/follow/lineage.ts';

const { run } = Follower.prototype;

Follower.prototype.run = function () {
  setInterval(() => this.look(), 1_000).unref();
  return run.call(this);
};
Object.defineProperty(Lineage.prototype, 'lacksWitnesses', { get: () => true });
