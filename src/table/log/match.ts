import { shownJson } from '../../formats/documents/documents.ts';
import type { Projection } from '../../formats/documents/projection.ts';
import type { TableFormat } from '../../formats/format.ts';
import { partsAt } from '../../formats/records/record-row.ts';
import type { HeaderList } from '../../kafka/log.ts';
import type { StoredValue } from '../../store/store.ts';
import { formatOfViews, ShownValue } from '../shown-value.ts';

/** The memory that a match takes in addition to its bytes. */
const overheadBytes = 200;

/** A record that a query over the log has found. */
export class LogMatch {
  /** The name of the table or the topic. */
  readonly name: string;
  readonly stored: StoredValue;
  /** All headers in their order, if the query keeps them. It is `excessive` if they were too large to be parsed. */
  readonly headers: HeaderList | 'excessive' | undefined;
  readonly #format: TableFormat;

  constructor(name: string, format: TableFormat, stored: StoredValue, headers: LogMatch['headers']) {
    this.name = name;
    this.#format = format;
    this.stored = stored;
    this.headers = headers;
  }

  /** Estimates the memory that the match holds. */
  get bytes(): number {
    const headers = typeof this.headers === 'object' ? this.headers.length : 0;
    return (headers > 0 ? 2 : 1) * this.stored.latin1.length + (1 + headers) * overheadBytes;
  }

  /** Returns the key and the value as Kafka has them. */
  raw(): { readonly key: Buffer | null; readonly value: Buffer | null } {
    const bytes = this.stored.value;
    const { hasKey, keyStart, headersStart, valueStart, isTombstone } = partsAt(bytes, 0);
    return {
      key: hasKey ? bytes.subarray(keyStart, headersStart) : null,
      value: isTombstone ? null : bytes.subarray(valueStart),
    };
  }

  /** Returns the entry as a query on a table of records shows it, with the member `table` in addition. */
  async json(fields: Projection | undefined): Promise<string> {
    const { latin1, contentType, partition, offset, timestampMs } = this.stored;
    // The query may have matched the record without decoding it, so its schema may not have been fetched yet.
    await this.#format.value.prepare?.(latin1, contentType);
    const value = shownJson(this.#format.value, this.stored, fields);
    return (
      `{"table":${JSON.stringify(this.name)},"key":"${partition}:${offset}","value":${value},` +
      `"partition":${partition},"offset":${offset},"timestamp":${timestampMs}}`
    );
  }
}

/**
 * A match of a query through a named view. It is cut at once, so that no door gets a hidden field, and no page ends by
 * the size of one.
 */
export class ShownMatch extends LogMatch {
  /** `fields` are those of the `ViewedQuery`. Their schemas must have been fetched. */
  constructor(name: string, format: TableFormat, stored: StoredValue, fields: Projection) {
    super(name, formatOfViews(format), new ShownValue(stored, shownJson(format.value, stored, fields)), undefined);
  }

  override raw(): never {
    throw new Error('a view has no raw records');
  }

  override json(): Promise<string> {
    return super.json(undefined);
  }
}
