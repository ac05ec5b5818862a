// The node's response when `bitacora explore` opens a topic as a table.

import type { Entry } from '../base/api.ts';

export interface Settings {
  keyFormat?: string;
  valueFormat?: string;
  rows?: string;
  types?: Record<string, string>;
}

export interface Opening {
  settings: Settings;
  guess: { keyKind: string; valueKind: string; sampled: number; notes: string[] };
  formats: { keys: string[]; values: string[] };
  preview: Entry[];
  closed: string[];
}
