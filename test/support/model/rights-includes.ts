import type { KeySpace, RightsCase } from './rights-cases.ts';
import { expecting, http, type Probe, paged } from './rights-probes.ts';
import type { Response } from './rights-responses.ts';
import { linkedKeys, storedCount } from './rights-tables.ts';

interface Entry {
  readonly included: Readonly<Record<string, unknown>>;
  readonly cut?: readonly string[];
}

const byCity = { city: 'city' };
const person = { table: 'people', key: 'ref' };

/**
 * Hidden rows would fill the short lists, and would make the long ones cut. Each `next` is a link that only one table
 * has.
 */
export function includesOfLinks(hasIndexes: boolean): object {
  const neighbours = { table: 'people', on: byCity, sort: ['-age'] };
  return {
    person: { ...person, ...(hasIndexes && { include: { first: { ...neighbours, limit: 1 } } }) },
    adult: { ...person, where: { age: { $gte: 2 } }, fields: ['email', 'salary'] },
    next: { table: 'links', key: 'next' },
    ...(hasIndexes && { two: { ...neighbours, limit: 2 }, paid: { ...neighbours, where: { salary: { $gte: 0 } } } }),
  };
}

export function includesOfPeople(hasIndexes: boolean): object {
  return {
    first: { table: 'links', on: byCity, limit: 1, include: { person } },
    // The token has at most 8 links in a city.
    all: { table: 'links', on: byCity, limit: 8 },
    ...(hasIndexes && { namesakes: { table: 'people', on: { email: 'email' } } }),
  };
}

function entriesOf(pages: readonly Response[]): Entry[] {
  return pages.flatMap(({ body }) => (body.entries ?? []) as unknown as Entry[]);
}

/** Look-ups and queries with includes. `isUnchanged`: nobody has written since the start. */
export function includes(keys: KeySpace, rightsCase: RightsCase, isUnchanged: boolean): Probe[] {
  const { crowd } = rightsCase;
  const [ofLinks, ofPeople] = [includesOfLinks, includesOfPeople].map((make) => JSON.stringify(make(crowd === 0)));
  const inLinks = (include: object) => ({ table: 'links', include: JSON.stringify(include) });
  const consistency = 'linearizable';
  const links = paged('/rpc/query', { table: 'links', include: ofLinks, limit: 7, consistency });
  const people = paged('/rpc/query', { include: ofPeople, limit: 4, consistency });
  const findsOwnRows = (pages: Response[]): boolean => {
    const found = entriesOf(pages).map(({ included }) => included.person !== null);
    return (
      found.join() ===
      linkedKeys(keys)
        .map((_, i) => i < storedCount(rightsCase))
        .join()
    );
  };
  const cutsOnlyOwnLinks = (pages: Response[]): boolean =>
    [...new Set(entriesOf(pages).flatMap(({ cut = [] }) => cut))].join() === 'first';
  const lookUp = (key: string, status?: number) => http('GET', '/rpc', { query: { key, include: ofPeople } }, status);
  const link = (key: string, status: number) =>
    http('GET', '/rpc', { query: { table: 'links', key, include: ofLinks } }, status);
  // Only foreign rows have the field `salary`. A key of these tables may have other parts, or none.
  const doubtful = [
    { table: 'people', key: { shop: 'shop', item: 'item' } },
    { table: 'people', key: { id: 'id' } },
    { table: 'people', key: { shop: 'shop' } },
    { table: 'people', key: 'city' },
    { table: 'people', on: { salary: 'item' } },
    { table: 'people', on: byCity, where: { salry: 1 } },
    { table: 'links', on: byCity, limit: 1_000, include: { more: { table: 'links', on: byCity, limit: 1_000 } } },
  ];
  return [
    isUnchanged ? expecting(links, 'its own rows and no others', findsOwnRows) : links,
    expecting(people, 'only the cuts of its own links', cutsOnlyOwnLinks),
    lookUp(keys.own(1).text, 200),
    lookUp(keys.own(13).text, 404),
    lookUp(keys.foreign(1)[0]!.text, 403),
    link('own/00', 200),
    link('own/06', 200),
    link('a/0', 403),
    ...doubtful.map((include) => paged('/rpc/query', inLinks({ include }))),
  ];
}

/** The requests of the token that may read some links, and no person. A result without entries is refused too. */
export function refusedIncludes(): Probe[] {
  const nested = { next: { table: 'links', key: 'next', include: { person } } };
  const withoutIndex = { people: { table: 'people', on: { salary: 'item' } } };
  return [{ person }, nested, withoutIndex].flatMap((include) => [
    http('GET', '/rpc', { query: { table: 'links', key: 'own/00', include: JSON.stringify(include) } }, 403),
    http('POST', '/rpc/query', { query: { table: 'links' }, body: { where: { city: 'nowhere' }, include } }, 403),
  ]);
}
