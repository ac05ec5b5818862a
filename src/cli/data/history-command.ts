import { itemsOf } from '../../formats/json/text.ts';
import { integer } from '../../runtime/options/option-types.ts';
import { printable } from '../../runtime/terminal-text.ts';
import { withCommas } from '../../runtime/with-commas.ts';
import { askNode, nodeFlags } from '../node-request.ts';
import { plainCommand } from '../plain-command.ts';
import { memberOf, valueBytes } from '../print/entry-text.ts';
import { type Destination, escaped, printableJson } from '../print/escapes.ts';
import { progressTo } from '../print/output.ts';
import { keyEncoding } from './key-flags.ts';

interface PageJson {
  readonly after?: string;
  readonly searched: { readonly offsetsLeft: number };
  readonly note?: string;
  readonly topic?: string;
}

interface VersionJson {
  readonly partition: number;
  readonly offset: number;
  readonly time: string | null;
  readonly writtenAt?: number;
  readonly deleted?: true;
  readonly author?: string;
  readonly current?: true;
  readonly lost?: string;
  readonly headers?: readonly { readonly name: string; readonly value: string | null; readonly encoding?: 'base64' }[];
}

const pageVersions = 100;
const headerLengthMax = 200;
const allHeadersLengthMax = 2_000;

export const historyCommand = plainCommand({
  path: ['history'],
  summary: 'print the versions of a key that Kafka still has, the newest first',
  takes: 'KEY',
  flags: {
    limit: { type: integer(1, 1_000_000_000), help: 'Stop after this many versions.' },
    keyEncoding,
    ...nodeFlags,
  },
  notes: [
    'A line has the version, the time, the author, the state and the value, with tabs between them. The state is current, lost or old, and ends in ",deleted" for a deletion. Standard error has the headers of each record, shortened if they are long, and tells why a record has lost. --json prints all of this in full on standard output.',
    'The node searches the whole topic, which takes time if that is large. A token needs the right history or admin.',
  ],
  examples: ['bitacora history order:42', 'bitacora history order:42 --limit 2 --json'],
  async run({ flags, positionals: [key] }, { output, note }) {
    const progress = progressTo(note);
    const wanted = flags.limit ?? Number.POSITIVE_INFINITY;
    let page: PageJson | undefined;
    let count = 0;
    do {
      const query = {
        key,
        keyEncoding: flags.keyEncoding,
        limit: String(Math.min(pageVersions, wanted - count)),
        after: page?.after,
      };
      const json = await askNode(flags, { path: '/history', query });
      page = JSON.parse(json) as PageJson;
      for (const item of itemsOf(memberOf(json, 'versions'))) {
        count += 1;
        const version = JSON.parse(item) as VersionJson;
        const name = `${version.partition}-${version.offset}${page.topic === undefined ? '' : `@${page.topic}`}`;
        if (flags.json) await output.line(printableJson(item));
        else await output.write(lineOf(name, version, item, output.isTerminal ? 'terminal' : 'pipe'));
        const headers = headersOf(version);
        if (!flags.json && headers !== '') note(`${name} has the headers ${headers}`);
        if (!flags.json && version.writtenAt !== undefined) {
          note(`${name} was written at ${new Date(version.writtenAt).toJSON()}, and counts for an earlier time.`);
        }
        if (!flags.json && version.lost !== undefined) note(printable(`${name} has lost. ${version.lost}`));
      }
      if (page.after !== undefined) progress(`${withCommas(page.searched.offsetsLeft)} offsets are left to search.`);
    } while (page.after !== undefined && count < wanted && !output.closed.aborted);
    if (count === 0) note('Kafka has no record of this key.');
    if (page.note !== undefined) note(printable(page.note));
  },
});

/**
 * Lists the headers of a version, except the one whose value the line already shows as the author. It shortens long
 * headers and a long list.
 */
function headersOf({ headers = [], author }: VersionJson): string {
  const cut = (text: string, max: number): string => (text.length > max ? `${text.slice(0, max)}…` : text);
  const texts = headers
    .filter(({ name, value }) => name !== 'bitacora-author' || value !== author)
    .map(({ name, value, encoding }) => cut(`${name}=${value}`, headerLengthMax) + (encoding ? ` (${encoding})` : ''));
  return cut(texts.join(', '), allHeadersLengthMax);
}

function lineOf(name: string, version: VersionJson, json: string, destination: Destination): Buffer {
  const { time, author = '-', current, lost, deleted } = version;
  const state = `${current ? 'current' : lost === undefined ? 'old' : 'lost'}${deleted ? ',deleted' : ''}`;
  const facts = [name, time ?? '-', author, state].map((text) => printable(text)).join('\t');
  const value = deleted ? [] : [Buffer.from('\t'), escaped(valueBytes(json), destination, '\t')];
  return Buffer.concat([Buffer.from(facts), ...value, Buffer.from('\n')]);
}
