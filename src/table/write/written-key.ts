import { BitacoraError } from '../../runtime/errors.ts';
import { checkKey, type KeyRules } from '../key-limits.ts';
import { isReserved } from '../protocol/old-records.ts';

export function checkWrittenKey(key: Buffer, format: KeyRules): void {
  checkKey(key, format);
  if (!isReserved(key, 0, key.length)) return;
  throw new BitacoraError('key_reserved', 'Keys that begin with "\\0bitacora/" are for the nodes. Use another key.');
}
