import type { TypeRemedy } from '../../query/hints/type-remedy.ts';
import type { Place } from './address.ts';
import type { Table } from './api.ts';
import type { Child } from './dom.ts';
import type { Context, DisplayZone } from './time.ts';

/** The app's interface for its pages. It keeps the user's choices until the login changes. */
export interface Host {
  isLive: boolean;
  /** The time zone of the page. A link without a zone does not change it. */
  zone: DisplayZone;
  soughtField: string;
  /** The token that the user has asked to see. Others may look at the screen, so it is hidden at first. */
  revealed?: string | undefined;
  prefixTimer?: ReturnType<typeof setTimeout>;
  render: () => void;
  table: () => Table | undefined;
  /** Parses the URL as it is now. A page's own `place` is outdated until `hashchange` fires. */
  place: () => Place;
  explore: () => ExploreExtras | undefined;
  tables: () => Table[];
  context: () => Context;
  options: (signal: AbortSignal) => Context & { signal: AbortSignal };
}

/** The parts that `bitacora explore` adds to the pages that a node has too. */
export interface ExploreExtras {
  preview: (context: Context) => Child;
  commandView: () => Promise<(address: string) => Child[]>;
  /** Opens the remedy's topics again, with its types. */
  applyRemedy: (remedy: TypeRemedy) => Promise<void>;
}
