// The help on the overview of an empty node, and on the Rows page of an empty table.

import { isJson } from '../../formats/json/text.ts';
import { addressOf } from '../base/address.ts';
import { ApiError, encode, request, type Table } from '../base/api.ts';
import { button, type Child, copyButton, type EventAt, h, verbatim } from '../base/dom.ts';
import type { Host } from '../base/host.ts';
import { nodeUrl } from '../base/node-url.ts';
import { login } from '../base/stored-login.ts';
import { curlView } from '../base/terminal.ts';
import { loadCommand, sampleOf, whyNoWrites } from './first-steps.ts';

/** The state of the welcome on the overview. */
export class Welcome {
  /** The name of the table that the user has chosen for the first rows. */
  chosen = '';

  isWriting = false;
  problem = '';
}

export function welcomeView(own: Welcome, host: Host) {
  const tables = host.tables().filter(({ view }) => !view);
  const writable = tables.filter((table) => !whyNoWrites(table));
  const table = writable.find((each) => each.table === own.chosen) ?? writable.find(sampleOf) ?? writable[0];
  const onchange = ({ target }: { target: HTMLSelectElement }) => {
    own.chosen = target.value;
    own.problem = '';
    host.render();
  };
  const options = writable.map((each) => h('option', { selected: each === table }, each.table));
  const subject = tables.length === 1 ? `its table “${tables[0]?.table}” has` : 'its tables have';
  return h(
    'section',
    { id: 'welcome', 'aria-labelledby': 'welcome-title' },
    h('h2', { id: 'welcome-title' }, 'Welcome to bitacora'),
    h('p', `This node is ready, and ${subject} no rows yet. `, !table && whyNoWrites(tables[0]!)),
    whereToRun(),
    writable.length > 1 && h('label.target', 'Table to fill', h('select', { onchange }, options)),
    h(
      'div.ways',
      table && way('Write a key', keyForm(own, host, table)),
      table && loadWay(host, table),
      way(
        'Start the demo',
        h('p', 'Search, join and undo in a made-up shop. The demo runs beside this node, and does not touch it.'),
        commandView('npx bitacora demo', 'starts the demo'),
      ),
      way(
        'Explore your Kafka',
        h('p', 'Browse and query its topics, without writing to them. Put in the address of one of your brokers.'),
        commandView('npx bitacora explore kafka-1:9092', 'explores a Kafka'),
      ),
    ),
  );
}

/** @param create opens the form for a new key */
export function emptyTableHelp(host: Host, table: Table, create: () => void) {
  const why = whyNoWrites(table);
  if (why) return h('p.why', why);
  const sample = sampleOf(table);
  const path = `/rpc?table=${encodeURIComponent(table.table)}&key=${encodeURIComponent(sample?.key ?? '')}`;
  const load = loadWay(host, table);
  return h(
    'div',
    { id: 'welcome' },
    h(
      'div.ways',
      way(
        'Write a key',
        h('div.actions', button('Write the first key', create), sample && h('span.muted', 'or, in a terminal:')),
        sample && curlView(host, { method: 'PUT', path: `${path}&value=${encodeURIComponent(sample.value)}` }),
      ),
      load,
    ),
    load && whereToRun(),
  );
}

function loadWay(host: Host, table: Table) {
  // A login may hide other tables.
  const command = loadCommand(table, nodeUrl(''), host.tables().length === 1 && !login());
  return (
    command &&
    way(
      'Load a file',
      h(
        'p',
        'Each row of the file becomes a JSON value. This example has four products.',
        login() && [' First set ', h('code', 'BITACORA_TOKEN'), ' to your token.'],
      ),
      commandView(command, 'loads a file'),
    )
  );
}

function keyForm(own: Welcome, host: Host, table: Table) {
  const sample = sampleOf(table);
  if (sample === undefined) {
    const link = h('a', { href: addressOf('keys', { table: encodeURIComponent(table.table) }) }, 'Open the table');
    return h(
      'p',
      `The table stores ${table.format.key} keys and ${table.format.value} values. `,
      link,
      ' to write one.',
    );
  }
  const onsubmit = (event: EventAt<HTMLFormElement>) => {
    event.preventDefault();
    const [key = '', value = ''] = [...event.currentTarget.querySelectorAll('input')].map((each) => each.value);
    if (!own.isWriting) void write(own, host, table, key, value);
  };
  return h(
    'form',
    { onsubmit },
    h('p', 'It becomes a record in the topic, and the console opens it.'),
    h(
      'div.fields',
      h('label', 'Key', h('input', { ...verbatim, required: true, value: sample.key })),
      h('label', 'Value', h('input', { ...verbatim, value: sample.value })),
      h('button.primary', own.isWriting ? 'Writing …' : 'Write'),
    ),
    own.problem !== '' && h('p.problem', { role: 'alert' }, own.problem),
  );
}

/** Writes the key unless it exists by now, and opens it. */
async function write(own: Welcome, host: Host, { table, format }: Table, key: string, value: string) {
  const place = { table: encodeURIComponent(table), key: encodeURIComponent(key) };
  const type = isJson(value) && format.value !== 'string' ? 'application/json' : 'text/plain';
  const headers = { 'If-None-Match': '*', 'Content-Type': type };
  const { hash } = location;
  own.isWriting = true;
  own.problem = '';
  host.render();
  try {
    await request(`/rpc?table=${place.table}&key=${place.key}`, { method: 'PUT', headers, body: encode(value) });
    // The user may have gone on to another page meanwhile.
    if (location.hash === hash) location.assign(addressOf('keys', place));
  } catch (error) {
    own.problem =
      error instanceof ApiError
        ? error.message
        : 'The node did not respond, so the key may or may not have been written. Try again.';
  }
  own.isWriting = false;
  host.render();
}

function way(title: string, ...content: Child[]) {
  return h('div.way', h('h2', title), content);
}

function commandView(command: string, purpose: string) {
  const copy = copyButton('Copy');
  copy.className = '';
  copy.title = `Copy the command that ${purpose}`;
  // Each word is an element, so that a line does not break at the hyphens of a flag.
  const words = command.split(/( )/).map((word) => (word === ' ' ? word : h('span', word)));
  return h('div.command', h('pre.value', words), h('div', copy));
}

function whereToRun() {
  return h(
    'p.hint',
    'Run the commands in another terminal, in your clone of bitacora. Elsewhere, ',
    h('code', 'npx'),
    ' would fetch another project of that name. If you have installed bitacora, omit ',
    h('code', 'npx'),
    '.',
  );
}
