const failuresToOpen = 5;
const firstOpenMs = 1_000;
const openMsMax = 30_000;

/**
 * A circuit breaker (Nygard, "Release It!"). After several failures in a row it opens, and the peer gets no requests
 * for a while. Then one trial request is allowed. If that fails too, the pause doubles. All times come from a monotonic
 * clock.
 */
export class Breaker {
  #failures = 0;
  #openUntilMs = 0;
  #openMs = 0;
  #isTrying = false;

  /** Whether the peer may be asked now. */
  allows(nowMs: number): boolean {
    return this.#openMs === 0 || (nowMs >= this.#openUntilMs && !this.#isTrying);
  }

  /**
   * Call this before a request. Returns whether the request may be sent. An open breaker allows only one trial request
   * at a time.
   */
  begins(nowMs: number): boolean {
    if (!this.allows(nowMs)) return false;
    this.#isTrying = this.#openMs > 0;
    return true;
  }

  succeeded(): void {
    this.#failures = 0;
    this.#openMs = 0;
    this.#isTrying = false;
  }

  /**
   * Ends the pause early, so that a trial request may be sent now. Call it when the peer has passed a health check. The
   * breaker stays open until a trial request succeeds.
   */
  revived(nowMs: number): void {
    this.#openUntilMs = Math.min(this.#openUntilMs, nowMs);
  }

  failed(nowMs: number, sentAtMs = nowMs): void {
    // While the breaker is open, count only the failure of the trial request. Other failures are those of requests that
    // were sent before it opened.
    if (this.#openMs > 0 && (!this.#isTrying || sentAtMs < this.#openUntilMs)) return;
    this.#failures += 1;
    this.#isTrying = false;
    if (this.#failures < failuresToOpen) return;
    this.#openMs = this.#openMs === 0 ? firstOpenMs : Math.min(openMsMax, this.#openMs * 2);
    this.#openUntilMs = nowMs + this.#openMs;
  }

  /** Whether the breaker has opened, and no request has succeeded since. */
  get isOpen(): boolean {
    return this.#openMs > 0;
  }
}
