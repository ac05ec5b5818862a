import { unsupported } from '../sql-error.ts';
import type { ResultColumn } from '../statement.ts';

export interface Rows {
  readonly columns: readonly ResultColumn[];
  next(): Promise<(string | null)[][] | undefined>;
  close(): void;
}
export const duckSettings = {};
export class Dialect {
  static async start(..._parts: unknown[]): Promise<Dialect> {
    return new Dialect();
  }
  async run(..._asked: unknown[]): Promise<Rows> {
    throw unsupported('Reading rows');
  }
}
