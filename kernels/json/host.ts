// src/formats/vectors/json-kernel.ts implements these functions.

/** Returns the role of the member whose quoted name lies between the addresses, in the object of a node. */
export declare function roleOf(node: i32, start: usize, end: usize): i32;

/** Returns the double that prints as the number between the addresses, or NaN if there is none. */
export declare function doubleOf(start: usize, end: usize): f64;
