// A bug for the checker to find: plain writes go to Kafka directly, although the partition has an owner, which does not notice them.
import { Homes } from '../../../../src/table/homes.ts';
import { Writes } from '../../../../src/table/write/writes.ts';
import { ignoreGaps } from './parts.mjs';

const agreed = Object.getOwnPropertyDescriptor(Homes.prototype, 'agreed').get;
let isPlain = false;

Object.defineProperty(Homes.prototype, 'agreed', {
  get() {
    return isPlain ? undefined : agreed.call(this);
  },
});
for (const name of ['write', 'writeEach']) {
  const original = Writes.prototype[name];
  Writes.prototype[name] = function (writes, ...rest) {
    isPlain = [writes].flat().every(({ onlyIf }) => onlyIf === undefined);
    try {
      return original.call(this, writes, ...rest);
    } finally {
      isPlain = false;
    }
  };
}
ignoreGaps();
