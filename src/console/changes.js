// Changes as they happen.
import { eventsMax, watch } from './api.js';
import { button, h } from './dom.js';
import { entryTable, toolbar } from './list.js';

let place = { table: '', prefix: '' };
/** The newest first. @type {(import('./api.js').Entry & { event: string, reason?: string })[]} */
let changes = [];
let isPaused = false;
let wasReset = false;
/** @type {Error | undefined} */
let problem;
let leave = new AbortController();
/** @type {() => void} */
let render = () => {};
/** @type {ReturnType<typeof setTimeout> | undefined} */
let drawing;

/** @param {typeof place} next @param {() => void} draw */
export function openChanges(next, draw) {
  closeChanges();
  place = next;
  render = draw;
  leave = new AbortController();
  void watch(`table=${next.table}&prefix=${next.prefix}`, {
    signal: leave.signal,
    onProblem: (error) => {
      problem = error;
      render();
    },
    onEvents: (events) => {
      if (events.length === 0 || (isPaused && events[0].event !== 'reset')) return;
      if (events[0].event === 'reset') [changes, wasReset] = [[], true];
      else changes = [...events.reverse(), ...changes].slice(0, eventsMax);
      // A table may change a thousand times a second.
      drawing ??= setTimeout(() => {
        drawing = undefined;
        render();
      }, 200);
    },
  });
}

export function closeChanges() {
  leave.abort();
  clearTimeout(drawing);
  drawing = undefined;
  changes = [];
  isPaused = wasReset = false;
  problem = undefined;
}

/** @param {import('./api.js').Table[]} tables */
export function changesPage(tables) {
  const toggle = () => {
    isPaused = !isPaused;
    render();
  };
  const waiting = 'Waiting for changes. They appear here as soon as somebody writes or deletes a key.';
  return [
    h('h1.hidden', 'Changes'),
    toolbar('changes', tables, place, button('Pause', toggle, { 'aria-pressed': String(isPaused) })),
    problem !== undefined && h('p.problem', { id: 'watch-problem', role: 'alert' }, problem.message),
    wasReset &&
      h('p.hint', { role: 'status' }, 'The list began again: the table was replaced, or changes were missed.'),
    changes.length > 0 && entryTable(changes, (key) => `#/keys/${place.table}?key=${key}`),
    changes.length === 0 && problem === undefined && h('p.empty', isPaused ? 'Paused.' : waiting),
  ];
}
