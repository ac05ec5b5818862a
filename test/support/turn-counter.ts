import { turnMs } from '../../src/runtime/turns.ts';

/** Counts steps of work by the turn of the event loop. Until `stop`, each step moves `performance.now` on by `stepMs`. */
export class TurnCounter {
  /** The most steps in one turn. */
  most = 0;
  steps = 0;
  #stepsOfTurn = 0;
  #skippedMs = 0;
  readonly #stepMs: number;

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

  /** Makes each later call of the method a step. */
  count<Name extends string>(object: Partial<Record<Name, (...args: never[]) => unknown>>, name: Name): void {
    const method = object[name]!.bind(object);
    object[name] = (...args) => {
      this.step();
      return method(...args);
    };
  }

  stop(): void {
    Reflect.deleteProperty(performance, 'now');
  }
}
