import { expect } from 'chai';
import { runOperationOf } from '../../../../src/doors/redis/operations.ts';
import type { WriteGroup } from '../../../../src/table/protocol/operation.ts';
import { OperationCall } from '../../../../src/table/write/call.ts';
import { runForOldOwner } from '../../../../src/table/write/old-owners.ts';

describe('an operation for an owner of release 0.1.0', () => {
  /** The keys that the owner is asked to write with their conditions, or the error. */
  async function sentFor(...lines: string[]): Promise<string[] | string> {
    const commands = lines
      .map((line) => line.split(' '))
      .map(([name, ...args]) => [name, args.map((arg) => Buffer.from(arg))]);
    const sent: string[] = [];
    const write = async ({ args }: OperationCall) => {
      sent.push(...(args as WriteGroup).map(({ key, onlyIf }) => `${key} if ${onlyIf}`));
      return { result: undefined, records: [] };
    };
    const call = new OperationCall(runOperationOf(), { commands, watched: [], version: 2 }, 0);
    return runForOldOwner(call, { read: async () => undefined, write, isLate: () => false }).then(() => sent, String);
  }

  it('makes each write on the condition that its key has not changed', async () => {
    expect(await sentFor('incr a', 'hset b f v', 'get a')).to.deep.equal(['a if absent', 'b if absent']);
  });

  it('is refused if it depends on a key that it does not write', async () => {
    expect(await sentFor('get a', 'incr b')).to.include('cannot run transactions. Upgrade one of them');
  });
});
