// src/formats/programs/host.ts implements these functions. One that prints JSON returns the address after it, or 0 to
// decline the row.

export declare function printNumber(to: usize, number: f64): usize;
export declare function printTime(to: usize, mark: i32, seconds: f64, nanos: i32): usize;
export declare function printTimeText(to: usize, start: usize, end: usize): usize;
export declare function printBase64(to: usize, start: usize, end: usize): usize;
export declare function shortFloat(float: f64): f64;
export declare function isPlaceholder(start: usize, end: usize): bool;
