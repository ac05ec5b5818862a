import { BitacoraError } from '../../runtime/errors.ts';
import { MethodNotAllowedError } from './error-responses.ts';
import type { Exchange, Routed } from './exchange.ts';
import type { Handled } from './operation.ts';

/** A client's login, or the wait for it. */
export type Entering<Login> = Login | Promise<Login | 'client left'>;

/**
 * The steps that each request goes through, whichever parser has read it and whichever thread handles it. `NodeSteps`
 * implements all of them for the main thread. In a reader thread, `ReaderSteps` gives up a request that it cannot
 * answer, and the main thread then starts that request again.
 *
 * The order of the steps decides which error a client gets. The login is checked before the path and the parameters, so
 * that a client without a token learns nothing from their errors. A step refuses a request by throwing, and returns a
 * promise only if it has to wait.
 */
export abstract class RequestSteps<Operation extends Routed, Login, Table> {
  protected takeSteps(exchange: Exchange<Operation, Table>): Handled {
    if (this.guard(exchange) === 'responded') return;
    const login = this.logIn(exchange);
    if (!(login instanceof Promise)) return this.serve(exchange, login);
    return login.then((each) => (each === 'client left' ? exchange.abandon() : this.serve(exchange, each)));
  }

  /** Takes the steps that follow the login. */
  protected serve(exchange: Exchange<Operation, Table>, login: Login): Handled {
    const { request, url, path, route, operation } = exchange;
    if (route === undefined) {
      throw new BitacoraError('path_not_found', `Nothing is served at ${JSON.stringify(path.slice(0, 200))}.`);
    }
    if (operation === undefined) throw new MethodNotAllowedError(request.method, path, route);
    const values = operation.query.read(url, path.length);
    exchange.table = this.findTable(operation, login, values);
    const body = this.readBody(exchange, operation);
    if (!(body instanceof Promise)) return this.handle(exchange, login, values, body);
    return body.then((each) => this.handle(exchange, login, values, each));
  }

  /** Refuses an invalid target, an unknown host name, and web pages whose origin is not allowed. */
  protected abstract guard(exchange: Exchange<Operation, Table>): 'responded' | undefined;

  protected abstract logIn(exchange: Exchange<Operation, Table>): Entering<Login>;

  /** Returns the request's table if the operation has one. Throws if the client lacks the right that it needs. */
  protected abstract findTable(operation: Operation, login: Login, values: unknown): Table | undefined;

  protected abstract readBody(
    exchange: Exchange<Operation, Table>,
    operation: Operation,
  ): Buffer | undefined | Promise<Buffer | undefined>;

  protected abstract handle(
    exchange: Exchange<Operation, Table>,
    login: Login,
    values: unknown,
    body?: Buffer,
  ): Handled;
}
