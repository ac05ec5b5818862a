import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect } from 'chai';
import { move, moveSync, syncFolder } from '../../../src/runtime/files.ts';
import { snapshotPath } from '../../../src/store/snapshot/snapshot-file.ts';

const failure = (code: string): Error => Object.assign(new Error(code), { code });
const outcomeOf = (work: () => unknown): Promise<string> =>
  Promise.resolve()
    .then(work)
    .then(
      () => 'done',
      (error: Error) => error.message,
    );

describe('files on imitated systems', () => {
  const { platform } = process;
  const imitate = (value: string) => Object.defineProperty(process, 'platform', { value });
  afterEach(() => imitate(platform));

  it('are kept where folders cannot be synced, but a fault of the disk is reported', async () => {
    const closed: string[] = [];
    const outcomes: string[] = [];
    for (const code of ['EPERM', 'EINVAL', 'EIO']) {
      const handle = { sync: () => Promise.reject(failure(code)), close: async () => closed.push(code) };
      outcomes.push(await outcomeOf(() => syncFolder('.', { open: (async () => handle) as unknown as typeof open })));
    }
    expect([...outcomes, closed.length]).to.deep.equal(['done', 'done', 'EIO', 3]);
  });

  for (const [system, code, outcome] of [
    ['win32', 'EPERM', 'done'],
    ['win32', 'ENOENT', 'ENOENT'],
    ['linux', 'EPERM', 'EPERM'],
  ] as const) {
    it(`are ${outcome === 'done' ? '' : 'not '}renamed in a later attempt after ${code} on ${system}`, async () => {
      imitate(system);
      let attempts = 0;
      const rename = (): void => {
        attempts += 1;
        if (attempts % 3 !== 0) throw failure(code);
      };
      expect(await outcomeOf(() => move('a', 'b', { rename: async () => rename() }))).to.equal(outcome);
      expect(await outcomeOf(() => moveSync('a', 'b', rename))).to.equal(outcome);
    });
  }

  it('are separate for the snapshots of topics that differ only by case, and keep a name that they have', () => {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-case-'));
    const nameOf = (topic: string) => basename(snapshotPath(folder, { topic, nodename: 'a', apiPort: 1 }));
    try {
      imitate('darwin');
      expect(new Set(['prices', 'Prices', 'PRICES'].map((topic) => nameOf(topic).toLowerCase())).size).to.equal(3);
      mkdirSync(join(folder, 'snapshots'));
      writeFileSync(join(folder, 'snapshots', 'Prices-a-1.snapshot'), '');
      expect(nameOf('Prices')).to.equal('Prices-a-1.snapshot');
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
