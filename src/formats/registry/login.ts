import { type ClientCredentials, clientCredentialsTokens } from '../../runtime/client-credentials.ts';
import type { Clock } from '../../runtime/clock.ts';
import { TokenSource } from '../../runtime/token-source.ts';
import type { RegistryConnection } from './connection.ts';

export type LoginHeaders = Readonly<Record<string, string>>;

/** Makes the headers that authenticate requests to a registry. */
export class RegistryLogin {
  readonly #connection: RegistryConnection;
  readonly #tokens: TokenSource | undefined;

  constructor(connection: RegistryConnection, clock: Clock) {
    this.#connection = connection;
    const { token, tokenUrl } = connection;
    if (tokenUrl !== undefined) this.#tokens = clientCredentialsTokens(connection as ClientCredentials, clock);
    else if (typeof token === 'function') this.#tokens = new TokenSource('the function `token`', token, clock);
    else if (token !== undefined) {
      this.#tokens = new TokenSource('the settings', () => connection.token as string, clock);
    }
  }

  /** Returns the headers for one request. Rejects if a token is needed and cannot be obtained. */
  async headers(): Promise<LoginHeaders> {
    const { username, password, logicalCluster, identityPool } = this.#connection;
    if (this.#tokens !== undefined) {
      return {
        authorization: `Bearer ${await this.#tokens.get()}`,
        ...(logicalCluster && { 'target-sr-cluster': logicalCluster }),
        ...(identityPool && { 'confluent-identity-pool-id': identityPool }),
      };
    }
    if (username === undefined) return {};
    return { authorization: `Basic ${Buffer.from(`${username}:${password ?? ''}`).toString('base64')}` };
  }

  /**
   * Call this when the registry has answered these headers with 401. The next call of `headers` gets a new token, even
   * if the refused one has not expired.
   */
  refused({ authorization }: LoginHeaders): void {
    this.#tokens?.refused(authorization!.slice('Bearer '.length));
  }
}
