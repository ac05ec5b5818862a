import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect } from 'chai';
import { endThread, evaluateInThreads } from '../../../src/sql/catalogue/interrupts.ts';
import { until } from '../../support/until.ts';

/** The thread is busy forever, and so is the function that interrupts it. */
const program = `
  const { parentPort, workerData: isInterrupted } = require('node:worker_threads');
  globalThis.interruptForever = () => {
    for (;;) Atomics.store(isInterrupted, 0, 1);
  };
  parentPort.postMessage('busy');
  for (;;);
`;

describe('a thread that is busy with an endless function', () => {
  let worker: Worker;
  afterEach(() => worker.terminate());

  it('ends, although it is evaluating a cancellation at that moment', async () => {
    const isInterrupted = new Int32Array(new SharedArrayBuffer(4));
    worker = new Worker(program, { eval: true, execArgv: [], workerData: isInterrupted });
    await once(worker, 'message');
    evaluateInThreads('globalThis.interruptForever?.()');
    await until(() => Atomics.load(isInterrupted, 0) === 1);
    await endThread(worker);
    expect(worker.threadId).to.equal(-1);
  });
});
