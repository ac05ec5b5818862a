// A dialog with the YAML by which a node would serve the tables opened in `bitacora explore`.

import { ApiError, request } from '../base/api.ts';
import { button, copyButton, h, openDialog, saveFile } from '../base/dom.ts';

export async function showYaml() {
  const close = button('Close', () => dialog.close());
  const content = await request('/explore/config')
    .then(async (response) => yamlView(await response.text(), close))
    .catch((error) => [
      h('p.problem', error instanceof ApiError ? error.detail : '“bitacora explore” does not respond.'),
      h('div.actions', close),
    ]);
  const dialog = openDialog('Serve the open tables', content);
}

function yamlView(yaml: string, close: HTMLElement) {
  const lines = yaml.split(/(?<=\n)/).map((line) => (/^\s*#/.test(line) ? h('span.muted', line) : line));
  const text = h('pre.value', { tabindex: 0, role: 'region', 'aria-label': 'YAML' }, lines);
  return [
    h('p', 'With this file, ', h('code', 'bitacora start'), ' serves them to your programs. It has no secrets.'),
    text,
    h(
      'div.actions',
      copyButton('Copy'),
      button('Download', () => saveFile('bitacora.yaml', yaml, 'text/yaml')),
      close,
    ),
  ];
}
