import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import { WireError } from '../../kafka/protocol/wire.ts';
import { AccessList, type Entry, hashOf, newToken } from '../../runtime/access.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import { Logins, type LoginsOptions, type Token, tokenOf } from '../../runtime/logins/logins.ts';
import type { Guards } from '../../runtime/view-guards.ts';
import { ClientAccess, type TopicsInUse } from './client-access.ts';
import { needsByApi } from './rights.ts';

export interface BrokerAccessOptions extends Omit<LoginsOptions, 'list'> {
  /** The path of the access file (the setting ACCESS_FILE). If it is undefined, every client may do everything. */
  readonly path: string | undefined;
  readonly guards?: Guards | undefined;
  /** The folder to which the broker writes the token that nodes on this machine log in with. */
  readonly folder: string;
  readonly topicsInUse: TopicsInUse;
}

/** A client that has logged in: its name, and the key by which its rights are looked up in the access file. */
export interface Login {
  readonly name: string;
  readonly key: string;
  /**
   * The client's JWT, whose claims determine its rights. It is absent if the client logged in with a fixed token, such
   * as one that the access file lists.
   */
  readonly token?: Token;
}

export interface Caller {
  /** The name of the API. */
  readonly api: string;
  /** The client's login, or undefined if the listener requires none. */
  readonly login: Login | undefined;
  readonly address: string;
}

const everything = [{ right: 'admin', table: undefined, prefix: '' }] as const;
const anybody: Entry = { name: 'ANONYMOUS', key: '', grants: everything };

/** Checks logins and rights of the broker's clients. */
export class BrokerAccess implements Service {
  readonly name = 'access control';
  readonly #options: BrokerAccessOptions;
  /** The logins of clients, or undefined if there is no access file. */
  readonly logins: Logins | undefined;
  readonly file: Pick<AccessList, 'guards' | 'changeGuards'> | undefined;
  /** The access entry that nodes on this machine log in with. */
  #node: Entry | undefined;

  /** Throws a `FatalError` if the file cannot be used. */
  constructor(options: BrokerAccessOptions) {
    this.#options = options;
    const { path } = options;
    if (path === undefined) return;
    const list = new AccessList({ ...options, path });
    this.file = list;
    this.logins = new Logins({ ...options, list });
  }

  async run(): Promise<void> {
    const path = tokenPath(this.#options.folder);
    // Remove the token file that a killed broker may have left behind.
    rmSync(path, { force: true });
    if (this.logins === undefined) return;
    await this.logins.run();
    const token = newToken();
    this.#node = { name: nodeName, key: hashOf(token), grants: everything };
    writeFileSync(path, token, { mode: 0o600 });
  }

  async stop(): Promise<void> {
    rmSync(tokenPath(this.#options.folder), { force: true });
    await this.logins?.stop();
  }

  /** Whether there is an access file. */
  get isOn(): boolean {
    return this.logins !== undefined;
  }

  /**
   * Logs a client in with a message of SASL's mechanism PLAIN (RFC 4616). Rejects with a `KafkaError`
   * SASL_AUTHENTICATION_FAILED, or a `WireError`.
   */
  async logIn(message: Buffer): Promise<Login> {
    const [authorization = '', name = '', secret = '', ...more] = message.toString('utf8').split('\0');
    const token = tokenOf(secret, name);
    let reason = 'Invalid username or password';
    if ((authorization === '' || authorization === name) && more.length === 0) {
      await this.logins?.verify(token);
      const entry = this.#find(token);
      if (entry?.login !== undefined) return { name: entry.name, key: token.key, token };
      if (entry?.name === name) return { name, key: token.key };
      const refusal = token.jwt !== undefined && this.logins?.issuers.length ? this.logins.refusalOf(token) : undefined;
      // If the refusal may be temporary, close the connection. Clients retry after a lost connection, but give up after
      // a failed login.
      if (refusal !== undefined && refusal.code !== 'login_required') throw new WireError(refusal.detail);
      reason = refusal?.detail ?? reason;
    }
    throw new KafkaError('SASL_AUTHENTICATION_FAILED', `Authentication failed: ${reason}`);
  }

  /** Returns the client's rights for one request. Each check uses the rights that the client has at that time. */
  of({ api, login, address }: Caller): ClientAccess {
    const { topicsInUse, logger } = this.#options;
    return new ClientAccess({
      entry: () =>
        login === undefined ? anybody : (this.#find(login.token ?? { key: login.key }) ?? { ...login, grants: [] }),
      isCut: (topic) => this.file?.guards.cutTopics.includes(topic) === true,
      needs: needsByApi[api]!,
      topicsInUse,
      audit: (kind, resource) =>
        logger.warn(
          { audit: true, client: address, name: login?.name, api, ...(resource !== '' && { [kind]: resource }) },
          'refused a request: the client lacks the right',
        ),
    });
  }

  #find(token: Token): Entry | undefined {
    return token.key === this.#node?.key ? this.#node : this.logins?.find(token);
  }
}

const nodeName = 'node';

function tokenPath(folder: string): string {
  return join(folder, '.node-token');
}

export interface NodeLogin {
  readonly mechanism: 'plain';
  readonly username: string;
  readonly password: string;
}

/** Returns a node's login at the local broker whose data is in `folder`, or undefined if no login is needed. */
export function nodeLogin(folder: string): NodeLogin | undefined {
  try {
    return { mechanism: 'plain', username: nodeName, password: readFileSync(tokenPath(folder), 'utf8') };
  } catch {
    return undefined;
  }
}
