import { MalformedError } from '../avro/bounds.ts';
import { MismatchError, roundingError } from '../codec.ts';
import { fitsFloat, shortFloat } from '../numbers.ts';
import type { Encoding } from './encoding.ts';
import { floatJson } from './scalars.ts';

export const float = real(32);
export const double = real(64);

/**
 * Returns the encoding of IEEE 754 floats in big-endian order, as Java's FloatSerializer and DoubleSerializer write
 * them.
 */
function real(bits: 32 | 64): Encoding {
  const size = bits / 8;
  return {
    isUnique: true,
    read: (bytes, view) => {
      if (bytes.length !== size) throw new MalformedError(`it has ${bytes.length} bytes, not ${size}`);
      const value = bits === 32 ? bytes.readFloatBE() : bytes.readDoubleBE();
      return floatJson(bits === 32 ? shortFloat(value) : value, view);
    },
    write: (json) => {
      const isWord = /^"(NaN|-?Infinity)"$/.test(json);
      if (!isWord && !/^[-\d]/.test(json)) throw new MismatchError('it must be a number');
      if (!isWord && !fitsFloat(json, bits)) throw roundingError(json, bits);
      const value = Number(isWord ? json.slice(1, -1) : json);
      const bytes = Buffer.alloc(size);
      if (bits === 32) bytes.writeFloatBE(value);
      else bytes.writeDoubleBE(value);
      return bytes;
    },
  };
}
