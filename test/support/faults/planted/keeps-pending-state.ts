// A bug for the checker to find: the next operation on a key still sees the write of a batch that Kafka has refused.
import '../steered-competing-owners.ts';
import { PendingState, type PendingValue } from '../../../../src/table/write/pending-state.ts';
import { Tenure } from '../../../../src/table/write/tenure.ts';

const { get, run } = PendingState.prototype;
const { send } = Tenure.prototype;
const stateOfRecord = new WeakMap<object, PendingState>();
const kept = new Map<string, PendingValue>();

PendingState.prototype.run = function (job) {
  run.call(this, job);
  if (job.count > 0) stateOfRecord.set(this.writes[job.first]!.record, this);
  for (const name of job.count > 0 ? job.call.names : []) kept.delete(name);
};
PendingState.prototype.get = function (key) {
  return kept.get(key.toString('latin1')) ?? get.call(this, key);
};
Tenure.prototype.send = async function (records) {
  const outcome = await send.call(this, records);
  if (outcome.kind !== 'rejected') return outcome;
  for (const pending of stateOfRecord.get(records[0]!)!.writes) {
    if (pending.write.value !== null) kept.set(pending.name, pending);
  }
  return outcome;
};
