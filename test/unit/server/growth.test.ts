import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { TableList } from '../../../src/node/table-settings.ts';
import {
  type Grant,
  type JwtLine,
  knowsOf,
  type Login,
  maySql,
  parseAccessFile,
  sqlRightsOf,
} from '../../../src/runtime/access.ts';
import { entryOfLogin } from '../../../src/runtime/logins/entry.ts';
import { withViews } from '../../../src/server/config/view-settings.ts';
import { keptSnapshots } from '../../../src/store/snapshot/kept-snapshots.ts';

let reads = 0;

/** Returns the object such that each read of a member counts as work. */
function counted<T extends object>(object: T): T {
  return new Proxy(object, {
    get(target, name) {
      reads += 1;
      return Reflect.get(target, name);
    },
  });
}

/** Expects ten times as many names to take about ten times the work. */
function expectLinear(work: (names: string[]) => void): void {
  const [few, many] = [20, 200].map((count) => {
    reads = 0;
    work(Array.from({ length: count }, (_, i) => `n${i}`));
    return reads;
  });
  expect(many! / few!).to.be.at.most(11);
}

const loginOf = (claims: object) => ({ issuer: 'acme', claims }) as Login;
const grantsTo = (names: string[]) => names.map((table) => counted<Grant>({ right: 'read', table, prefix: '' }));
const linesIn = (text: string) => [...parseAccessFile(text).values()] as JwtLine[];

describe('a node with many tables, views and users', () => {
  it("finds a user's rights to all views with work in proportion", () => {
    expectLinear((names) => {
      const grants: Grant[] = [...grantsTo(names), { right: 'sql', table: undefined, prefix: '' }];
      const entry = { name: 'ana', key: '', grants, login: loginOf({}) };
      expect(names.every((name) => knowsOf(entry, name) && maySql(entry, name) && sqlRightsOf(entry))).to.equal(true);
      expect(maySql(entry, 'other')).to.equal(false);
    });
  });

  it('does not copy the rights to all views for each user', () => {
    expectLinear((names) => {
      const lines = [{ ...linesIn('users jwt:acme/sub')[0]!, grants: grantsTo(names) }];
      for (const sub of names) expect(entryOfLogin(sub, loginOf({ sub }), lines).grants).to.have.length(names.length);
    });
  });

  it("gives no user the rights from another's lines or claims", () => {
    const lines = linesIn('all jwt:acme/sub read:a\nboss jwt:acme/sub=bob read:b\nown jwt:acme/team read:c/{team}:');
    const users = [{ sub: 'bob' }, { sub: 'ana' }, { sub: 'x', team: 1 }, { sub: 'y', team: 2 }];
    const rights = users.map((claims) => entryOfLogin('', loginOf(claims), lines).grants);
    const texts = rights.map((grants) => grants.map(({ table, prefix }) => table + prefix).join());
    expect(texts).to.deep.equal(['a,b', 'a', 'a,c1:', 'a,c2:']);
  });

  it('checks views that take writes with work in proportion', () => {
    expectLinear((names) => {
      const tables = names.map((name) => counted({ name, topic: name, keyFormat: 'auto', valueFormat: 'json' }));
      const settings = {
        where: '{"c":{"$claim":"c"}}',
        fields: ['a'],
        relations: [],
        update: { fields: ['a'], nested: ['a'] },
      };
      const views = names.map((table) => counted({ table, place: '', settings: { name: `my_${table}`, ...settings } }));
      expect(withViews(tables as unknown as TableList, views).at(-1)!.views).to.have.length(1);
    });
  });

  it('lists the folder of snapshots once for each round of all tables', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-kept-'));
    const poll = (name: string) => keptSnapshots({ path: join(folder, name) }, { isPoll: true });
    try {
      await poll('a');
      await writeFile(join(folder, 'b.kept-1'), '');
      expect([await poll('b'), await poll('b'), await poll('a')]).to.deep.equal([[], [join(folder, 'b.kept-1')], []]);
    } finally {
      await rm(folder, { recursive: true });
    }
  });
});
