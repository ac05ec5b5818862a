import type { ErrorFacts } from '../../runtime/errors.ts';

interface Refusal {
  readonly code: string | undefined;
  readonly problem: ErrorFacts | undefined;
}

/** Whether a node's error says that the query timed out while its columns were still being built. */
export function isBuildingColumns({ code, problem }: Refusal): boolean {
  return code === 'query_too_slow' && problem?.buildingColumns === true;
}
