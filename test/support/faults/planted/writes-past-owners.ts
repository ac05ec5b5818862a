// A bug for the checker to find: plain writes go to Kafka directly, although the partition has an owner, which does not
// notice them.
import { Homes } from '../../../../src/table/homes.ts';
import type { OwnedWrite } from '../../../../src/table/protocol/operation.ts';
import { Writes } from '../../../../src/table/write/writes.ts';
import { ignoreGaps } from './parts.ts';

const agreed = Object.getOwnPropertyDescriptor(Homes.prototype, 'agreed')!.get!;
let isPlain = false;

Object.defineProperty(Homes.prototype, 'agreed', {
  get() {
    return isPlain ? undefined : agreed.call(this);
  },
});

/** Hides the owners from `begin` if none of the writes has a condition. */
function pastOwners<T>(writes: readonly (OwnedWrite | Error)[], begin: () => T): T {
  isPlain = writes.every((each) => each instanceof Error || each.onlyIf === undefined);
  try {
    return begin();
  } finally {
    isPlain = false;
  }
}

const { submit } = Writes.prototype;
Writes.prototype.submit = function (writes, ...rest) {
  const list = 'toList' in writes ? writes.toList() : writes;
  pastOwners(list, () => submit.call(this, list, ...rest));
};
ignoreGaps();
