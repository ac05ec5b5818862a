import type { World } from './world.ts';

/** A strain uses these parts of the run, so that the model's own table is written and read under it. */
export interface Meanwhile {
  /** Takes the next of the run's steps. */
  step(): Promise<void>;
  /** Reads the model's table in every way. */
  check(moment: string): Promise<void>;
}

/** Fills further tables before the nodes start, and returns the function that strains the nodes with them. */
export type Strain = (world: World) => Promise<(meanwhile: Meanwhile) => Promise<void>>;

/** The nodes that have the tables of a strain. */
export const strainedNodes = [0, 1];
