import { expect } from 'chai';

/** Checks that a status has an age, which differs from run to run, and returns the rest of it. */
export function withoutAge(status: unknown): object {
  const { ageMs, ...rest } = status as { ageMs?: number };
  expect(ageMs, 'the age').to.be.within(0, 30_000);
  return rest;
}
