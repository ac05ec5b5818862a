// The console under `bitacora explore`. Only that mode loads this file and those that it imports.

import { shellWord } from '../../runtime/shell-words.ts';
import { spansTables } from '../base/address.ts';
import { json, type Table } from '../base/api.ts';
import { button, type Child, copyButton, h, part, show } from '../base/dom.ts';
import type { ExploreExtras } from '../base/host.ts';
import { login } from '../base/stored-login.ts';
import type { Context } from '../base/time.ts';
import { lacksKafka } from '../overview/overview.ts';
import type { ExploreHost } from './host.ts';
import { previewTable } from './preview.ts';
import { applyRemedy, followAddress, observeTopic, openTopic, topicPage, type Visit } from './topic.ts';
import { loadTopics, TopicList, topicsPage } from './topic-list.ts';
import { showYaml } from './yaml-dialog.ts';

/** The parts of the app's session that these pages read. */
interface Session {
  status: object | undefined;
  /** The last address of the page with keys. */
  lastKeys: { table: string; hash: string };
  search: { address: (change: object) => string } | undefined;
}

/** The app's instructions for one redraw. */
interface Frame {
  message: string | undefined;
  needsLogin: boolean;
  withMain: boolean;
  pageView: () => Child[] | undefined;
}

/**
 * The `localStorage` key that shares the token with new tabs, since a login is per tab. The token is valid until
 * `bitacora explore` exits.
 */
const tokenName = 'bitacora-explore-token';
const withoutKafka = 'Kafka does not respond, so the rows may be out of date.';

/** The state that the pages of `bitacora explore` share. */
export class Explore implements ExploreExtras {
  readonly host: ExploreHost;
  silence = '“bitacora explore” does not respond. If you have stopped it, start it again and open its new link.';
  page = '';
  /** The topic that was shown last. */
  topic = '';
  /** The state of the page of a topic, while that is shown. */
  opened: Visit | undefined;
  list = new TopicList();
  tables: Table[] = [];
  /** The token with which the pages were loaded. */
  token: string | undefined;
  applyRemedy = applyRemedy;

  constructor(host: ExploreHost) {
    this.host = host;
  }

  /** Resolves when the pages can be drawn. */
  start() {
    addEventListener('storage', ({ key }) => key === tokenName && this.borrowToken());
    return new Promise((resolve) => {
      document.head.append(
        h('link', { rel: 'stylesheet', href: 'console/explore.css', onload: resolve, onerror: resolve }),
      );
    });
  }

  /** Logs in with another tab's token, unless this tab has already tried it. Returns whether a login was started. */
  borrowToken() {
    const shared = localStorage.getItem(tokenName);
    if (shared === null || shared === login()?.token) return false;
    this.host.begin({ name: 'explore', token: shared });
    return true;
  }

  /** Opens the console page `name` for the topic `table`. Returns whether the table is ready to be shown. */
  visit(name: string, table: string) {
    const isNewLogin = this.token !== login()?.token;
    if (isNewLogin) {
      this.token = login()?.token;
      localStorage.setItem(tokenName, this.token ?? '');
    }
    if (isNewLogin || (name === 'topics' && this.page !== name)) void loadTopics(this.list, this.host.render);
    const isOfTopic = name !== 'topics' && !spansTables(name);
    if (isNewLogin || !isOfTopic || table !== this.topic) {
      // Abort the page's requests. The node keeps the table open.
      this.opened?.leave.abort();
      this.opened = undefined;
    }
    this.page = name;
    if (!isOfTopic) return false;
    this.topic = table;
    const isOpen = this.tables.some((each) => each.table === table);
    this.opened ??= openTopic(table, isOpen, this.host);
    followAddress(this.opened);
    return this.opened.phase === 'ready';
  }

  /** @param askedAtMs by `performance.now()` */
  observe(all: Table[], askedAtMs: number) {
    this.tables = all;
    observeTopic(this.opened, all, askedAtMs);
  }

