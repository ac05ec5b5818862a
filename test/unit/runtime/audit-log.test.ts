import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { AuditLog } from '../../../src/runtime/audit/audit-log.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';

describe('AuditLog', () => {
  let folder: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-audit-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it('tells of a request that never ends, and closes its line once at the stop', async () => {
    const clock = new FakeClock();
    const log = new AuditLog(join(folder, 'log'), clock, silentLogger);
    const question = 'one\ntwo\u2028three\u0085';
    const line = log.begin({ kind: 'sql', question });
    await clock.pass(5_000);
    line.rows = 7;
    await log.stop();
    line.end();
    const texts = readFileSync(join(folder, 'log'), 'utf8').match(/[ -~]+/g)!;
    const [first, last, ...more] = texts.map((text) => JSON.parse(text));
    expect(first).to.include({ outcome: 'running', question, user: null });
    expect(last).to.include({ outcome: 'cancelled', id: first.id, rows: 7 });
    expect(more).to.deep.equal([]);
  });

  it('refuses to start without its folder', () => {
    const open = () => new AuditLog(join(folder, 'missing', 'log'), new FakeClock(), silentLogger);
    expect(open).to.throw('BITACORA_AUDIT_LOG cannot be written');
  });
});
