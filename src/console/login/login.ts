// The login page. The console loads it only when somebody logs in or out, or asks for their token.

import { ApiError } from '../base/api.ts';
import type { EventAt } from '../base/dom.ts';
import { button, copyButton, h, openDialog } from '../base/dom.ts';
import { nodeUrl } from '../base/node-url.ts';
import type { Client, Grant, Login } from '../base/stored-login.ts';
import { login } from '../base/stored-login.ts';
import type { DisplayZone } from '../base/time.ts';

type Provider = typeof import('./provider.ts');

interface LoginHost {
  render: () => void;
  begin: (user?: Login) => void;
}

export class LoginPage {
  readonly host: LoginHost;
  /** The issuers at which the console can log in. */
  clients: Client[] = [];
  /** Why logging in or out at an issuer failed. */
  problem: string | undefined;
  /** Hides the login buttons while a logout may redirect to the provider, as a click would be lost. */
  isLoggingOut = false;

  constructor(host: LoginHost) {
    this.host = host;
  }

  async readClients() {
    const response = await fetch(nodeUrl('/.well-known/oauth-protected-resource'), { cache: 'no-store' });
    this.clients = (response.ok && (await response.json()).bitacora_console_clients) || [];
  }

  /** Loads provider.ts, and runs a step of a login or logout with it. Shows the error if the step fails. */
  async run(step: (provider: Provider) => Promise<void>) {
    this.problem = undefined;
    try {
      await step(await import('./provider.ts'));
    } catch (error) {
      this.problem = (error as Error).message;
      this.host.render();
    }
  }

  async logOut(grant: Grant) {
    this.isLoggingOut = true;
    this.host.render();
    await this.run(({ endLogin }) => endLogin(grant));
    this.isLoggingOut = false;
    this.host.render();
  }

  showToken(zone: DisplayZone) {
    const { token, grant } = login() ?? {};
    const until = grant?.expiresAtMs === undefined ? 'it expires' : zone.text(grant.expiresAtMs);
    const dialog = openDialog(
      'Your token',
      h('p', 'Use it as the password of psql, as BITACORA_TOKEN for commands, or as a bearer token.'),
      h('p', `Anybody who has it has your rights until ${until}, even if you log out.`),
      h('pre.value', { tabindex: 0, role: 'region', 'aria-label': 'Token' }, token),
      h(
        'div.actions',
        copyButton('Copy the token'),
        button('Close', () => dialog.close()),
      ),
    );
  }

  /** @param refusal the node's response to the present login */
  view(refusal: Error | undefined) {
    if (this.isLoggingOut) return h('p.hint', { role: 'status' }, 'Logging out …');
    const { clients } = this;
    const user = login();
    const problem = this.problem ?? (user && refusalText(user, refusal));
    const onsubmit = (event: EventAt<HTMLFormElement>) => {
      event.preventDefault();
      const data = new FormData(event.currentTarget);
      this.problem = undefined;
      this.host.begin({ name: String(data.get('name')), token: String(data.get('token')) });
    };
    const hasProviders = clients.length > 0;
    const choices = clients.map((client, at) =>
      button(`Log in with ${client.name}`, () => this.run(({ beginLogin }) => beginLogin(client)), {
        class: isSecureContext && 'primary',
        // Browsers give only secure pages the hash function that PKCE needs.
        disabled: !isSecureContext,
        autofocus: at === 0,
      }),
    );
    const name = { name: 'name', autocomplete: 'username', autocapitalize: 'none', spellcheck: 'false' };
    const token = { name: 'token', type: 'password', autocomplete: 'current-password' };
    return h(
      'form',
      { id: 'login', onsubmit },
      h('h1', 'Log in'),
      problem !== undefined && h('p.problem', { role: 'alert' }, problem),
      hasProviders &&
        h(
          'div',
          { id: 'providers' },
          choices,
          !isSecureContext &&
            h('p.hint', 'A login at a provider needs a secure page. Open the console with https, or at localhost.'),
        ),
      h('p', `${hasProviders ? 'Or use' : 'Use'} a name and a token from the access file of this node.`),
      h('label', { id: 'login-name' }, 'Name', h('input', { ...name, required: true, autofocus: !hasProviders })),
      h('label', { id: 'login-token' }, 'Token', h('input', { ...token, required: true })),
      !isSecureContext && h('p.hint', 'This connection has no TLS: others on the network can read the token.'),
      h('button', { class: !hasProviders && 'primary' }, 'Log in'),
    );
  }
}

function refusalText({ grant }: Login, refusal: Error | undefined) {
  if (grant === undefined) return 'The name or the token is wrong.';
  // Tokens count whole seconds, so one may expire a little sooner than its provider has said.
  if (Date.now() + 2_000 >= (grant.expiresAtMs ?? Number.POSITIVE_INFINITY)) {
    return 'Your login has expired. Log in again to return to this page.';
  }
  const reason = refusal instanceof ApiError ? (refusal.problem.reason ?? refusal.detail) : refusal?.message;
  return `The node does not accept the token from ${grant.client.name}. ${reason}`;
}
