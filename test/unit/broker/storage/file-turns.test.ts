import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { FileTurns } from '../../../../src/broker/storage/read-handles.ts';

describe('turns for files', () => {
  it('let only so many work at once, in order, and go on after a failure', async () => {
    const turns = new FileTurns(2);
    const begun: number[] = [];
    const ends: ((isWell: boolean) => void)[] = [];
    const take = (number: number) =>
      turns
        .take(() => {
          begun.push(number);
          return new Promise((resolve, reject) => ends.push((isWell) => (isWell ? resolve : reject)(number)));
        })
        .catch(() => 'failed');
    const results = [0, 1, 2, 3].map(take);
    await nextTurn();
    expect(begun).to.deep.equal([0, 1]);
    ends[1]!(false);
    await nextTurn();
    expect(begun).to.deep.equal([0, 1, 2]);
    ends[0]!(true);
    await nextTurn();
    for (const end of ends.slice(2)) end(true);
    expect(await Promise.all(results)).to.deep.equal([0, 'failed', 2, 3]);
    for (const number of [4, 5, 6]) void take(number);
    await nextTurn();
    expect(begun).to.deep.equal([0, 1, 2, 3, 4, 5]);
  });
});
