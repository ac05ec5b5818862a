import { buffer } from 'node:stream/consumers';
import type { ReadStream } from 'node:tty';
import { itemsOf } from '../../formats/json/text.ts';
import { oneOf, text } from '../../runtime/options/option-types.ts';
import { UsageError } from '../../runtime/options/read-options.ts';
import { printable } from '../../runtime/terminal-text.ts';
import type { Command } from '../command.ts';
import { fixedTime } from '../moments.ts';
import { askNode, NodeError, nodeFlags } from '../node-request.ts';
import { plainCommand } from '../plain-command.ts';
import { destinationOf, type EntryJson, entryLine, memberOf, rawFlag, valueBytes } from '../print/entry-text.ts';
import { escaped, printableJson } from '../print/escapes.ts';
import { duration } from '../value-types.ts';
import { cutLists, cutNotes, includeFlag, includeOf } from './includes.ts';
import { keyEncoding, misfitWarner, warnOfEscapes } from './key-flags.ts';
import { readAsOf } from './past/as-of.ts';
import { moment, momentForms, momentZone } from './past/request.ts';

interface ScanPageJson {
  readonly entries: readonly EntryJson[];
  readonly after?: string;
  readonly afterEncoding?: 'base64';
  readonly hints?: readonly { readonly message: string }[];
}

const pageEntries = '1000';
const anyKey = text(/^.+$/s, 'a key', 'KEY');
const ifVersion = {
  type: text(
    /^\d+-\d+(--?\d{1,19})?(@[\w.-]{1,249})?$/,
    'PARTITION-OFFSET, such as 0-41, or PARTITION-OFFSET-TIMESTAMP',
    'VERSION',
  ),
  help: 'Write only if the key still has this version: PARTITION-OFFSET-TIMESTAMP, as "bitacora get --json" prints them. Add @TOPIC if it prints a topic. Without -TIMESTAMP, a version of a former topic may match.',
};
const exitNote = 'Exit code 1 means that the condition is false, so nothing was written; 3 means any other failure.';

const getCommand = plainCommand({
  path: ['get'],
  summary: 'print the value of a key',
  takes: 'KEY',
  flags: {
    include: includeFlag,
    asOf: { type: moment, help: `Print the value that the key had at this moment: ${momentForms}.` },
    zone: momentZone,
    keyEncoding,
    ...nodeFlags,
  },
  notes: [
    'Exit code 1 means that the key has no value; 3 means that the node could not tell.',
    'A terminal gets escapes such as \\u001b for control characters, except line feeds and tabs. A pipe or a file gets the bytes as they are.',
    '--include prints JSON as --json does, with the related rows in "included".',
    'With --as-of, the node reads the whole topic. A token needs the right history or admin.',
  ],
  examples: [
    'bitacora get city',
    'bitacora get photo > photo.jpg',
    'bitacora get city --as-of 2h',
    'bitacora get 42 --table orders --include customer,lines',
  ],
  async run({ flags, positionals: [key] }, { output, note }) {
    const include = includeOf(flags.include)?.parameter;
    if (include !== undefined && flags.asOf !== undefined) {
      throw new UsageError('--include and --as-of exclude each other');
    }
    if (flags.zone !== undefined && flags.asOf === undefined) throw new UsageError('--zone goes with --as-of');
    const named = { key, keyEncoding: flags.keyEncoding };
    const read =
      flags.asOf === undefined
        ? askNode(flags, { query: { ...named, include } })
        : readAsOf(flags, { ...named, asOf: fixedTime(flags.asOf, flags.zone, note) }, note);
    const json = await read.catch((error) => {
      warnOfEscapes(key!, flags, note);
      throw error;
    });
    if (flags.json || include !== undefined) {
      await output.line(printableJson(json));
      for (const line of cutNotes(cutLists([json]))) note(line);
      return;
    }
    await output.write(escaped(valueBytes(json), output.isTerminal ? 'terminal' : 'raw', '\n\t'));
    if (output.isTerminal) await output.write('\n');
  },
});