  /**
   * Returns a function that takes a console URL and draws the `bitacora explore` command that opens that page
   * elsewhere.
   */
  async commandView() {
    const command = await json<{ words: string[]; needsLogin: boolean }>('/explore/command').catch(() => undefined);
    return (address: string) => {
      if (command === undefined) {
        return [h('p.problem', '“bitacora explore” does not respond, so its command is missing.')];
      }
      const words = [...command.words, '--open', address].map(shellWord);
      const note = command.needsLogin
        ? 'It has no secrets, so your colleague adds their own login.'
        : 'It has no secrets.';
      return [
        h('h3', 'On another machine'),
        h('pre.value', { tabindex: 0, role: 'region', 'aria-label': 'Command' }, words.join(' ')),
        h('div.actions', copyButton('Copy the command'), h('span.hint', note)),
        /^#\/(sql|search)/.test(address) &&
          h('p.hint', 'The command guesses anew how to read each topic. It does not have the settings that you chose.'),
      ];
    };
  }

  /** Returns the preview of the newest rows, which is shown until the first result arrives. */
  preview(context: Context) {
    const { preview = [], settings } = this.opened?.opening ?? {};
    return preview.length > 0 && previewTable(preview, settings?.valueFormat, context);
  }

  /** Whether the page shows the tables' status, and so must be redrawn after each poll. */
  showsStatus() {
    return this.page === 'topics' || (!spansTables(this.page) && this.opened?.phase !== 'ready');
  }

  isLoading() {
    return this.opened?.phase === 'reading';
  }

  render(session: Session, { message, needsLogin, withMain, pageView }: Frame) {
    const { status } = session;
    const isList = this.page === 'topics';
    const title = { topics: 'Topics', sql: 'SQL', search: 'Search' }[this.page] ?? this.topic;
    document.title = status ? `${title} · bitacora` : 'bitacora';
    show(part('nav'), status && this.navigation(session));
    show(part('node'), status && corner(this.list.listed?.kafka));
    const notice = message ?? (this.tables.some(lacksKafka) ? withoutKafka : undefined);
    show(part('notice'), notice !== undefined && !needsLogin && h('p.problem', notice));
    if (!withMain) return;
    if (!status) show(part('main'), needsLogin ? withoutToken() : h('p.hint', 'Loading …'));
    else if (isList) show(part('main'), topicsPage(this.list, this.tables, this.host));
    else show(part('main'), spansTables(this.page) ? pageView() : topicPage(this.opened, pageView()));
  }

  navigation({ lastKeys, search }: Session) {
    const { page, topic, tables } = this;
    const link = (name: string, text: string, href: string) =>
      h('a', { href, 'aria-current': name === page ? 'page' : undefined }, text);
    const hasTopic = this.opened !== undefined || tables.some(({ table }) => table === topic);
    return [
      link('topics', 'Topics', '#/'),
      hasTopic && link('keys', 'Rows', lastKeys.table === topic ? lastKeys.hash : `#/keys/${topic}`),
      hasTopic && link('changes', 'Changes', `#/changes/${topic}`),
      link('search', 'Search', search?.address({}) ?? '#/search/'),
      link('sql', 'SQL', '#/sql'),
    ];
  }
}

/** The right side of the header. */
function corner(kafka: string | undefined) {
  return [
    h('span.id', { title: kafka }, kafka),
    h('span.badge', { title: 'Nothing is written to Kafka' }, 'Read-only'),
    button('Get YAML', showYaml, { title: 'The configuration that serves the open tables' }),
  ];
}

function withoutToken() {
  return h(
    'div',
    { id: 'login' },
    h('h1', 'Open the link from your terminal'),
    h('p', h('code', 'bitacora explore'), ' prints a link with a token. This page needs it to read your topics.'),
    h('p', 'Open that link in another tab of this browser. This tab then shows its view.'),
    login() !== undefined &&
      h('p.problem', { role: 'alert' }, 'The token of this page is not valid. Each start makes a new one.'),
  );
}
