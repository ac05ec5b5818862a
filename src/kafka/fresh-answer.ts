/**
 * Shares one request among many callers, without giving any of them a stale answer. Each caller gets the answer to a
 * request that was sent after its call. Callers that arrive while a request is in flight wait and share the next one.
 */
export class FreshAnswer<T> {
  readonly #ask: () => Promise<T>;
  #underWay: Promise<T> | undefined;
  #following: Promise<T> | undefined;

  constructor(ask: () => Promise<T>) {
    this.#ask = ask;
  }

  next(): Promise<T> {
    if (this.#underWay === undefined) return this.#send();
    this.#following ??= this.#underWay.then(
      () => this.#send(),
      () => this.#send(),
    );
    return this.#following;
  }

  #send(): Promise<T> {
    const answer = this.#ask().finally(() => {
      if (this.#underWay === answer) this.#underWay = undefined;
    });
    this.#underWay = answer;
    this.#following = undefined;
    return answer;
  }
}
