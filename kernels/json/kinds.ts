// These numbers are the `valueKinds` of src/formats/vectors/vectors.ts.
export const nullKind = 1;
export const falseKind = 2;
export const trueKind = 3;
export const numberKind = 4;
export const hugeNumberKind = 5;
export const textKind = 6;
export const escapedTextKind = 7;
export const oddTextKind = 8;
export const objectKind = 9;
export const arrayKind = 10;
export const timeKind = 11;

// These are the marks of src/formats/vectors/tape.ts.
export const doubleMark = 1;
export const membersMark = 2;
export const kindMark = 3;
