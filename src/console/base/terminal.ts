// Requests as curl commands, with the user's login.

import { shellQuoted } from '../../runtime/shell-words.ts';
import { button, h } from './dom.ts';
import type { Host } from './host.ts';
import { nodeUrl } from './node-url.ts';
import { login } from './stored-login.ts';

export function curlView(
  host: Host,
  {
    path,
    method,
    body,
    headers = {},
  }: { path: string; method?: string; body?: string | undefined; headers?: Record<string, string> },
) {
  const { token, grant } = login() ?? {};
  const name = host.table()?.rights?.name ?? login()?.name;
  const isShown = token !== undefined && host.revealed === token;
  const words = [
    'curl',
    grant
      ? `-H "Authorization: Bearer ${isShown ? token : '$TOKEN'}"`
      : name !== undefined && `-u ${shellQuoted(isShown ? `${name}:${token}` : name)}`,
    method && `-X ${method}`,
    shellQuoted(nodeUrl(path)),
    ...Object.entries(headers).map((header) => `-H ${shellQuoted(header.join(': '))}`),
    body && `-d ${shellQuoted(body)}`,
  ];
  const whereTokenGoes = grant ? 'TOKEN is your token. ' : 'curl asks for your token as the password. ';
  const toggle = () => {
    host.revealed = isShown ? undefined : token;
    host.render();
  };
  return h(
    'div.curl',
    h('pre.value', words.filter(Boolean).join(' ')),
    name !== undefined &&
      h(
        'p.hint',
        isShown ? 'This line has your token. ' : whereTokenGoes,
        token !== undefined && button(isShown ? 'Hide the token' : 'Put it in the line', toggle, { class: 'link' }),
      ),
  );
}
