import type { Walk } from '../../formats/avro/bounds.ts';
import { callMetadata } from './protocol.ts';

// Calls and responses name their topic in the metadata `topicId`, as HTTP does in the header `Bitacora-Topic-Id`.
// Every Avro client skips metadata that it does not know.

type Metadata = { readonly token?: Buffer | undefined; readonly topicId?: string | undefined };

const none: Metadata = {};
const cachedBytesMax = 64;

/** Returns encoded metadata that has the topic id, or empty metadata if the id is undefined. */
export function metadataWith(topicId: string | undefined): Buffer {
  return callMetadata().bytesOf(topicId === undefined ? {} : { topicId: Buffer.from(topicId, 'latin1') });
}

/** Reads the metadata of one connection's messages. It caches the last result, to avoid decoding equal bytes again. */
export class MetadataReader {
  #bytes: Buffer = Buffer.alloc(0);
  #last = none;

  read(walk: Walk): Metadata {
    const { bytes, at } = walk;
    if (bytes[at] === 0) {
      walk.at += 1;
      return none;
    }
    const last = this.#bytes;
    let same = 0;
    while (same < last.length && bytes[at + same] === last[same]) same += 1;
    if (same > 0 && same === last.length) {
      walk.at += same;
      return this.#last;
    }
    const { token, topicId } = callMetadata().read(walk);
    const metadata = { token, topicId: topicId?.toString('latin1') };
    // Cache only short metadata without a token. A token may be long, and may share its memory with the message.
    if (token === undefined && walk.at - at <= cachedBytesMax) {
      this.#bytes = Buffer.from(bytes.subarray(at, walk.at));
      this.#last = metadata;
    }
    return metadata;
  }
}
