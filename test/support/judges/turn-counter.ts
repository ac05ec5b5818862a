import { turnMs } from '../../../src/runtime/turns.ts';

/**
 * Counts steps of work by the turn of the event loop. Until `stop`, each step moves `performance.now` on by `stepMs`.
 */
export class TurnCounter {
  /** The most steps in one turn. */
  most = 0;
  steps = 0;
  #stepsOfTurn = 0;
  #skippedMs = 0;
  readonly #stepMs: number;
  readonly #restores: (() => void)[] = [];

  constructor(stepMs = turnMs) {
    this.#stepMs = stepMs;
    const now = performance.now.bind(performance);
    performance.now = () => now() + this.#skippedMs;
  }

  step(): void {
    if (this.#stepsOfTurn === 0) {
      setImmediate(() => {
        this.#stepsOfTurn = 0;
      });
    }
    this.#stepsOfTurn += 1;
    this.steps += 1;
    this.#skippedMs += this.#stepMs;
    this.most = Math.max(this.most, this.#stepsOfTurn);
  }

  /** Makes each later call of the method a step, until `stop`. The object may be a prototype. */
  count<Name extends string>(object: Partial<Record<Name, (...args: never[]) => unknown>>, name: Name): void {
    const method = object[name]!;
    const step = (): void => this.step();
    object[name] = function (this: unknown, ...args) {
      step();
      return method.apply(this, args);
    };
    this.#restores.unshift(() => {
      object[name] = method;
    });
  }

  stop(): void {
    for (const restore of this.#restores.splice(0)) restore();
    Reflect.deleteProperty(performance, 'now');
  }
}
