import { readFileSync } from 'node:fs';
import avsc from 'avsc';
import { expect } from 'chai';
import { ownProtocol, protocolTextBytesMax } from '../../../../src/client/wire/protocol.ts';
import { batchMax } from '../../../../src/doors/avro/messages.ts';
import { depthMax, valuesMax } from '../../../../src/formats/avro/bounds.ts';
import { errorTable } from '../../../../src/runtime/errors.ts';
import { pageEntriesMax } from '../../../../src/table/read/scan.ts';
import { keyBytesMax, scanLimitMax } from '../../../../src/table/table.ts';
import { ttlMsMax } from '../../../../src/table/write/write-checks.ts';

const read = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8');
const page = read('schemas/README.md');

/** A constant that a file of `src` does not export. */
function constant(file: string, name: string): number {
  const [, factors] = new RegExp(`^const ${name} = ([\\d_ *]+);$`, 'm').exec(read(`src/${file}`)) ?? [];
  if (factors === undefined) throw new Error(`${file} has no ${name}`);
  return factors.split('*').reduce((product, factor) => product * Number(factor.replaceAll('_', '')), 1);
}

/** The cells of a row after the first one. */
function row(section: string, what: string): string[] {
  const [, text = ''] = page.split(`## ${section}\n`);
  const line = text
    .split('\n## ')[0]!
    .split('\n')
    .find((each) => each.startsWith(`| ${what} |`));
  if (line === undefined) throw new Error(`schemas/README.md has no row ${what}`);
  return line.split(' | ').slice(1);
}

/** The first cells of the table with this header, without backquotes. */
function firstCells(header: string): string[] {
  const [, table = ''] = page.split(`${header}\n`);
  const lines = table.slice(0, table.indexOf('\n\n')).split('\n').slice(1);
  return lines.map((line) => line.split('|')[1]!.trim().replaceAll('`', ''));
}

const [, closeReasonsType = ''] = /type CloseReason =\n(.*?);/s.exec(read('src/doors/avro/metrics.ts'))!;
const closeReasons = [...closeReasonsType.matchAll(/'(\w+)'/g)].map(([, reason]) => reason!);

const number = (value: number): string => value.toLocaleString('en-US');

