import type { ErrorFacts } from '../../runtime/errors.ts';

interface Refusal {
  readonly code: string | undefined;
  readonly message: string;
  readonly problem: ErrorFacts | undefined;
}

/** A query that is too slow says this if a later attempt may succeed. Clients of earlier releases know these words. */
export const buildingColumns = 'Its columns are being built, and that goes on';

/** Whether a node's error says that the query timed out while its columns were still being built. */
export function isBuildingColumns({ code, message, problem }: Refusal): boolean {
  // The error has only the words if it comes from a node of an earlier release, or was passed on by one.
  return code === 'query_too_slow' && (problem?.buildingColumns ?? message.includes(buildingColumns));
}
