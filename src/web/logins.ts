export interface TokenOptions {
  /**
   * Returns the token of the user who is logged in now, or nothing if nobody is. The client calls it for each request,
   * after each read, and for each message of live queries. So it should return a stored token while that is valid.
   */
  readonly currentToken?: (() => MaybeToken | Promise<MaybeToken>) | undefined;
  /**
   * A token, or a function that returns one. The client keeps the function's token until the node refuses it with 401
   * or 403. If the user can change, use `currentToken`.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined;
}

type MaybeToken = string | null | undefined;

export interface Login {
  /** The token, or '' if there is none. */
  readonly token: string;
  /** Names the user of `currentToken`: a JWT's issuer and subject, or else the whole token. With `token`, it is ''. */
  readonly user: string;
  /** The claims on which the user's rights may depend. Renewing a JWT usually leaves them as they are. */
  readonly claims: string;
  /**
   * Until this time, a 401 is retried with this token, because it has just replaced a refused one. The node may still
   * have to reload its access file, or to fetch the issuer's new key, before it accepts the token.
   */
  newUntilMs: number;
}

/** How long a renewed token is retried after a 401. */
const newTokenPatienceMs = 5_000;

/** Gets tokens from the option `token` or `currentToken`. */
export class LoginTokens {
  /** Whether the token comes from `currentToken`, and so is never cached. */
  readonly followsUser: boolean;
  /** The answer to the latest request for a token that has been answered. */
  latest: Login | undefined;
  readonly #source: TokenOptions['token' | 'currentToken'];
  #cached: Promise<Login> | undefined;
  #refusedToken: string | undefined;
  #asked = 0;
  #answered = 0;

  constructor({ token, currentToken }: TokenOptions) {
    this.followsUser = currentToken !== undefined;
    if (this.followsUser && (token !== undefined || typeof currentToken !== 'function')) {
      throw new TypeError('currentToken must be a function, and replaces token.');
    }
    this.#source = currentToken ?? token;
  }

  get canRenew(): boolean {
    return typeof this.#source === 'function';
  }

  /** Returns the login for a request. Rejects if the user's function does, or if its token does not fit a header. */
  get(): Promise<Login> {
    if (this.followsUser) return this.#ask();
    this.#cached ??= this.#ask().catch((error: unknown) => {
      this.#cached = undefined;
      throw error;
    });
    return this.#cached;
  }

  /** Records that the node has refused a login. Calls that fail together cause only one renewal. */
  refuse(login: Login): void {
    this.#refusedToken = login.token;
    if (!this.followsUser && this.latest === login) this.latest = this.#cached = undefined;
  }

  async #ask(): Promise<Login> {
    const serial = ++this.#asked;
    const source = this.#source;
    const token = (typeof source === 'function' ? await source() : source) || '';
    const login = token === this.latest?.token ? this.latest : this.#loginOf(token);
    // A slow answer may have the former user's token, so it must not replace a later answer.
    if (serial > this.#answered) {
      this.#answered = serial;
      this.latest = login;
    }
    return login;
  }

  #loginOf(token: string): Login {
    new Headers().set('Authorization', `Bearer ${token}`);
    const replacesRefused = token && this.#refusedToken !== undefined && token !== this.#refusedToken;
    const newUntilMs = replacesRefused ? Date.now() + newTokenPatienceMs : 0;
    return { token, newUntilMs, ...identityOf(this.followsUser ? token : '') };
  }
}

/** Reads a JWT without checking it. The result only tells tokens apart; the node decides what they allow. */
function identityOf(token: string): Pick<Login, 'user' | 'claims'> {
  try {
    const claims = JSON.parse(atob(token.split('.')[1]!.replace(/-/g, '+').replace(/_/g, '/')));
    for (const name of ['exp', 'iat', 'nbf', 'jti']) delete claims[name];
    const lasting = JSON.stringify(claims);
    return { user: claims.sub === undefined ? lasting : JSON.stringify([claims.iss, claims.sub]), claims: lasting };
  } catch {
    return { user: token, claims: token };
  }
}
