import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { defaultTableCheck, LastServed } from '../../../src/node/last-served.ts';
import { createLogger } from '../../../src/runtime/logger.ts';

describe('the default table at a start', () => {
  const logger = createLogger('silent', { terminal: false });
  const cluster = { askAll: async () => {}, defaultTables: [] };
  let dataDir: string;

  beforeEach(() => {
    dataDir = mkdtempSync(join(tmpdir(), 'bitacora-served-'));
  });
  afterEach(() => rmSync(dataDir, { recursive: true }));

  function run(names: string, defaultTable?: string): void {
    const tables = names.split(',').map((name) => ({ name, topic: name }));
    const lastServed = new LastServed({ dataDir, apiPort: 1 }, logger);
    defaultTableCheck({ tables, defaultTable }, lastServed, cluster, () => {});
    lastServed.note(tables);
  }

  for (const [change, names] of [
    ['a table is added above it', 'c,a,b'],
    ['the tables are reordered', 'b,a'],
    ['it is removed', 'b'],
  ] as const) {
    it(`changes only with DEFAULT_TABLE if ${change}`, () => {
      run('a,b');
      expect(() => run(names)).to.throw(/have gone to "a" in the last run .* set DEFAULT_TABLE/);
      run(names, names[0]);
      run(names);
    });
  }

  it('may be any table if the node has none of the last run, or cannot read its file', () => {
    run('a');
    run('a,b');
    run('c,d');
    writeFileSync(join(dataDir, 'tables-1.json'), '{"version":1,"tab');
    run('d,c');
    expect(() => run('c,d')).to.throw('have gone to "d"');
  });
});
