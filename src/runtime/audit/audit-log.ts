import type { Clock } from '../clock.ts';
import { BitacoraError, FatalError } from '../errors.ts';
import type { Service } from '../lifecycle.ts';
import type { Logger } from '../logger.ts';
import { type Trouble, trouble } from '../troubles.ts';
import { appendPrivately } from './audit-file.ts';
import { type Asked, AuditLine } from './audit-line.ts';

/** A request that lasts this long gets a first line, so that a client cannot avoid the log by never ending it. */
const announceAfterMs = 5_000;
const retryEveryMs = 1_000;

/**
 * The file with a line for each query over the log, SQL statement, agent's call, diff and undo. Lines that cannot be
 * written wait in memory, and no such request begins meanwhile, which bounds their number. See
 * docs/adr/0072-views-over-the-log.md.
 */
export class AuditLog implements Service {
  readonly name = 'audit log';
  readonly #path: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Maps the line of each running request to the function that cancels its timer. */
  readonly #running = new Map<AuditLine, () => void>();
  readonly #unwritten: string[] = [];
  /** It is set while the file cannot be written. */
  #cancelRetry: (() => void) | undefined;

  /** Throws a `FatalError` if the file cannot be used. */
  constructor(path: string, clock: Clock, logger: Logger) {
    this.#path = path;
    this.#clock = clock;
    this.#logger = logger;
    try {
      appendPrivately(path, '');
    } catch (error) {
      const cure = 'Name a file of this user, in a folder that exists';
      throw new FatalError(`BITACORA_AUDIT_LOG cannot be written: ${(error as Error).message}. ${cure}`);
    }
  }

  get troubles(): Trouble[] {
    const problem = 'the audit log cannot be written, so the node refuses the requests that need a line in it';
    return this.#unwritten.length === 0 ? [] : [trouble('audit_log_fails', problem)];
  }

  /** Throws `audit_unavailable` while earlier lines cannot be written. */
  begin(asked: Asked): AuditLine {
    this.#checkWritten();
    const line: AuditLine = new AuditLine(asked, this.#clock.nowMs(), {
      announce: () => {
        this.#write(line, 'running');
        this.#checkWritten();
      },
      finish: () => this.#write(line, 'ended'),
    });
    const cancel = this.#clock.after(announceAfterMs, () => this.#write(line, 'running'));
    this.#running.set(line, cancel);
    return line;
  }

  async run(): Promise<void> {}

  async stop(): Promise<void> {
    for (const line of this.#running.keys()) {
      line.mark('cancelled', 'shutting_down');
      this.#write(line, 'ended');
    }
    this.#flush();
    this.#cancelRetry?.();
    const lines = this.#unwritten.length;
    if (lines > 0) this.#logger.error({ lines }, 'the audit log still cannot be written, so its last lines are lost');
  }

  #write(line: AuditLine, state: 'running' | 'ended'): void {
    const cancelTimer = this.#running.get(line);
    if (cancelTimer === undefined) return;
    cancelTimer();
    if (state === 'ended') this.#running.delete(line);
    this.#unwritten.push(line.text(this.#clock.nowMs(), state));
    this.#flush();
  }

  #checkWritten(): void {
    this.#flush();
    if (this.#unwritten.length === 0) return;
    const detail = 'The request was not run, because the audit log cannot be written. Tell the operator.';
    throw new BitacoraError('audit_unavailable', detail);
  }

  #flush(): void {
    const wasFailing = this.#cancelRetry !== undefined;
    this.#cancelRetry?.();
    try {
      while (this.#unwritten.length > 0) {
        appendPrivately(this.#path, this.#unwritten[0]!);
        this.#unwritten.shift();
      }
      this.#cancelRetry = undefined;
      if (wasFailing) this.#logger.info('the audit log is written again, and has lost no line');
    } catch (error) {
      this.#cancelRetry = this.#clock.after(retryEveryMs, () => this.#flush());
      const effect = 'Requests that need a line in it are refused until you mend that';
      if (!wasFailing) this.#logger.error(`the audit log cannot be written: ${(error as Error).message}. ${effect}`);
    }
  }
}
