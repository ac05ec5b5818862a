import { setImmediate } from 'node:timers/promises';

/**
 * The warnings of unknown options that the work causes, each up to its first comma. A process gives each warning only
 * once.
 */
export async function optionWarningsOf(work: () => Promise<void>): Promise<string[]> {
  const warnings: string[] = [];
  const listener = ({ code, message }: Error & { code?: string }): void => {
    if (code === 'BITACORA_UNKNOWN_OPTION') warnings.push(message.split(',')[0]!);
  };
  process.on('warning', listener);
  try {
    await work();
    await setImmediate();
  } finally {
    process.off('warning', listener);
  }
  return warnings;
}
