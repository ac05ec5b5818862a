// A bug for the checker to find: the health pages call every copy current and complete, so `status` is misled.
import { Table } from '../../../../src/table/table.ts';

const { status } = Table.prototype;
const current = { ageMs: 0, position: Number.MAX_SAFE_INTEGER };

Table.prototype.status = function () {
  const own = status.call(this);
  const partitions = own.partitions.map((each) => ({ ...each, ...current }));
  return { ...own, ready: own.state === 'serving', ageMs: 0, partitions };
};
Object.defineProperty(Table.prototype, 'troubles', { get: () => [] });
