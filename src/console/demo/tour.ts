// The band of `bitacora demo` above each page: its questions, and the command that answers the open one.

import { type Place, readAddress } from '../base/address.ts';
import { copyButton, h, part, show } from '../base/dom.ts';

interface Question {
  title: string;
  text: string;
  address: string;
  command: string;
}

/** The member `demo` of the response to `GET /tables`. */
export interface Tour {
  address: string;
  folder?: string;
  questions: Question[];
}

await new Promise((resolve) => {
  document.head.append(h('link', { rel: 'stylesheet', href: 'console/tour.css', onload: resolve, onerror: resolve }));
});
part('notice').before(h('aside', { id: 'tour', 'aria-label': 'Demo' }));

/** Returns the question whose view the URL shows. The URL may have more, such as an open row or a narrower time. */
export function openQuestion(tour: Tour | undefined) {
  const shown = readAddress(location.hash);
  return tour?.questions.find(({ address }) => {
    const { page, place } = readAddress(address);
    const isShown = ([name, value]: string[]) => value === '' || value === shown.place[name as keyof Place];
    return page === shown.page && Object.entries(place).every(isShown);
  });
}

export function showTour(tour: Tour | undefined) {
  if (tour === undefined) return show(part('tour'));
  const open = openQuestion(tour);
  const links = tour.questions.map((question) =>
    h('li', h('a', { href: question.address, 'aria-current': question === open && 'step' }, question.title)),
  );
  show(
    part('tour'),
    h('div.questions', h('p', h('strong', 'Demo.'), ' This shop and all its data are made up.'), h('ol', links)),
    open && commandView(open, tour),
  );
}

function commandView({ title, text, command }: Question, { folder }: Tour) {
  const place = folder === undefined ? '' : ` in ${folder}`;
  return h(
    'div.question',
    // The id makes a new button for each question, so that none says "Copied" too early.
    { id: `tour-${encodeURIComponent(title)}` },
    h('p', text, h('span.hint', ` This command does the same${place}:`)),
    h('pre.value', { tabindex: '0' }, command),
    h('div', copyButton('Copy')),
  );
}
