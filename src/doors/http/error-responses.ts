import { BitacoraError } from '../../runtime/errors.ts';
import { BodyTooLargeError } from './body.ts';
import type { Exchange } from './exchange.ts';
import type { ApiContext, Route } from './operation.ts';
import { basicChallenge, problemOf } from './problem.ts';
import { bearerChallenge } from './protected-resource.ts';
import { tableProblem } from './table-problem.ts';
import { closeAfter } from './transport/malformed.ts';
import { PlainResponse } from './transport/plain-response.ts';
import { nameTopics } from './transport/response-writer.ts';

/** The error for a method that the route does not have. Its response lists the route's methods in `Allow`. */
export class MethodNotAllowedError extends BitacoraError {
  readonly allowed: readonly string[];

  constructor(method: string | undefined, path: string, route: Route<unknown>) {
    const allowed = Object.keys(route).flatMap((each) => (each === 'GET' ? ['GET', 'HEAD'] : each));
    super('method_not_allowed', `${method} is not allowed at ${path}; use ${allowed.join(' or ')}.`);
    this.allowed = allowed;
  }
}

/** Turns the error of any step of a request into the response, and logs it if an operator has to know. */
export class ErrorResponses {
  readonly #api: ApiContext;
  #nextOriginLineMs = Number.NEGATIVE_INFINITY;

  constructor(api: ApiContext) {
    this.#api = api;
  }

  send(exchange: Exchange, error: unknown): void {
    const { request, response, path, table, webSocket } = exchange;
    const known = error instanceof BitacoraError ? error : undefined;
    if (known === undefined) {
      this.#api.logger.error({ err: error, method: exchange.methodLabel, path }, 'a request failed');
    }
    if (known?.code === 'origin_not_allowed') this.#logOrigin(exchange, known);
    if (response.headersSent) {
      response.destroy();
      return;
    }
    if (error instanceof BodyTooLargeError && !(response instanceof PlainResponse)) closeAfter(response);
    // `position_unknown` names the table's current topic, because its positions are from that topic. The topic may have
    // been replaced during the request.
    if (known?.code === 'position_unknown' && table !== undefined) nameTopics(response, table.topicId);
    const problem =
      known === undefined ? problemOf('internal', 'See the log of the node.') : tableProblem(known, request, table);
    if (webSocket !== undefined) {
      webSocket.refuse(problem);
      return;
    }
    const { status, fields, body } = problem;
    // A script, such as the console, asks the user for a token itself, so the browser should not show its password
    // dialog.
    const isScript = /^(cors|same-origin)$/.test(String(request.headers['sec-fetch-mode']));
    const login = status === 401 && !isScript ? basicChallenge : '';
    const own = status === 401 ? fields.replace('Bearer', () => bearerChallenge(this.#api, request)) : fields;
    const allow = error instanceof MethodNotAllowedError ? `Allow: ${error.allowed.join(', ')}\r\n` : '';
    this.#api.responses.send(request, response, status, login + own + allow, body);
  }

  /**
   * Logs a request that was refused for its origin, because the browser hides the reason from the web page. Any web
   * page can cause such a request, so at most one is logged per minute.
   */
  #logOrigin({ request }: Exchange, { detail }: BitacoraError): void {
    const { clock, logger } = this.#api;
    if (clock.monotonicMs() < this.#nextOriginLineMs) return;
    this.#nextOriginLineMs = clock.monotonicMs() + 60_000;
    const message = 'refused a request of a web page; further ones are not logged for a minute';
    logger.warn({ audit: true, client: request.socket.remoteAddress, reason: detail }, message);
  }
}
