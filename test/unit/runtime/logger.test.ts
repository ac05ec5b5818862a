import { expect } from 'chai';
import { jsonLogger, logFormat, loggerTo } from '../../../src/runtime/logger.ts';

const hostile = 'k\u001b[2J\u009b2J\u202e\u007f\r\n[12:00:00] INFO: forged';
const controlsIn = (text: string) => text.match(/(?!\n)[\p{Cc}\p{Bidi_Control}]/gu) ?? [];

function logged(terminal: boolean): string {
  const format = logFormat({ terminal });
  let text = '';
  const logger = jsonLogger('info', (json) => {
    text += format(json);
  });
  const err = new Error(hostile, { cause: new Error(hostile) });
  logger.child({ name: hostile }).warn({ err, key: hostile, headers: { [hostile]: [hostile] } }, `about ${hostile}`);
  return text;
}

describe('the log on a terminal', () => {
  it('has the local time, the level, the message and the fields in one line', () => {
    const entry = { level: 40, time: new Date(2026, 0, 1, 9, 5, 7).getTime(), table: 't', msg: 'slow' };
    const line = logFormat({ terminal: true })(JSON.stringify(entry));
    expect(line.replace(/\p{Cc}\[\d+m/gu, '')).to.equal('[09:05:07] WARN: slow {"table":"t"}\n');
  });
});

describe('users’ text in the log', () => {
  it('is escaped in JSON, and keeps its meaning', () => {
    const text = logged(false);
    expect(controlsIn(text)).to.deep.equal([]);
    expect(text.split('\n')).to.have.length(2);
    expect(JSON.parse(text)).to.include({ key: hostile, msg: `about ${hostile}` });
  });

  it('is escaped on a terminal and begins no line, while a stack keeps its lines', () => {
    const withoutColors = logged(true).replace(/\p{Cc}\[\d+m/gu, '');
    expect(controlsIn(withoutColors)).to.deep.equal([]);
    expect(withoutColors).to.include('about k\\u001b[2J\\u009b2J\\u202e\\u007f\\r\\n[12:00:00] INFO: forged');
    expect(withoutColors).to.not.match(/\n\s*\[12:00:00\] INFO: forged/);
    expect(withoutColors).to.match(/\n +at .*logger\.test\.ts/);
  });

  it('is escaped for the logger of a program that embeds a table', () => {
    const lines: string[] = [];
    const keep = (line: string) => void lines.push(line);
    loggerTo({ error: keep, warn: keep, info: keep, debug: keep }).warn('a\u001b[2J\nb');
    expect(lines).to.deep.equal(['a\\u001b[2J\\nb']);
  });
});
