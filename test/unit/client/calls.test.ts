import { expect } from 'chai';
import { Call, PendingCalls, pendingCallsMax } from '../../../src/client/calls.ts';
import { fc } from '../../support/generators/fast-check.ts';

const question = { message: 'get', bytes: 1, parameters: () => null } as const;

describe('pending calls of a connection', () => {
  it('behave like a Map from serials to calls, in any order of responses', () => {
    const steps = fc.array(fc.oneof(fc.constant('add'), fc.nat(), fc.constant('ping')), { maxLength: 200 });
    // Enough steps for serials to come back to slots that are still taken.
    fc.assert(
      fc.property(fc.array(steps, { maxLength: 30 }), (all) => {
        const calls = new PendingCalls();
        const model = new Map<number, Call>();
        for (const step of all.flat()) {
          if (step === 'ping') expect(model.has(calls.nextSerial())).to.equal(false);
          else if (step === 'add') {
            if (model.size === pendingCallsMax) continue;
            const serial = calls.nextSerial();
            const call = new Call(question, undefined);
            expect(model.has(serial)).to.equal(false);
            calls.add(serial, call);
            model.set(serial, call);
          } else {
            const serial = [...model.keys()][step % (model.size + 1)] ?? step;
            expect(calls.get(serial)).to.equal(model.get(serial));
            expect(calls.delete(serial)).to.equal(model.delete(serial));
            expect(calls.get(serial)).to.equal(undefined);
          }
          expect(calls.size).to.equal(model.size);
        }
        const found = calls.calls;
        const expected = [...model.values()];
        expect(found.length).to.equal(expected.length);
        expect(found.every((call, i) => call === expected[i])).to.equal(true);
      }),
    );
  });

  it('keep their serials and their order while newer calls come and go', () => {
    const calls = new PendingCalls();
    const serial = calls.nextSerial();
    const call = new Call(question, undefined);
    calls.add(serial, call);
    const answered = (count: number): void => {
      for (let i = 0; i < count; i += 1) {
        const next = calls.nextSerial();
        calls.add(next, new Call(question, undefined));
        expect(calls.delete(next)).to.equal(true);
      }
    };
    // The next one gets the slot before the first.
    answered(1_022);
    const later = new Call(question, undefined);
    calls.add(calls.nextSerial(), later);
    answered(5_000);
    expect(calls.get(serial)).to.equal(call);
    expect(calls.calls).to.deep.equal([call, later]);
    expect(calls.calls[0]).to.equal(call);
  });

  it('are not found under serials that were never assigned', () => {
    const calls = new PendingCalls();
    const serial = calls.nextSerial();
    calls.add(serial, new Call(question, undefined));
    for (const other of [0, -1, serial - 1_024, serial + 1_024, -(2 ** 31), 2 ** 31 - 1]) {
      expect(calls.get(other), String(other)).to.equal(undefined);
      expect(calls.delete(other), String(other)).to.equal(false);
    }
    calls.clear();
    expect([calls.size, calls.calls.length, calls.get(serial)]).to.deep.equal([0, 0, undefined]);
  });
});
