import { whileWanted } from '../../doors/http/handlers/log-lines.ts';
import { objectInBody } from '../../doors/http/handlers/query.ts';
import type { Variant } from '../../doors/http/http-server.ts';
import { invalid, memberTexts } from '../../doors/http/json-members.ts';
import { type Call, type Operation, operation, type Routes } from '../../doors/http/operation.ts';
import { type Parameter, Query } from '../../doors/http/parameters.ts';
import { routes as nodeRoutes } from '../../doors/http/routes.ts';
import { type TypeList, typesProblem } from '../../formats/documents/types/types.ts';
import type { KafkaClient } from '../../kafka/client.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { tableOptions } from '../config/table-options.ts';
import type { OpenTables } from './open-tables.ts';
import type { SharedCommand } from './shared-command.ts';
import { timesInTopics } from './topic-times.ts';
import type { KafkaTopics, Opening, Wishes } from './topics.ts';

export interface RouteParts {
  readonly kafka: KafkaClient;
  readonly topics: KafkaTopics;
  readonly open: OpenTables<Opening>;
  readonly command: SharedCommand;
  /**
   * Exchanges a one-time code (`ticket`) for a login to the console. The code is in the link that `explore` opens in
   * the browser. Returns the console's URL, which includes the access token only if the code is right and has not been
   * used before.
   */
  redeem(ticket: string | undefined): string;
}

export const enterPath = '/explore/enter';

const wishNames = ['keyFormat', 'valueFormat', 'rows', 'since', 'types', 'newestSchema'] as const;
const json = 'application/json; charset=utf-8';

const text: Parameter<string | undefined> = {
  description: '',
  schema: { type: 'string' },
  read: (latin1) => Buffer.from(latin1, 'latin1').toString(),
};
const topicQuery = new Query({ topic: text });

/** Returns everything in which the HTTP server of `bitacora explore` differs from that of a node. */
export function exploreVariant(parts: RouteParts, valueBytesMax: number): Variant {
  const adapted = Object.entries(nodeRoutes).map(([path, route]) => [
    path,
    Object.fromEntries(Object.entries(route).map(([method, each]) => [method, adapt(path, each, parts.open)])),
  ]);
  const routes = { ...Object.fromEntries(adapted), ...exploreRoutes(parts) };
  return { mode: 'explore', routes, valueBytesMax, hasShortWay: false };
}

/** Returns a node's operation as `explore` serves it. */
function adapt(path: string, original: Operation, open: RouteParts['open']): Operation {
  // The health pages need a login, because they reveal topic names, and no orchestrator or peer reads them.
  if (path.startsWith('/health/')) return { ...original, needs: 'login' };
  const { findTable } = original;
  if (findTable === undefined) return original;
  return {
    ...original,
    findTable(tables, values) {
      const table = findTable(tables, values);
      open.use(table.name);
      return table;
    },
  };
}

/**
 * Returns the routes that `bitacora explore` adds to a node's API for the console. docs/contributors/NODE-API.md
 * describes them.
 */
