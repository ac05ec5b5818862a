import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { streamLines } from '../../../../src/doors/http/handlers/log-lines.ts';
import type { Call } from '../../../../src/doors/http/operation.ts';
import { ConnectionMemory } from '../../../../src/doors/http/transport/connection-memory.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { stalledMs, WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { Allowance } from '../../../../src/table/memory/allowance.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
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
      await clock.pass(2 * stalledMs);
      expect(socket.destroyed).to.equal(isClosed);
      socket.resume();
      await streaming;
      expect(account.bytesOf('log') + account.bytesOf('connections')).to.equal(0);
    });
  }
});

describe('a read of the log that has the turn for minutes', () => {
  const cases = [
    { title: 'ends if its slow client keeps another user waiting', waiter: 'bob', ends: true },
    { title: 'goes on if it is alone' },
    { title: 'goes on if only its own user waits', waiter: 'ana' },
    { title: 'goes on if it writes', waiter: 'bob', writes: true },
    { title: 'goes on if its client is not the cause', waiter: 'bob', lineLength: 2_000 },
  ];
  for (const { title, waiter, writes = false, ends = false, lineLength = 1_000_000 } of cases) {
    it(title, async () => {
      const { limits, socket, call, clock } = unreadCall(2 ** 30);
      const bytes = 2 * limits.options.allowance.poolBytes;
      const kafka = deferred();
      const streaming = streamLines(call, (send, ending) =>
        limits.run({ ...ending, user: 'ana', ...(writes && { cancel: undefined }) }, async (memory) => {
          await memory.hold(bytes);
          await send('x'.repeat(lineLength));
          ending.signal.throwIfAborted();
          await kafka.promise;
          ending.signal.throwIfAborted();
          return '{}';
        }),
      );
      const waiting = waiter && limits.run({ user: waiter }, async (memory) => memory.hold(bytes));
      let text = '';
      for (let i = 0; i < 4; i += 1) {
        await clock.pass(25_000);
        socket.read();
        await nextTurn();
      }
      expect(limits.runningCount === 0).to.equal(ends);
      socket.on('data', (chunk) => {
        text += chunk;
      });
      kafka.resolve();
      await Promise.all([streaming, waiting]);
      await nextTurn();
      expect(text.endsWith('{"result":{}}\n')).to.equal(!ends);
    });
  }
});
