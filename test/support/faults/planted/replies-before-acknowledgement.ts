// A bug for the checker to find: an operation that writes nothing gets its reply at once, although it has read a write
// that Kafka may refuse.
import '../steered-competing-owners.ts';
import { OperationBatch } from '../../../../src/table/write/operation-batch.ts';

const { add } = OperationBatch.prototype;

OperationBatch.prototype.add = function (job) {
  const answer = add.call(this, job);
  if (answer === 'added' && job.count === 0 && job.hasReadPending) job.settle(job.refusal);
  return answer;
};
