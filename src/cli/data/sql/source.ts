import { FatalError, rootMessage } from '../../../runtime/errors.ts';
import { askNode, NodeError, openResponse } from '../../node-request.ts';
import type { SqlFlags } from './flags.ts';

/**
 * Runs SQL statements, either at a node or in this process. Results have the JSON format of /rpc/sql. The methods
 * reject with a `FatalError`.
 */
export interface Source {
  /** Runs a statement, and yields the JSON of its result in pieces. */
  run(sql: string, signal: AbortSignal): AsyncIterable<string>;
  /** Returns JSON that lists all tables or, if `name` is given, that table with its columns. */
  tables(name: string | undefined, signal: AbortSignal): Promise<string>;
  /** Says whether the user has seen this notice already. */
  hasTold?(notice: string): boolean;
  stop?(): Promise<void>;
}

/** The members of an error response (a problem document) that the command prints. */
export interface Problem {
  readonly detail: string;
  readonly hint?: string;
  /** The position of the fault in the statement, counted in code points from 1. */
  readonly position?: number;
}

/** The error for a statement that has failed or was refused. */
export class StatementError extends FatalError {
  readonly position: number | undefined;

  constructor({ detail, hint, position }: Problem) {
    const sentences = [...detail.split('\n'), ...(hint === undefined ? [] : [hint])];
    super(sentences.reduce((all, next) => `${all}${/[.?!]$/.test(all) ? '' : '.'} ${next}`));
    this.position = position;
  }
}

export function nodeSource({ node, token, param, zone }: SqlFlags): Source {
  const flags = { node, token, table: undefined, json: false };
  const fail = (error: unknown): never => {
    if (!(error instanceof NodeError)) throw error;
    const isStatementFault = /^sql_(invalid|unsupported|limit_exceeded)$/.test(error.code ?? '');
    throw isStatementFault ? new StatementError(error.problem as Problem) : error;
  };
  return {
    async *run(sql, signal) {
      const body = Buffer.from(JSON.stringify({ sql, parameters: param, zone }));
      const request = { path: '/sql', query: {}, headers: { 'content-type': 'application/json' }, body, signal };
      const response = await openResponse(flags, { method: 'POST', isRead: true, ...request }).catch(fail);
      try {
        yield* response.body!.pipeThrough(new TextDecoderStream());
      } catch (cause) {
        throw new NodeError(`the result is incomplete: the connection to ${node} broke (${rootMessage(cause)})`, {
          cause,
        });
      }
    },
    tables: (table, signal) => askNode({ ...flags, table }, { path: '/sql', query: {}, signal }).catch(fail),
  };
}
