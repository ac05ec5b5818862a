import { expect } from 'chai';
import { readOptions } from '../../../src/runtime/options/read-options.ts';
import { nodeConfig } from '../../../src/server/config/config.ts';
import { options } from '../../../src/server/config/options.ts';
import { MemoryPlan, type MemoryPlanOptions, memoryLimitsOf, sqlReserveNote } from '../../../src/server/memory-plan.ts';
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

  function fitted(machineMiB: number, more: NodeJS.ProcessEnv = {}) {
    const environment = { BITACORA_LOG_THREADS: '1', ...more };
    return memoryLimitsOf(nodeConfig(readOptions(options, [], environment).values), machineMiB * MiB);
  }

  it('has room for the tables and all SQL processes with the setting "defaults"', () => {
    for (const more of [{}, { MEMORY_MAX: '64MiB' }]) {
      for (const machineMiB of [600, 1024, 2048, 2500, 4096, 8192, 65_536]) {
        const { memoryMax = 0, sqlMemoryMax: bytesMax = 0, sqlProcessesMax: processes = 0 } = fitted(machineMiB, more);
        const { plan, warnings } = planFor(machineMiB, memoryMax / MiB, { logThreadCount: 1, hasBroker: () => true });
        plan.check({ processes, bytesMax });
        expect(warnings).to.deep.equal([]);
        expect(processes > 0, `SQL in ${machineMiB} MiB`).to.equal(machineMiB >= 2048);
      }
    }
  });

  it('keeps the limits that are set, and gives the tables what SQL does not need', () => {
    const own = { MEMORY_MAX: '3GiB', BITACORA_SQL_MEMORY_MAX: '2GiB' };
    expect(fitted(1024, own)).to.deep.equal({ memoryMax: 3072 * MiB, sqlMemoryMax: 2048 * MiB, sqlProcessesMax: 1 });
    expect(fitted(1024, { BITACORA_SQL_PROCESSES_MAX: '8' })).to.include({ sqlProcessesMax: 8 });
    expect(fitted(8192, { BITACORA_SQL_PROCESSES_MAX: '0' })).to.include({ memoryMax: 6144 * MiB });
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

describe("the start's note about memory", () => {
  const unset = { memoryMax: undefined, sqlMemoryMax: undefined, sqlProcessesMax: undefined };
  const settings = { ...unset, logThreads: 1, readThreads: 0, mayHostBroker: false };

  it('says what SQL takes from the tables, and which setting frees it', () => {
    expect(sqlReserveNote(settings, 2_048 * MiB)).to.match(
      /^tables may take 613 of 2048 MiB, because 912 MiB are reserved for SQL; .*BITACORA_SQL_PROCESSES_MAX=0 gives them 1\d{3} MiB$/,
    );
  });

  it('is left out if SQL takes nothing from the tables', () => {
    for (const other of [{ sqlProcessesMax: 0 }, { memoryMax: 100 * MiB }]) {
      expect(sqlReserveNote({ ...settings, ...other }, 2_048 * MiB)).to.equal(undefined);
    }
  });
});
