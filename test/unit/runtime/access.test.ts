import { expect } from 'chai';
import { entryLine, hashOf, newToken, parseAccessFile, prefixesOf } from '../../../src/runtime/access.ts';
import { FatalError } from '../../../src/runtime/errors.ts';

describe('an access file', () => {
  const hash = hashOf('t');

  it('has a name, a hash and rights in each line', () => {
    const entries = parseAccessFile(`# people\r\n\r\n  ana ${hash}\tread write:a.b-c/x  \n`);
    expect([...entries]).to.deep.equal([
      [
        hash,
        {
          name: 'ana',
          key: hash,
          grants: [
            { right: 'read', table: undefined, prefix: '' },
            { right: 'write', table: 'a.b-c', prefix: 'x' },
          ],
        },
      ],
    ]);
  });

  it('has the SHA-256 that other programs compute', () => {
    expect(hashOf('abc')).to.equal('sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad');
  });

  for (const [line, complaint] of [
    ['ana', 'line 2: after "ana", expected sha256:'],
    ['ana hunter2 read', 'line 2: after "ana", expected sha256:'],
    [`ana:b ${hash}`, 'line 2: "ana:b" is not a name'],
    [`ana sha256:${hash.toUpperCase()}`, 'line 2: after "ana"'],
    [`ana ${hash} raed`, 'line 2: "raed" is not a right: expected RIGHT'],
    [`ana ${hash} read:`, 'line 2: "read:" is not a right'],
    [`ana ${hash} read:a/`, 'line 2: "read:a/" is not a right'],
    [`ana ${hash} read:a/%4`, 'line 2: "read:a/%4" is not a right'],
    [`ana ${hash}\nbob ${hash}`, 'line 3: another line has the same token'],
  ] as const) {
    it(`is refused with the line ${JSON.stringify(line.replaceAll(hash, '…'))}`, () => {
      expect(() => parseAccessFile(`\n${line}\n`))
        .to.throw(FatalError, complaint)
        .and.satisfy(({ message }: Error) => !message.includes('hunter2'));
    });
  }

  it('gives rights to tables and prefixes; admin includes the others', () => {
    const rights = ['read:a/x', 'read:a/%ff%20ü', 'read:*/y', 'write:b', 'admin:c/z'];
    const [entry] = parseAccessFile(entryLine('ana', 't', rights)).values();
    const umlaut = Buffer.from('ü').toString('latin1');
    expect(prefixesOf(entry!, 'read', 'a')).to.deep.equal(['x', `\xff ${umlaut}`, 'y']);
    expect(prefixesOf(entry!, 'read', 'b')).to.deep.equal(['y']);
    expect(prefixesOf(entry!, 'write', 'b')).to.deep.equal(['']);
    expect(prefixesOf(entry!, 'write', 'a')).to.deep.equal([]);
    for (const right of ['read', 'write', 'admin'] as const) expect(prefixesOf(entry!, right, 'c')).to.include('z');
    expect(prefixesOf(entry!, 'admin', 'a')).to.deep.equal([]);
  });

  it('gets tokens of 256 random bits', () => {
    const one = newToken();
    const other = newToken();
    expect(one)
      .to.match(/^bitacora_[\w-]{43}$/)
      .and.not.equal(other);
  });
});
