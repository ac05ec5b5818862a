import { shown } from '../../formats/documents/path.ts';
import { counted } from '../../runtime/with-commas.ts';
import type { RowBatch } from '../../table/api/table-api.ts';
import { type Notice, notice } from '../notice.ts';
import { keyIn } from './row-reader.ts';

/** Returns the notice that counts a table's undecodable rows. `example` is a result of `aboutUndecoded`. */
export function undecodedNotice(name: string, hasRecords: boolean, count: number, example: string | undefined): Notice {
  const subject = `${counted(count, hasRecords ? 'record' : 'row')} of "${name}"`;
  const fate = hasRecords ? 'no fields' : 'left out';
  const verb = hasRecords ? (count === 1 ? 'has' : 'have') : count === 1 ? 'is' : 'are';
  return notice(
    'undecoded',
    `${subject} cannot be decoded, and ${verb} ${fate}.${example === undefined ? '' : ` ${example}`}`,
  );
}

/** Returns a message that gives the key of the batch's row `i`, and says why the row cannot be decoded. */
export function aboutUndecoded(batch: RowBatch, bytes: Buffer, i: number): string {
  const place = `One has the _key ${shown(keyIn(batch, bytes, i))}.`;
  let text = bytes.toString('utf8', batch.keyEnds[i], batch.valueEnds[i]);
  try {
    if (batch.forms[i] === 'partial') {
      // Replace control characters, which `JSON.parse` would refuse. The node's internal JSON has them, because it
      // marks each date or time value with a control character.
      const { value, encoding } = JSON.parse(text.replace(/\p{Cc}/gu, ' ')).$record;
      text = typeof value !== 'string' ? '' : Buffer.from(value, encoding === 'base64' ? 'base64' : 'utf8').toString();
    }
    if (beginsAsJson(text)) JSON.parse(text);
  } catch (error) {
    return `${place} It is not valid JSON: ${(error as Error).message.replace(/ is not valid JSON$/, '').replace(/\p{Cc}/gu, ' ')}.`;
  }
  return `${place} Check the table's valueFormat.`;
}

function beginsAsJson(text: string): boolean {
  return /^\s*(\{|\[\s*[{["\d])/.test(text);
}
