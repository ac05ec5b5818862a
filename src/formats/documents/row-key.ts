import { isUtf8 } from 'node:buffer';
import { type Format, plain, type TableFormat } from '../format.ts';
import type { Document, DocumentKey } from '../json/bytes.ts';
import { type DecodedForm, decode } from './decode.ts';
import type { Path } from './path.ts';

const noBytes = Buffer.alloc(0);

/** The key of a row, which is decoded only if a path leads into it. See docs/adr/0078-keys-and-bare-values.md. */
export class RowKey implements DocumentKey {
  readonly #format: TableFormat;
  readonly #form: DecodedForm;
  #bytes: Buffer = noBytes;
  #start = 0;
  #end = 0;
  #json: string | undefined;
  #fault: DocumentKey['fault'];

  /** Returns undefined for a table of records, whose rows have their keys inside. */
  static for(values: Format, form: DecodedForm = 'comparable'): RowKey | undefined {
    return values.rawOf === undefined ? new RowKey(values.rowKeys ?? plain, form) : undefined;
  }

  private constructor(format: TableFormat, form: DecodedForm) {
    this.#format = format;
    this.#form = form;
  }

  /** Points this object at a key, without copying it. Without arguments, it drops the reference to the last buffer. */
  moveTo(bytes: Buffer = noBytes, start = 0, end = bytes.length): this {
    this.#bytes = bytes;
    this.#start = start;
    this.#end = end;
    this.#json = undefined;
    return this;
  }

  get wasRead(): boolean {
    return this.#json !== undefined;
  }

  get json(): string {
    this.#json ??= this.#decode();
    return this.#json;
  }

  get fault(): DocumentKey['fault'] {
    this.#json ??= this.#decode();
    return this.#fault;
  }

  #decode(): string {
    const { names, value } = this.#format;
    const key = this.#bytes.subarray(this.#start, this.#end);
    const decoded = decode(this.#format, key, 0, key.length, undefined, this.#form, true);
    this.#fault = undefined;
    if (typeof decoded === 'object') return decoded.bytes.toString('utf8', decoded.start, decoded.end);
    if (value.documents?.isAsStored(key[0] ?? -1, undefined) === false) this.#fault = decoded ?? 'undecoded';
    return JSON.stringify(key.toString(names.value !== 'bytes' && isUtf8(key) ? 'utf8' : 'base64'));
  }
}

/** Whether one of the fields lies in the row's key, and the schema of that key has to be fetched first. */
export function lacksKeySchema(document: Document | string, fields: readonly { readonly path: Path }[]): boolean {
  return typeof document === 'object' && fields.some(({ path }) => path.readsKey) && document.key?.fault === 'lacking';
}
