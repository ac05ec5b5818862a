import { readFileSync, writeFileSync } from 'node:fs';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';

const pathOf = (name: string): string => `test/fixtures/debezium/${name}.json.br`;

export function readFixture<T>(name: string): T {
  return JSON.parse(brotliDecompressSync(readFileSync(pathOf(name))).toString());
}

export function writeFixture(name: string, content: unknown): void {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
  writeFileSync(pathOf(name), brotliCompressSync(JSON.stringify(content), { params }));
}
