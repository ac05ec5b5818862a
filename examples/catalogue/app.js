// All that the page asks of the database. view.js draws the results.
import { connect } from 'bitacora-db/web';
import * as view from './view.js';

const settings = await (await fetch('settings.json')).json();
const movies = connect({ url: settings.url, currentToken: () => settings.token }).table('movies');

const facets = ['decade', 'size', 'bechdel'];
const films = { $count: {} };
let stops = [];

/**
 * The filter for what the visitor has chosen. A facet leaves its own choice out, so that its other values keep their
 * counts.
 */
function filter(exceptFacet) {
  const { search, chosen } = view.choices();
  const where = search === '' ? {} : { title: { $contains: search } };
  for (const facet of facets) {
    if (facet !== exceptFacet && chosen[facet].length > 0) where[facet] = { $in: chosen[facet] };
  }
  return where;
}

/** Replaces the five live queries. They share one request. */
function ask() {
  for (const stop of stops) stop();
  const where = filter();
  const sort = [...new Set([`-${view.choices().order}`, '-gross'])];
  const totals = { films, gross: { $sum: 'gross' }, budget: { $avg: 'budget' }, likes: { $sum: 'likes' } };
  stops = [
    movies.live({ where, sort, limit: 20 }, ({ entries }) => view.showTop(entries, like), view.showOffline),
    movies.live({ where, group: { values: totals } }, ({ groups }) => view.showTotals(groups[0]), view.showOffline),
    ...facets.map((facet) =>
      movies.live(
        { where: filter(facet), group: { by: [facet], values: { films } } },
        ({ groups }) => view.showFacet(facet, groups),
        view.showOffline,
      ),
    ),
  ];
}

/** The condition keeps two visitors from overwriting each other's like. */
async function like(key) {
  try {
    const entry = await movies.get(key);
    if (entry !== undefined) await movies.patch(key, { likes: entry.value.likes + 1 }, { onlyIf: entry });
  } catch (error) {
    if (error.code === 'condition_failed') return like(key);
    view.showProblem(error.mayBeWritten ? 'Your like may not have been saved.' : `Not saved. ${error.detail}`);
  }
}

view.onChoice(ask);
ask();
