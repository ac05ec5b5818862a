import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { streamLines } from '../../../../src/doors/http/handlers/log-lines.ts';
import type { Call } from '../../../../src/doors/http/operation.ts';
import { ConnectionMemory } from '../../../../src/doors/http/transport/connection-memory.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { stalledMs, WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { Allowance } from '../../../../src/table/memory/allowance.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { wantRoom } from '../../../support/rigs/full-account.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { logLimits } from '../../../support/rigs/log-rig.ts';

function unreadCall(workingBytes: number) {
  const clock = new FakeClock();
  const account = new WorkingMemory(workingBytes, clock);
  const limits = logLimits({ allowance: new Allowance(0, account, 'log'), clock });
  const socket = Object.assign(new PassThrough({ highWaterMark: 1_024 }), { headersSent: true });
  const api = {
    clock,
    memory: new ConnectionMemory(account, silentLogger),
    tables: { memory: account, logLimits: limits },
    watchers: { add: () => {}, remove: () => {} },
  };
  const call = { api, tables: {}, request: { socket }, response: socket } as unknown as Call;
  return { account, limits, socket, call, clock };
}

describe('a line from the log that is too long for working memory', () => {
  const cases = [
    { title: 'is sent if its read is alone', isAlone: true, writes: false, isClosed: false },
    { title: 'is sent if its read writes', isAlone: false, writes: true, isClosed: false },
    { title: 'closes its connection otherwise', isAlone: false, writes: false, isClosed: true },
  ];
  for (const { title, isAlone, writes, isClosed } of cases) {
    it(title, async () => {
      const { account, limits, socket, call, clock } = unreadCall(1_000_000);
      if (!isAlone) void limits.run({}, () => deferred().promise);
      const streaming = streamLines(
        call,
        (send, ending) =>
          limits.run(writes ? {} : ending, async (memory) => {
            await memory.hold(400_000);
            await send('x'.repeat(400_000));
            return '{}';
          }),
        { writes },
      );
      await clock.pass(stalledMs);
      wantRoom(account);
      await clock.pass(stalledMs);
      expect(socket.destroyed).to.equal(isClosed);
      socket.resume();
      await streaming;
      expect(account.bytesOf('log') + account.bytesOf('connections')).to.equal(0);
    });
  }
});
