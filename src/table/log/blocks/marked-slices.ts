import type { VectorPlan } from '../../../formats/vectors/vectors.ts';
import type { RecordHeaders, RecordSlices } from '../../../kafka/log.ts';
import { headersAt } from '../../../kafka/protocol/record-headers.ts';
import { WireReader } from '../../../kafka/protocol/wire.ts';
import { contentTypeOf } from '../../protocol/records.ts';
import { type Block, type BlockColumns, columnsOf, type DecodedStep, stepsOf } from './block.ts';

/** Records, together with what is known of them if they come from a block. */
export interface MarkedSlices extends RecordSlices {
  readonly marks?: Int32Array;
  readonly headerLengths?: Int32Array;
  readonly decoded?: (DecodedStep & { readonly plan: VectorPlan }) | undefined;
  readonly typeAt?: (i: number) => string | undefined;
}

export function contentTypeAt({ headers, typeAt }: MarkedSlices, i: number): string | undefined {
  if (headers === undefined) return undefined;
  if (typeAt !== undefined) return typeAt(i);
  const own = headers.get(i);
  return own && contentTypeOf(own);
}

/** Returns the steps of a block. `plan` is that of its job, and `records` gives the records if it lacks them. */
export function slicesOf(
  block: Block,
  partition: number,
  plan: VectorPlan | undefined,
  records?: () => Buffer,
): MarkedSlices[] {
  const whole = <Columns extends BlockColumns>(columns: Columns) => {
    if (block.hasRecords) return columns;
    const { buffer: _, ...others } = columns;
    return Object.assign(new LateRecords(records!), others);
  };
  const headers = new BlockHeaders(whole(columnsOf(block)));
  return [...stepsOf(block)].map(({ first, columns }, step) =>
    whole({
      partition,
      nextOffset: columns.offsets.at(-1)! + 1,
      leaderEpoch: -1,
      headers: block.hasHeaders ? { get: (i: number) => headers.at(first + i) } : undefined,
      typeAt: (i: number) => headers.typeAt(first + i),
      decoded: block.decoded[step] && { plan: plan!, ...block.decoded[step] },
      ...columns,
    }),
  );
}

/** A getter in a class keeps the object's other members fast, which one in an object literal does not. */
class LateRecords {
  readonly #records: () => Buffer;

  constructor(records: () => Buffer) {
    this.#records = records;
  }

  get buffer(): Buffer {
    return this.#records();
  }
}

/** Parses headers only when they are asked for. Records with the same headers in a row get the same object. */
export class BlockHeaders {
  readonly #columns: BlockColumns;
  #last: { start: number; end: number; headers?: RecordHeaders | undefined } = { start: 0, end: 0 };
  #lastType: { row: number; text?: string | undefined } = { row: -1 };

  constructor(columns: BlockColumns) {
    this.#columns = columns;
  }

  at(row: number): RecordHeaders | undefined {
    const { buffer, valueStarts, valueLengths, headerLengths } = this.#columns;
    const start = valueStarts[row]! + Math.max(0, valueLengths[row]!);
    const end = start + headerLengths[row]!;
    if (start === end) return undefined;
    if (buffer.compare(buffer, start, end, this.#last.start, this.#last.end) !== 0) {
      this.#last = { start, end, headers: headersAt(new WireReader(buffer, start)) };
    }
    return this.#last.headers;
  }

  typeAt(i: number): string | undefined {
    const row = this.#columns.typeRows[i]!;
    if (row < 0) return undefined;
    if (row !== this.#lastType.row) this.#lastType = { row, text: contentTypeOf(this.at(row)!) };
    return this.#lastType.text;
  }
}
