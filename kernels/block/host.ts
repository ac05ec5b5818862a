/** Writes a character's entry into `folds`. */
export declare function fold(code: u32): void;
