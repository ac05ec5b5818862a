// Not a bug: the node sends itself REHOME_SIGNAL, either after it has written a generation as pending, or before it
// writes it as active.
import { SideTopic } from '../../../src/table/write/side-topic.ts';

const { append } = SideTopic.prototype;
const { REHOME_SIGNAL: signal, REHOME_MOMENT: moment } = process.env;

SideTopic.prototype.append = async function (record) {
  const { state, markers } = JSON.parse(record.value.toString());
  if (moment === 'before active' && markers !== undefined) process.kill(process.pid, signal);
  await append.call(this, record);
  if (moment === 'after pending' && state === 'pending') process.kill(process.pid, signal);
};
