// The dialog with the configuration that serves the open tables.
import { ApiError, request } from './api.js';
import { button, h, saveFile, show } from './dom.js';

export async function showYaml() {
  const dialog = /** @type {HTMLDialogElement} */ (
    h('dialog', { id: 'yaml', 'aria-labelledby': 'yaml-title', onclose: () => dialog.remove() })
  );
  const close = button('Close', () => dialog.close());
  const content = await request('/explore/config')
    .then(async (response) => yamlView(await response.text(), close))
    .catch((error) => [
      h('p.problem', error instanceof ApiError ? error.detail : '“bitacora explore” does not respond.'),
      h('div.actions', close),
    ]);
  // A double click asks twice.
  if (document.getElementById('yaml') !== null) return;
  show(dialog, h('h2', { id: 'yaml-title' }, 'Serve the open tables'), content);
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {string} yaml @param {HTMLElement} close */
function yamlView(yaml, close) {
  const lines = yaml.split(/(?<=\n)/).map((line) => (/^\s*#/.test(line) ? h('span.muted', line) : line));
  const text = h('pre.value', { tabindex: 0, role: 'region', 'aria-label': 'YAML' }, lines);
  const outcome = h('span.muted', { role: 'status' });
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(yaml);
      show(outcome, 'Copied.');
    } catch {
      getSelection()?.selectAllChildren(text);
      show(outcome, 'The browser does not let this page copy. The text is selected for you.');
    }
  };
  return [
    h('p', 'With this file, ', h('code', 'bitacora start'), ' serves them to your programs. It has no secrets.'),
    text,
    h(
      'div.actions',
      button('Copy', copy, { class: 'primary', autofocus: true }),
      button('Download', () => saveFile('bitacora.yaml', yaml, 'text/yaml')),
      close,
      outcome,
    ),
  ];
}
