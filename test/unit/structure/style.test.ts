import { expect } from 'chai';
import { type SourceFile, sourceFiles, withoutComments } from './sources.ts';

/** The formatter keeps code within this width, but does not wrap comments. */
const columnsMax = 120;
const wideComment = new RegExp(`^(?=.{${columnsMax + 1}})(\\s*(//|/?\\*)|.*[;,{] // ).*`, 'gmu');
/**
 * In formatted code, a head such as `if (…)` ends its line only if the body follows on the next line without braces.
 */
const bareBody = /^( *)(\} )?(else|(else )?(if|for|for await|while) \((.*|\n(\1 .*\n)+\1)\))$(?!\n *\?)/gm;
/** Put together, so that this file does not find itself. */
const reminders = new RegExp(`\\b(${['TO', 'FIX'].map((start, i) => start + ['DO', 'ME'][i]).join('|')})\\b`);

const everything = ['src', 'test', 'bench', 'tools'].flatMap(sourceFiles);

describe('style', () => {
  it(`has no comment beyond column ${columnsMax}`, () => {
    expect(linesIn(everything, wideComment)).to.deep.equal([]);
  });

  it('has braces around each body that stands on its own line', () => {
    expect(linesIn(everything, bareBody)).to.deep.equal([]);
  });

  it('has no enum: a union, or an object as const, says the same and leaves no code behind', () => {
    expect(findIn(everything, /^\s*(export\s+)?(declare\s+)?(const\s+)?enum\s+\w/m)).to.deep.equal([]);
  });

  it('has no default export: a thing has one name everywhere', () => {
    expect(findIn(everything, /^export\s+default\b|\bas\s+default\b|^export\s*=/m)).to.deep.equal([]);
  });

  it('gives each exported class its own name, except where the package has released the name', () => {
    const code = everything.filter(({ path }) => path.startsWith('src/'));
    const names = code.flatMap(({ text }) => text.match(/(?<=^export (abstract )?class )\w+/gm) ?? []);
    expect(names.filter((name, i) => names.indexOf(name) < i)).to.have.members(['DatabaseError', 'Table']);
  });

  it('leaves no reminders behind: what is to be done stands in the tracker', () => {
    const found = everything.filter(({ text }) => reminders.test(text));
    expect(namesOf(found)).to.deep.equal([]);
  });

  it('has no marker of a merge conflict, which the compiler accepts inside a comment', () => {
    expect(namesOf(everything.filter(({ text }) => /^(<{7}|>{7}) /m.test(text)))).to.deep.equal([]);
  });

  it('opens no port in a test that it did not ask the system for', () => {
    const unit = everything.filter(({ path }) => path.startsWith('test/unit/'));
    expect(findIn(unit, /\.listen\(\s*[1-9]|\.listen\(\{[^}]*\bport:\s*[1-9]/m)).to.deep.equal([]);
  });

  it('finds what it looks for', () => {
    const planted = (text: string): SourceFile[] => [{ path: 'planted', text, imports: [] }];
    expect(reminders.test(`// ${'TO'}${'DO'}: later`)).to.equal(true);
    expect(findIn(planted('a = 1;\nexport const enum A {'), /^\s*(export\s+)?(const\s+)?enum\s+\w/m)).to.have.length(1);
    expect(findIn(planted('/* enum A */\n// enum B'), /enum\s+\w/)).to.have.length(0);
    const widths = [columnsMax, columnsMax + 1];
    const comments = ['//', '  /**', ' *', 'a(); // '].flatMap((start) =>
      widths.map((width) => start.padEnd(width, 'é')),
    );
    expect(linesIn(planted(comments.join('\n')), wideComment)).to.have.length(4);
    const bare = ['if (a)\n  b();', '} else\n  b();', '  for (const a of b)\n    c();', 'if (\n  a &&\n  b\n)\n  c();'];
    expect(linesIn(planted(bare.join('\n')), bareBody)).to.have.length(4);
    expect(linesIn(planted('if (a) b();\nif (\n  a\n) {\n  b();\n}'), bareBody)).to.deep.equal([]);
  });
});

function findIn(files: readonly SourceFile[], pattern: RegExp): string[] {
  return namesOf(files.filter(({ text }) => pattern.test(withoutComments(text))));
}

function linesIn(files: readonly SourceFile[], pattern: RegExp): string[] {
  return files.flatMap(({ path, text }) => (text.match(pattern) ?? []).map((line) => `${path}: ${line}`));
}

function namesOf(files: readonly SourceFile[]): string[] {
  return files.map(({ path }) => path);
}
