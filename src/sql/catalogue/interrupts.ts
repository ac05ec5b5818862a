import { createRequire } from 'node:module';
import type { Worker } from 'node:worker_threads';

const endAgainMs = 50;

/**
 * Has all other threads evaluate an expression in the middle of whatever they are doing, because WebAssembly has no
 * signals. It uses V8's inspector, and opens no port. It does nothing if Node.js was built without the inspector.
 */
export function evaluateInThreads(expression: string): void {
  if (!process.features.inspector) return;
  const { Session } = createRequire(import.meta.url)('node:inspector') as typeof import('node:inspector');
  const session = new Session();
  session.connect();
  session.on('NodeWorker.attachedToWorker', ({ params: { sessionId } }) => {
    const message = JSON.stringify({ id: 1, method: 'Runtime.evaluate', params: { expression } });
    session.post('NodeWorker.sendMessageToWorker', { sessionId, message });
  });
  session.post('NodeWorker.enable', { waitForDebuggerOnStart: false });
  session.disconnect();
}

/**
 * Ends a thread that `evaluateInThreads` may have interrupted. If the thread is evaluating the expression just then,
 * `terminate` ends only the expression, and the interrupted code goes on. So it is repeated until the thread has ended.
 */
export async function endThread(worker: Worker): Promise<void> {
  // Each call adds a listener, and a busy machine may need many calls.
  worker.setMaxListeners(0);
  const again = setInterval(() => void worker.terminate(), endAgainMs);
  await worker.terminate();
  clearInterval(again);
}