const setCommand = plainCommand({
  path: ['set'],
  summary: 'set a key to a value, or to standard input',
  takes: 'KEY [VALUE]',
  flags: {
    ttl: { type: duration, help: 'Time after which the value expires, such as 30s, 5m, 12h or 7d.' },
    ifAbsent: { help: 'Write only if the key has no value.' },
    ifVersion,
    keyEncoding,
    ...nodeFlags,
  },
  notes: ['Reads the value from standard input if VALUE is missing or -.', exitNote],
  examples: [
    'bitacora set city Sevilla',
    'bitacora set temperature -- -5',
    'bitacora set photo < photo.jpg',
    'bitacora set lock "$HOSTNAME" --if-absent --ttl 30s',
  ],
  async run({ flags, positionals: [key, value = '-'] }, { output, stdin, note }) {
    const { ttl, ifAbsent, ifVersion: version } = flags;
    if (ifAbsent && version !== undefined) throw new UsageError('--if-absent and --if-version exclude each other');
    if (value === '-' && (stdin as Partial<ReadStream>).isTTY) note('Type the value, then press Ctrl-D.');
    const body = value === '-' ? await buffer(stdin) : Buffer.from(value);
    const headers = ifAbsent ? { 'if-none-match': '*' } : conditionOf(version);
    warnOfEscapes(key!, flags, note);
    const query = { key, keyEncoding: flags.keyEncoding, ttlMs: ttl?.toString() };
    const json = await askNode(flags, { method: 'PUT', query, headers, body });
    if (flags.json) await output.line(json);
  },
});

const deleteCommand = plainCommand({
  path: ['delete'],
  summary: 'delete a key',
  takes: 'KEY',
  flags: { ifVersion, keyEncoding, ...nodeFlags },
  notes: ['The key need not exist.', exitNote],
  async run({ flags, positionals: [key] }, { output, note }) {
    warnOfEscapes(key!, flags, note);
    const headers = conditionOf(flags.ifVersion);
    const json = await askNode(flags, { method: 'DELETE', query: { key, keyEncoding: flags.keyEncoding }, headers });
    if (flags.json) await output.line(json);
  },
});

const scanCommand = plainCommand({
  path: ['scan'],
  summary: 'print all keys, or those that begin with a prefix',
  takes: '[PREFIX]',
  flags: {
    from: { type: anyKey, help: 'Only keys from this one on.' },
    to: { type: anyKey, help: 'Only keys before this one.' },
    order: {
      type: oneOf('bytes', 'key'),
      help: 'key: numbers as numbers, records field by field. Default: key with --from or --to, else bytes.',
    },
    values: { help: 'Print a tab and the value after each key.' },
    raw: rawFlag,
    keyEncoding,
    ...nodeFlags,
  },
  examples: ['bitacora scan user: --values', 'bitacora scan --from 60 --to 70', 'bitacora scan | head'],
  async run({ flags, positionals: [prefix] }, { output, note }) {
    const { from, to, order } = flags;
    const query = {
      prefix,
      from,
      to,
      keyEncoding: flags.keyEncoding,
      order,
      limit: pageEntries,
      keysOnly: String(!flags.values),
    };
    const destination = destinationOf(flags.raw, output.isTerminal);
    const sameTopic = {};
    const warnOfMisfit = misfitWarner(note);
    let after: Buffer | undefined;
    do {
      const cursor = flags.keyEncoding === 'base64' ? after?.toString('base64') : after;
      const json = await askNode(flags, { path: '/scan', query: { ...query, after: cursor }, sameTopic });
      const page = JSON.parse(json) as ScanPageJson;
      if (after === undefined) for (const { message } of page.hints ?? []) note(printable(message));
      if (!flags.json) for (const entry of page.entries) warnOfMisfit(entry);
      const entries = itemsOf(memberOf(json, 'entries'));
      await output.write(
        flags.json
          ? entries.map((entry) => `${printableJson(entry)}\n`).join('')
          : Buffer.concat(entries.map((entry) => entryLine(entry, destination))),
      );
      const next = page.after === undefined ? undefined : Buffer.from(page.after, page.afterEncoding);
      if (next && after && next.equals(after)) throw new NodeError(`${flags.node} returned the same keys twice`);
      after = next;
    } while (after !== undefined && !output.closed.aborted);
  },
});

function conditionOf(version: string | undefined): Record<string, string> {
  return version === undefined ? {} : { 'if-match': `"${version}"` };
}

export const keyCommands: readonly Command[] = [getCommand, setCommand, deleteCommand, scanCommand];
