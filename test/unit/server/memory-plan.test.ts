import { expect } from 'chai';
import { MemoryPlan, type MemoryPlanOptions } from '../../../src/server/memory-plan.ts';
import { roomFor } from '../../../src/sql/parent/room.ts';

const MiB = 2 ** 20;

describe('the memory plan of a node', () => {
  function planFor(machineMiB: number, tablesMiB: number, more: Partial<MemoryPlanOptions> = {}) {
    const warnings: string[] = [];
    const plan = new MemoryPlan({
      config: { readThreads: 0 },
      logThreadCount: 0,
      hasBroker: () => false,
      logger: { warn: (text: unknown) => void warnings.push(`${text}`) },
      machineBytes: machineMiB * MiB,
      tablesBytesMax: tablesMiB * MiB,
      ...more,
    });
    return { plan, warnings };
  }

  it('names each part that the defaults leave no room for, and a MEMORY_MAX that fits', () => {
    const { plan, warnings } = planFor(1024, 768, { config: { readThreads: 2 }, hasBroker: () => true });
    plan.check(undefined);
    expect(warnings).to.deep.equal([
      'this node may take 1368 MiB of memory, but its container or machine has 1024 MiB, so the system may kill it when the tables grow. ' +
        'In MiB, the total consists of 768 for tables (MEMORY_MAX), 192 for the process, 272 for working memory, 48 for reader threads, ' +
        '88 for the embedded broker. Give it more memory, or set MEMORY_MAX=424MiB.',
    ]);
  });

  it('is silent while all parts fit, and warns once for each further SQL process that does not', () => {
    const { plan, warnings } = planFor(8192, 6144);
    const counts = [0, 1, 2, 2, 1, 3].map((processes) => {
      plan.check(processes === 0 ? undefined : { processes, bytesMax: 1024 * MiB });
      return warnings.length;
    });
    expect(counts).to.deep.equal([0, 0, 1, 1, 1, 2]);
  });

  it('counts the threads of the log', () => {
    const { plan, warnings } = planFor(3072, 2304, { logThreadCount: 8 });
    plan.check(undefined);
    expect(warnings.join()).to.include('256 for log threads');
  });

  it('suggests no MEMORY_MAX if none would fit', () => {
    const { plan, warnings } = planFor(2048, 1536);
    plan.check({ processes: 4, bytesMax: 1024 * MiB });
    expect(warnings[0]).to.match(/more memory, or lower BITACORA_SQL_PROCESSES_MAX or BITACORA_SQL_MEMORY_MAX\.$/);
  });

  it('gives advice that ends the warning, also in a container, where SQL takes what MEMORY_MAX leaves', () => {
    for (const containerMiB of [3840, 4096, 5000, 9000]) {
      const warningWith = (tablesMiB: number, processesMax: number, sqlMiB?: number): string | undefined => {
        const facts = { processesMax, bytesMax: sqlMiB && sqlMiB * MiB, tablesBytesMax: tablesMiB * MiB };
        const room = roomFor(facts, 2 ** 40, containerMiB * MiB);
        const { plan, warnings } = planFor(containerMiB, tablesMiB);
        plan.check({ processes: room.processesMax, bytesMax: room.bytesMax });
        return warnings[0];
      };
      const advice = /MEMORY_MAX=(\d+)MiB \w+=(\d+) \w+=(\d+)MiB/.exec(warningWith(containerMiB * 0.75, 4)!)!;
      const [tablesMiB, processes, sqlMiB] = advice.slice(1).map(Number);
      expect(warningWith(tablesMiB!, processes!, sqlMiB), `${containerMiB}`).to.equal(undefined);
    }
  });
});
