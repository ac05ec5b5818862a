import type { DisplayZone } from '../base/time.ts';

/** The functions that app.ts provides to the pages of `bitacora explore`. */
export interface ExploreHost {
  render: () => void;
  /** Shows what the address names. */
  open: () => void;
  zone: () => DisplayZone;
  pollSoon: () => void;
  begin: (user: { name: string; token: string }) => void;
}
