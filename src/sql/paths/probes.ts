// Finds which paths and which whole `json` columns a statement reads. The statement is translated with a made-up name,
// a probe, for each such column and path. It needs those whose probes remain in DuckDB's SQL.

import { absentName, type CopiedTable } from '../copy/shape.ts';
import { type ColumnPath, type JsonPath, pathKey, pathsMax } from './path.ts';

/** Says how a statement reads the `json` columns of one table. */
export interface JsonReads {
  readonly paths: readonly ColumnPath[];
  /** The places of the columns whose whole values the statement does not need. */
  readonly spared: ReadonlySet<number>;
}

const prefix = `${absentName}_probe`;

/** Returns the probe for a path into the value, or undefined if the value is no probe. */
export function probeOf(sql: string, path: JsonPath): string | undefined {
  return sql.startsWith(prefix) ? `${sql}${Buffer.from(pathKey(path)).toString('hex')}` : undefined;
}

/** `translate` returns DuckDB's SQL for the statement on the given tables. */
export function jsonReadsOf(
  tables: readonly CopiedTable[],
  translate: (tables: readonly CopiedTable[]) => string,
): JsonReads[] {
  const probed = tables.map((table, place) => {
    const storedNames = table.columns.map(({ name, type }, i) =>
      type === 'json' && table.contents?.fieldIn(name) ? `${prefix}_${place}_${i}_` : table.storedNames[i]!,
    );
    return { ...table, storedNames, paths: undefined };
  });
  const probes = [...new Set(translate(probed).match(new RegExp(`${prefix}\\w+`, 'g')))];
  return probed.map(({ columns, storedNames }) => {
    const paths: ColumnPath[] = [];
    const spared = new Set<number>();
    for (const [i, whole] of storedNames.entries()) {
      if (!whole.startsWith(prefix)) continue;
      const inner = probes.filter((probe) => probe.startsWith(whole) && probe !== whole);
      if (paths.length + inner.length > pathsMax) continue;
      if (!probes.includes(whole)) spared.add(i);
      for (const probe of inner) {
        const path = JSON.parse(Buffer.from(probe.slice(whole.length), 'hex').toString()) as JsonPath;
        paths.push({ ...path, column: columns[i]!.name });
      }
    }
    return { paths, spared };
  });
}