describe('schemas/README.md', () => {
  it('lists the messages of both protocols with their parameters', () => {
    const tables = page.split('| message | parameters | response |\n').slice(1);
    expect(tables).to.have.length(2);
    for (const [index, file] of (['database.avpr', 'rpc.avpr'] as const).entries()) {
      const { messages } = ownProtocol(file);
      const rows = tables[index]!.slice(0, tables[index]!.indexOf('\n\n')).split('\n').slice(1);
      const documented = rows.map((line) =>
        line
          .split('|')
          .slice(1, 3)
          .map((cell) => cell.trim().replaceAll('`', '')),
      );
      const served = [...messages.values()].map(({ name, requestType }) => [
        name,
        (requestType as unknown as { fields: { name: string }[] }).fields.map((field) => field.name).join(', '),
      ]);
      expect(documented).to.deep.equal(served);
    }
  });

  it('explains every parameter of the database protocol', () => {
    const { messages } = ownProtocol('database.avpr');
    const names = [...messages.values()].flatMap(({ requestType }) =>
      (requestType as unknown as { fields: { name: string }[] }).fields.map((field) => field.name),
    );
    const documented = firstCells('| parameter | meaning |').flatMap((cell) => cell.split(', '));
    expect(documented).to.have.members([...new Set(names)]);
  });

  it('has the right limits', () => {
    const limit = (what: string) => row('Limits', what)[0];
    const flowing = page.replaceAll('\n', ' ');
    const server = (name: string) => constant('doors/avro/avro-server.ts', name);
    const mebibytes = (bytes: number) => `${bytes / 1024 / 1024} MiB`;
    const seconds = (ms: number) => `${ms / 1000} s`;
    expect(limit('message')).to.equal(
      `${mebibytes(server('batchBytes'))}, or \`VALUE_BYTES_MAX\` + ${server('aroundValueBytes') / 1024} KiB if that is more`,
    );
    expect(limit('nested values in one message')).to.equal(`${number(valuesMax)}, nested ${depthMax} deep`);
    expect(limit('keys or writes of a call')).to.equal(number(batchMax));
    expect(limit('entries of a page of a scan')).to.match(new RegExp(`^${number(pageEntriesMax)}, and 256 KiB of`));
    expect(page).to.include(`entries or changes, 1 to ${number(scanLimitMax)};`);
    expect(page).to.include(`waits for a change, 0 to ${number(constant('doors/avro/watches.ts', 'waitMsMax'))};`);
    expect(limit('calls of a connection in progress')).to.include(number(server('callsMax')));
    expect(limit('waiting watches of a connection')).to.equal(number(server('waitsMax')));
    expect(limit('responses that a client has not taken')).to.equal(mebibytes(server('responseBytesMax')));
    const [parts, named, depth, characters] = ['nodesMax', 'namedTypesMax', 'depthMax', 'nameCharactersMax'].map(
      (name) => constant('client/wire/protocol.ts', name),
    );
    expect(limit("text of a client's protocol")).to.equal(
      `${number(protocolTextBytesMax)} bytes, with ${number(parts!)} parts and ${named} named types and messages, nested ${depth} deep, and names of ${characters} characters`,
    );
    expect(limit('time from the connection to the handshake')).to.equal(seconds(server('handshakeTimeoutMs')));
    expect(limit('time for a message to arrive')).to.equal(seconds(server('messageTimeoutMs')));
    expect(limit('time for a client to take some of its responses')).to.equal(seconds(server('messageTimeoutMs')));
    expect(limit('idle connection')).to.equal(`${server('idleTimeoutMs') / 60_000} min`);
    expect(flowing).to.include(
      `any that is left after ${seconds(constant('doors/socket-server.ts', 'drainWithinMs'))}`,
    );
    expect(flowing).to.include(`remembers ${constant('doors/avro/protocols.ts', 'rememberedMax')} protocols`);
    expect(page).to.include(`bytes, 1 to ${number(keyBytesMax)}`);
    expect(page).to.include(`at most ${number(constant('doors/avro/messages.ts', 'positionsMax'))}.`);
    expect(page).to.include(`or 1 to ${number(ttlMsMax)}:`);
  });

  it('shows a call and its response as Avro writes them', () => {
    const [, request, answer] = /```\n(0{7}3 [\da-f ]+)\n(0{7}3 [\da-f ]+)\n```/.exec(page)!;
    const text = avsc.Type.forSchema('string');
    const { responseType } = ownProtocol('rpc.avpr').messages.get('getValue')!;
    const framed = (...parts: Uint8Array[]): string => {
      const body = Buffer.concat(parts);
      const head = Buffer.alloc(12);
      for (const [index, word] of [3, 1, body.length].entries()) head.writeInt32BE(word, 4 * index);
      return Buffer.concat([head, body]).toString('hex');
    };
    expect(request!.replaceAll(' ', '')).to.equal(framed(Buffer.of(0), text.toBuffer('getValue'), text.toBuffer('a')));
    expect(answer!.replaceAll(' ', '')).to.equal(framed(Buffer.of(0, 0), responseType.toBuffer('b')));
  });

  it('lists every reason for a closed connection', () => {
    const documented = firstCells('| reason | why the connection ended |').flatMap((cell) => cell.split(', '));
    expect(documented).to.have.members(closeReasons);
  });

  it('names only error codes that exist', () => {
    const named = [...page.matchAll(/`([a-z]+_[a-z_]+)`/g)].map(([, name]) => name!);
    const codes = named.filter((name) => !name.startsWith('bitacora_') && !closeReasons.includes(name));
    expect(codes.length).to.be.greaterThan(8);
    for (const code of codes) expect(errorTable).to.have.property(code);
  });
});