function exploreRoutes({ kafka, topics, open, command, redeem }: RouteParts): Routes {
  const described = (id: string, summary: string, mediaType = json) =>
    ({ id, summary, needs: 'login', returns: { mediaType, statuses: { 200: summary } }, errors: [] }) as const;
  return {
    '/explore/topics': {
      GET: operation({
        ...described('topics', 'Lists the topics.'),
        query: new Query({}),
        handle: async (call) => send(call, json, JSON.stringify(await topics.list())),
      }),
    },
    '/explore/table': {
      PUT: operation({
        ...described('openTable', 'Opens a topic as a table.'),
        query: topicQuery,
        body: 'query',
        async handle(call) {
          const topic = topicOf(call);
          const opening = await topics.open(topic, wishesOf(call.body));
          send(call, json, openingJson(topic, opening, topics, open.takeDisplaced()));
        },
      }),
      GET: operation({
        ...described('showTable', 'Tells how a topic was opened.'),
        query: topicQuery,
        handle(call) {
          const topic = topicOf(call);
          const opening = open.about(topic);
          if (opening === undefined) throw new BitacoraError('table_unknown', `The topic "${topic}" is not open.`);
          open.use(topic);
          send(call, json, openingJson(topic, opening, topics, []));
        },
      }),
      DELETE: operation({
        ...described('closeTable', 'Closes a table. Closing one that is not open is not an error.'),
        query: topicQuery,
        async handle(call) {
          const topic = topicOf(call);
          await topics.close(topic);
          send(call, json, JSON.stringify({ table: topic, closed: [topic] }));
        },
      }),
    },
    '/explore/times': {
      GET: operation({
        ...described('times', 'The fields that hold times or dates in some topics.'),
        query: new Query({ topics: text }),
        async handle(call) {
          const names = call.values.topics?.split(',') ?? [];
          const found = await whileWanted(call, ({ signal }) => timesInTopics(open.tables, kafka, names, signal));
          send(call, json, JSON.stringify(found));
        },
      }),
    },
    '/explore/config': {
      GET: operation({
        ...described('config', 'The configuration that serves the open tables.', 'text/yaml'),
        query: new Query({}),
        handle: (call) => send(call, 'text/yaml; charset=utf-8', topics.yaml()),
      }),
    },
    '/explore/command': {
      GET: operation({
        ...described('command', 'The command that explores the same Kafka on another machine.'),
        query: new Query({}),
        handle: (call) => send(call, json, JSON.stringify(command)),
      }),
    },
    [enterPath]: {
      GET: operation({
        ...described('enter', 'Leads the browser that the command has opened to the console.'),
        needs: 'nothing',
        query: new Query({ ticket: text }),
        handle({ api, values, request, response }) {
          const fields = `Location: ${redeem(values.ticket)}\r\nCache-Control: no-store\r\n`;
          api.responses.send(request, response, 303, fields, '');
        },
      }),
    },
  };
}

function send({ api, request, response }: Call, mediaType: string, body: string): void {
  const fields = `Content-Type: ${mediaType}\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n`;
  api.responses.send(request, response, 200, fields, body);
}

function topicOf({ values: { topic = '' } }: Call<{ readonly topic: string | undefined }>): string {
  if (/^[\w.-]{1,249}$/.test(topic)) return topic;
  throw invalid('"topic" must be the name of a topic: 1 to 249 of A-Z a-z 0-9 . _ -');
}

/**
 * Parses the settings in a request to open a topic. They have the same meaning as in CONFIG_FILE. A setting that is
 * null counts as left out.
 */
function wishesOf(body: Buffer | undefined): Wishes {
  if (body === undefined || body.length === 0) return {};
  const members = memberTexts(objectInBody(body, '{"rows":"records"}'), wishNames, 'the body');
  const wishes = [...members]
    .filter(([, member]) => member !== 'null')
    .map(([name, member]) => {
      const given: unknown = JSON.parse(member);
      if (name === 'types') return [name, typesIn(given)];
      if (name === 'newestSchema') {
        if (typeof given !== 'boolean') throw invalid(`"${name}" must be true or false.`);
        return [name, given];
      }
      const { type } = tableOptions[name as (typeof wishNames)[number]];
      const value = typeof given === 'string' ? type.parse(given) : undefined;
      if (value === undefined) throw invalid(`"${name}" must be a string: ${type.label}.`);
      return [name, name === 'since' ? { text: given, ms: value } : value];
    });
  return Object.fromEntries(wishes);
}

function typesIn(given: unknown): TypeList {
  if (typeof given !== 'object' || Array.isArray(given)) {
    throw invalid('"types" must be an object such as {"ts":"time"}.');
  }
  const problem = typesProblem(given as TypeList);
  if (problem !== undefined) throw invalid(`"types" cannot be used: ${problem}.`);
  return given as TypeList;
}

function openingJson(table: string, opening: Opening, { formats }: KafkaTopics, closed: readonly string[]): string {
  const { settings, since, preview, keyKind, valueKind, sampled, notes } = opening;
  const guess = { keyKind, valueKind, sampled, notes };
  const head = JSON.stringify({ table, settings: { ...settings, since: since?.text }, guess, formats, closed });
  // Splice in the preview's entries as text, because parsing their JSON would round large numbers.
  return `${head.slice(0, -1)},"preview":[${preview.join(',')}]}`;
}
