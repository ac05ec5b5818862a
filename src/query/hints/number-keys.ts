/** The warning that `load` and scans give if the keys are numbers, but the table treats them as text. */
export const numberKeysAdvice =
  'The table sorts keys as text, so 100 comes before 9, and a scan of a range may return the wrong rows. If all its keys are numbers, give this table the key format json on the nodes: KEY_FORMAT=TABLE:json.';
