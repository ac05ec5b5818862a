/**
 * Says where the values of some rows lie in one buffer. `RecordSlices` has this shape. The decoder is fastest if the
 * values ascend with small gaps. A negative length leaves a row out, as a tombstone's does: it counts as declined. The
 * spans need to stay valid only during a call of the decoder.
 */
export interface Spans {
  readonly count: number;
  readonly buffer: Buffer;
  readonly valueStarts: ArrayLike<number>;
  readonly valueLengths: ArrayLike<number>;
  /** If this is set, each row has its own buffer, as in a store's pages, and `buffer` is not used. */
  readonly buffers?: readonly Buffer[] | undefined;
  /** The content type of each row. It may be absent if none has one. */
  readonly contentTypes?: readonly (string | undefined)[] | undefined;
}
