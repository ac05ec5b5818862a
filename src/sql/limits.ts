/** A SQL process needs this much memory. DuckDB and PGlite take most of it before the first row. */
export const processBytesMin = 640 * 2 ** 20;
