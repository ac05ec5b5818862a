import { FatalError, rootMessage } from '../../runtime/errors.ts';

/** Says why the store could not take a record. */
export function storeFailure(error: unknown): FatalError {
  if (error instanceof FatalError) return error;
  // V8 throws this error when the system has no more memory.
  const isFull = error instanceof RangeError && /allocation failed/i.test(error.message);
  const what = isFull ? 'the topic does not fit into the memory of this machine' : 'a record could not be applied';
  return new FatalError(`${what}: ${rootMessage(error)}`, { cause: error });
}
