/** docs/QUERIES.md states these limits. */
export const groupLimits = {
  bytes: 65_536,
  fields: 8,
  values: 16,
  groups: 100_000,
  valuesOfAllGroups: 400_000,
  groupsOfRow: 10_000,
  valueBytes: 65_536,
  allBytes: 16 * 1024 * 1024,
} as const;
