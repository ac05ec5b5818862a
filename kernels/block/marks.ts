// These are the parts of a record's marks, which src/formats/records/record-marks.ts describes.
export const keyByteShift = 8;
export const isBraced = 1 << 16;
export const hasBinaryValue = 1 << 17;
export const hasBinaryKey = 1 << 18;
export const hasValueBytes = 1 << 19;
export const hasKey = 1 << 20;
export const hasKeyBytes = 1 << 21;
export const hasShortPlainKey = 1 << 22;
export const lacksShift = 23;
