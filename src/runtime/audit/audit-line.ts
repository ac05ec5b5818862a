import { randomUUID } from 'node:crypto';
import { BitacoraError, errorTable } from '../errors.ts';

/** Says who has asked what. It has no place for credentials. */
export interface Asked {
  readonly kind: 'log' | 'sql' | 'agent' | 'diff' | 'undo';
  readonly user?: string | undefined;
  readonly address?: string | undefined;
  readonly tool?: string;
  readonly question?: string | undefined;
  readonly parameters?: readonly (string | null)[] | undefined;
}

type Outcome = 'ok' | 'refused' | 'failed' | 'cancelled';

/** No longer question is ever run, so a client cannot hide a part of one behind padding. */
const questionLengthMax = 2 * 1024 * 1024;
/** A client needs no right to be refused, so its lines must not fill the disk quickly. */
const refusedMax = { length: 4_096, tables: 20 } as const;
const nameLengthMax = 249;

/**
 * The line of one request in the audit log. The part that first learns of the request begins the line, and the parts
 * that do the work `join` it and fill it in. It is written when each of them has called `end`.
 */
export class AuditLine {
  question: string | undefined;
  readonly tables = new Set<string>();
  rows = 0;
  /** The undo, once it is about to write. */
  undo: { readonly rowsWritten: number } | undefined;
  readonly #id = randomUUID();
  readonly #asked: Asked;
  readonly #startMs: number;
  readonly #writer: { announce(): void; finish(): void };
  #holders = 1;
  #outcome: Outcome = 'ok';
  #code: string | undefined;

  constructor(asked: Asked, startMs: number, writer: { announce(): void; finish(): void }) {
    this.question = asked.question;
    this.#asked = asked;
    this.#startMs = startMs;
    this.#writer = writer;
  }

  join(): this {
    this.#holders += 1;
    return this;
  }

  /** Writes now that the request is running, or throws `audit_unavailable`. */
  announce(): void {
    this.#writer.announce();
  }

  /** Notes why the request has ended early. The first call counts. */
  mark(outcome: Outcome, code?: string): void {
    if (this.#outcome !== 'ok') return;
    this.#outcome = outcome;
    this.#code = code;
  }

  /** Notes an error by its code alone, because its text may quote a row. */
  fail(error: unknown, signal?: AbortSignal): void {
    const code = error instanceof BitacoraError ? error.code : undefined;
    if (signal?.aborted) this.mark('cancelled', code);
    else this.mark(code !== undefined && errorTable[code].status < 500 ? 'refused' : 'failed', code ?? 'internal');
  }

  end(): void {
    this.#holders -= 1;
    if (this.#holders === 0) this.#writer.finish();
  }

  text(nowMs: number, state: 'running' | 'ended'): string {
    const { kind, user = null, address, tool, parameters } = this.#asked;
    const { question, rows } = this;
    const written = this.undo?.rowsWritten;
    // A request that is refused midway may have shown data, in an interim result or in the text of its error.
    const mayHaveRead = this.tables.size > 0 && this.#code !== 'access_denied' && this.#code !== 'table_unknown';
    const isBrief = this.#outcome === 'refused' && !mayHaveRead && rows === 0 && !written;
    const lengthMax = isBrief ? refusedMax.length : questionLengthMax;
    const length = (parameters ?? []).reduce((sum, each) => sum + 1 + (each?.length ?? 0), question?.length ?? 0);
    const tables = [...this.tables].slice(0, isBrief ? refusedMax.tables : undefined);
    const line = {
      version: 1,
      id: this.#id,
      time: new Date(this.#startMs).toISOString(),
      durationMs: Math.max(0, Math.round(nowMs - this.#startMs)),
      user,
      address,
      kind,
      tool,
      tables: tables.map((name) => name.slice(0, nameLengthMax)),
      outcome: state === 'running' ? state : this.#outcome,
      error: this.#code,
      rows,
      written,
      question: question?.slice(0, lengthMax),
      parameters: parameters?.length && length <= lengthMax ? parameters : undefined,
      cut: length > lengthMax || tables.length < this.tables.size || undefined,
    };
    // JSON allows these characters in a string, but some readers take them for line breaks or a terminal's commands.
    const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
    return `${JSON.stringify(line).replace(/[\x7f-\x9f\u2028\u2029]/g, escaped)}\n`;
  }
}
