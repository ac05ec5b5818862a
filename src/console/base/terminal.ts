// Requests as curl commands, with the user's login.

import { button, h } from './dom.ts';
import type { Host } from './host.ts';
import { nodeUrl } from './node-url.ts';
import { login } from './stored-login.ts';

export function quoted(text: string) {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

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
      : name !== undefined && `-u ${quoted(isShown ? `${name}:${token}` : name)}`,
    method && `-X ${method}`,
    quoted(nodeUrl(path)),
    ...Object.entries(headers).map((header) => `-H ${quoted(header.join(': '))}`),
    body && `-d ${quoted(body)}`,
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
