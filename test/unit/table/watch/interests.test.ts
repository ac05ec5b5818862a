import { expect } from 'chai';
import { Path } from '../../../../src/formats/documents/path.ts';
import { plain } from '../../../../src/formats/format.ts';
import { Filter } from '../../../../src/query/filter.ts';
import type { StoredValue } from '../../../../src/store/store.ts';
import { Decoded } from '../../../../src/table/watch/decoded.ts';
import { type Interest, Interests, nextOfInterest } from '../../../../src/table/watch/interests.ts';
import { RecentChanges, Recorded } from '../../../../src/table/watch/recent-changes.ts';
import { WatchFilter } from '../../../../src/table/watch/watch-filter.ts';

const stored = (latin1: string): StoredValue => ({ latin1, contentType: undefined }) as StoredValue;

describe('the interests of live queries', () => {
  it('search a large value for the fields with most constants, and leave the others to their watchers', () => {
    const interests = new Interests(() => {});
    let searches = 0;
    const spied: Path[] = [];
    const enter = (where: object): Interest => {
      const filter = Filter.parse(JSON.stringify(where));
      const { path } = filter.conditions[0]!;
      spied.push(path);
      path.some = (...args) => {
        searches += 1;
        return Path.prototype.some.apply(path, args);
      };
      return interests.of(new WatchFilter(filter, plain, new AbortController().signal), 0)!;
    };
    const rare = Array.from({ length: 20 }, (_, i) => enter({ [`f${i}`]: 1 }));
    const common = [1, 2].map((n) => enter({ n }));
    const value = new Decoded(stored(`{"n":1,"f19":1,"text":"${'v'.repeat(1_000_000)}"}`));
    interests.add(0, { former: undefined, value }, Buffer.from('k'));
    for (const path of spied) Reflect.deleteProperty(path, 'some');
    expect(searches).to.be.within(1, 2);
    expect([rare[19]!, ...common].map((each) => nextOfInterest(each, 0))).to.deep.equal([
      0,
      0,
      Number.POSITIVE_INFINITY,
    ]);
  });

  it('are looked through once for a page, and not once for each change', () => {
    const count = 200;
    const recent = new RecentChanges();
    const base = { topic: 't', timeMs: 0, seen: [0] };
    for (let offset = 0; offset < count; offset += 1) {
      const state = { key: Buffer.alloc(0), record: stored('v'), gone: undefined };
      recent.push(new Recorded(`k${offset}`, state, { partition: 0, offset }, base, undefined));
    }
    let looks = 0;
    const counted: ProxyHandler<number[]> = {
      get: (list, name) => {
        looks += 1;
        return Reflect.get(list, name);
      },
    };
    const lists = Array.from({ length: count / 2 }, (_, i) => new Proxy([count - 2 - 2 * i], counted));
    const matches = (name: string): boolean => /^k1\d$/.test(name);
    const { changes } = recent.page([0], base, {
      keys: { prefix: Buffer.alloc(0) },
      matches,
      limit: 100,
      isLive: true,
      interest: { since: 0, names: [], lists },
    });
    expect(changes.map(({ key }) => String(key))).to.deep.equal(['k10', 'k12', 'k14', 'k16', 'k18']);
    expect(looks).to.be.below(10 * lists.length);
  });
});
