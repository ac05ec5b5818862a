// Requests as curl commands, with the user's login.
import { login } from './api.js';
import { button, h } from './dom.js';

/** The login whose token the user has asked to see. Others may look at the screen, so it is hidden at first. @type {string | undefined} */
let revealed;

/** @param {string} text */
function quoted(text) {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/**
 * @param {import('./api.js').Table | undefined} table
 * @param {{ path: string, method?: string, body?: string | undefined, headers?: Record<string, string> }} sent
 * @param {() => void} render
 */
export function curlView(table, { path, method, body, headers = {} }, render) {
  const token = login()?.token;
  const name = table?.rights?.name ?? login()?.name;
  const isShown = token !== undefined && revealed === token;
  const words = [
    'curl',
    name !== undefined && `-u ${quoted(isShown ? `${name}:${token}` : name)}`,
    method && `-X ${method}`,
    quoted(location.origin + path),
    ...Object.entries(headers).map((header) => `-H ${quoted(header.join(': '))}`),
    body && `-d ${quoted(body)}`,
  ];
  const toggle = () => {
    revealed = isShown ? undefined : token;
    render();
  };
  return h(
    'div.curl',
    h('pre.value', words.filter(Boolean).join(' ')),
    name !== undefined &&
      h(
        'p.hint',
        isShown ? 'This line has your token. ' : 'curl asks for your token as the password. ',
        token !== undefined && button(isShown ? 'Hide the token' : 'Put it in the line', toggle, { class: 'link' }),
      ),
  );
}
