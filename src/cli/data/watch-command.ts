import { styleText } from 'node:util';
import { UsageError, type ValuesOf } from '../../runtime/options/read-options.ts';
import { zoneFlag } from '../moments.ts';
import { NodeError, nodeFlags } from '../node-request.ts';
import { NodeStream } from '../node-stream.ts';
import { plainCommand } from '../plain-command.ts';
import { destinationOf, type EntryJson, entryLine, rawFlag } from '../print/entry-text.ts';
import { printableJson } from '../print/escapes.ts';
import { keyEncoding, misfitWarner } from './key-flags.ts';
import { queryFlags } from './query/flags.ts';
import { nodeFilterOf } from './query/zoned.ts';
import { filterFlags } from './where.ts';

interface WatchEvent {
  readonly event: 'put' | 'delete' | 'reset' | 'synced' | 'bookmark';
  readonly id: string;
}

const colors = { put: 'green', delete: 'red', reset: 'yellow' } as const;

export const watchCommand = plainCommand({
  path: ['watch'],
  summary: 'print changes to keys as they happen',
  takes: '[PREFIX]',
  flags: { ...filterFlags, zone: zoneFlag, fields: queryFlags.fields, raw: rawFlag, keyEncoding, ...nodeFlags },
  notes: [
    'Each line is "put", the key and the value, or "delete" and the key, with tabs between them. Press Ctrl-C to stop.',
    'With --where, a key whose value stops matching is printed as "delete".',
    'If the connection breaks, the command reconnects and continues where it was. "reset" means that some changes are no longer available: forget all keys. The ones that exist follow.',
  ],
  examples: [
    'bitacora watch user:',
    'bitacora watch --json',
    "bitacora watch --where category=bikes --where 'price<500' --fields sku,price",
  ],
  async run({ flags, positionals: [prefix] }, { output, note, interrupted }) {
    const where = await nodeFilterOf(flags);
    if (flags.zone !== undefined && where === undefined) throw new UsageError('--zone goes with --where or --filter');
    if (flags.fields.flat().some((name) => name.includes(','))) {
      throw new UsageError('a watch cannot choose a field with a comma in its name: leave --fields out');
    }
    const fields = flags.fields.length > 0 ? flags.fields.flat().join() : undefined;
    const stop = AbortSignal.any([interrupted(), output.closed]);
    const destination = destinationOf(flags.raw, output.isTerminal);
    const warnOfMisfit = misfitWarner(note);
    for await (const line of followKeys(flags, { prefix, keyEncoding: flags.keyEncoding, where, fields }, note, stop)) {
      const { event, ...entry } = JSON.parse(line) as WatchEvent & EntryJson;
      if (event === 'bookmark') continue;
      if (flags.json) await output.line(printableJson(line));
      else if (event !== 'synced') {
        warnOfMisfit(entry);
        const name = output.isTerminal ? styleText(colors[event], event) : event;
        await output.write(
          event === 'reset' ? `${name}\n` : Buffer.concat([Buffer.from(`${name}\t`), entryLine(line, destination)]),
        );
      }
    }
  },
});

/**
 * Yields the events of a watch as lines of JSON. If the connection breaks, it resumes after the last event. If the node
 * no longer has that position, it yields a `reset` event and starts again with all existing entries.
 */
async function* followKeys(
  flags: ValuesOf<typeof nodeFlags>,
  watched: Readonly<Record<'prefix' | 'keyEncoding' | 'where' | 'fields', string | undefined>>,
  note: (line: string) => void,
  stop: AbortSignal,
): AsyncGenerator<string, void> {
  const stream = new NodeStream(flags, stop, {
    lost: () => note(`bitacora: lost the connection to ${flags.node}; reconnecting`),
  });
  let position: string | undefined;
  let initial = 'false';
  const request = () => ({
    path: '/watch',
    query: { ...watched, initial, parts: 'all' },
    headers: position === undefined ? {} : { 'last-event-id': position },
  });
  while (!stop.aborted) {
    try {
      for await (const line of stream.lines(request)) {
        const { id, event } = JSON.parse(line) as WatchEvent;
        if (event === 'reset') break;
        yield line;
        position = id;
      }
    } catch (error) {
      if (!(error instanceof NodeError) || error.code !== 'position_gone' || position === undefined) throw error;
    }
    if (stop.aborted) return;
    position = undefined;
    initial = 'true';
    yield '{"event":"reset"}';
  }
}
