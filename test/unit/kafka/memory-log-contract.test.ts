import { MemoryLog } from '../../support/fakes/memory-log.ts';
import { logContract } from '../../support/judges/log-contract.ts';

describe('log contract: memory', () => {
  logContract(async () => async () => new MemoryLog('topic'));
});
