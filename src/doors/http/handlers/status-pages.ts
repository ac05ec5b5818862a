import type { ServerResponse } from 'node:http';
import type { Member } from '../../../cluster/cluster.ts';
import { protocol } from '../../../cluster/protocol.ts';
import { typeListOf } from '../../../formats/documents/types/types.ts';
import { envelopeRatio } from '../../../formats/formats.ts';
import { retentionEffect } from '../../../kafka/follow/retention.ts';
import { type Copies, topicCopies } from '../../../node/copies.ts';
import type { ClientTables, Need } from '../../../node/tables.ts';
import { knowsOf, prefixesOf, seesStatus } from '../../../runtime/access.ts';
import { unlessAborted } from '../../../runtime/clock.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import { type Trouble, troublesOf } from '../../../runtime/troubles.ts';
import { paced } from '../../../runtime/turns.ts';
import type { TableApi } from '../../../table/api/table-api.ts';
import type { Table } from '../../../table/table.ts';
import { namedTopic } from '../../topic-in-positions.ts';
import { ConsoleQuery, consoleFiles, consolePath, showConsole } from '../console-files.ts';
import type { ApiContext, NodeFacts, Operation, PageResult } from '../operation.ts';
import { Query, strict } from '../parameters.ts';
import { resourceMetadata, resourcePath } from '../protected-resource.ts';

type TableStatus = ReturnType<Table['status']>;
type Show = (api: ApiContext, response: ServerResponse, client: ClientTables, values: unknown) => void | Promise<void>;

function page(
  path: string,
  id: string,
  needs: Need,
  summary: string,
  show: Show,
  result: Partial<PageResult> = {},
  query: Query = new Query({}),
) {
  const handle: Operation['handle'] = ({ api, tables, response, values }) =>
    show(api, response.setHeader('Cache-Control', 'no-cache'), tables, values);
  const returns = { mediaType: 'application/json', statuses: { 200: summary }, ...result };
  const operation: Operation = { id, summary, needs, query, returns, errors: [], handle };
  return { [path]: { GET: operation } };
}

function sendJson(response: ServerResponse, json: object | string, status = 200): void {
  const body = typeof json === 'string' ? json : JSON.stringify(json);
  response.writeHead(status, {
    'Content-Type': 'application/json; charset=utf-8',
    'Content-Length': Buffer.byteLength(body),
  });
  response.end(body);
}

/**
 * The routes for health, status and the console. Each names the permission that it needs, and `nothing` makes it
 * public. A page is public for one of two reasons: orchestrators or other nodes must read it without a login, or it has
 * the same content in every installation.
 */
export const pages = {
  // This page ignores the state of Kafka, so that an orchestrator does not restart nodes during a Kafka outage.
  ...page(
    '/health/live',
    'liveness',
    'nothing',
    'Whether the process responds.',
    (_served, response) => {
      sendJson(response, { status: 'live' });
    },
    { schema: 'Liveness' },
  ),
  ...page(
    '/health/ready',
    'readiness',
    'nothing',
    'Whether the node has caught up with Kafka and keeps up.',
    (api, response, _client, values) => showReady(api, response, (values as { strict?: boolean }).strict),
    {
      schema: 'Readiness',
      statuses: { 200: 'Ready.', 503: 'Not ready, and why.' },
    },
    new Query({ strict }),
  ),
  // This page needs no login, because "bitacora doctor" must read it without a token. That command gets the addresses
  // of nodes from Kafka. Such an address could be forged, so sending a token there would be unsafe.
  ...page(
    '/health/node',
    'nodeFacts',
    'nothing',
    'Version, settings and memory of the node, for “bitacora doctor”.',
    showNode,
    { schema: 'NodeFacts' },
  ),
  // This page needs no login for the same reason. It is no part of /health/ready, which every other node polls.
  ...page(
    '/health/troubles',
    'troubles',
    'nothing',
    'What is wrong with the node, and what to do about it.',
    (api, response) => {
      sendJson(response, { troubles: troublesIn(api) });
    },
    { schema: 'Troubles' },
  ),
  // This page needs no login, because the node does the look-ups itself, and reports only whether they have worked.
  ...page(
    '/health/copies',
    'copies',
    'nothing',
    'The age of the node’s copies, and the outcome of a look-up in each, for “bitacora status”.',
    showCopies,
    { schema: 'Copies' },
  ),
  ...page('/metrics', 'metrics', 'status', 'Metrics in Prometheus’ text format.', showMetrics, {
    mediaType: 'text/plain',
  }),
  ...page('/tables', 'tables', 'login', 'The tables of this node: state, size, and how current they are.', showTables, {
    schema: 'Tables',
  }),
  ...page('/cluster', 'cluster', 'status', 'The nodes of the cluster, as this one knows them.', showCluster, {
    schema: 'Cluster',
  }),
  ...page(
    resourcePath,
    'identityProviders',
    'nothing',
    'The identity providers of this node (RFC 9728).',
    (api, response) => {
      sendJson(response, resourceMetadata(api, response.req, ''));
    },
    { schema: 'IdentityProviders' },
  ),
  ...page(
    `${resourcePath}/mcp`,
    'agentIdentityProviders',
    'nothing',
    'The identity providers for agents.',
    (api, response) => {
      sendJson(response, resourceMetadata(api, response.req, '/mcp'));
    },
    { schema: 'IdentityProviders' },
  ),
  ...page('/openapi.json', 'openapi', 'nothing', 'This document.', ({ openApi }, response) => {
    sendJson(response, openApi());
  }),
  ...page(
    '/',
    'console',
    'nothing',
    'The console in a browser; for other clients, a list of requests.',
    showConsole,
    { mediaType: 'text/html' },
    new ConsoleQuery({}),
  ),
  ...Object.assign(
    {},
    ...consoleFiles.map((name) =>
      page(`${consolePath}${name}`, name, 'nothing', 'A file of the console.', showConsole),
    ),
  ),
};

function troublesIn({ facts, tables }: ApiContext): readonly Trouble[] {
  return facts.troubles?.() ?? troublesOf(tables.all);
}

function showReady(api: ApiContext, response: ServerResponse, isStrict = true): void {
  const { tables, cluster, identity, mode, isShuttingDown } = api;
  const { state, ready, reason, partitions, lagMs, ageMs, logAnswers, splitKeys } = tables.status();
  const whyNotComplete = isStrict && ready ? tables.whyNotComplete() : undefined;
  const failsOnlyStrictly = whyNotComplete !== undefined && !isShuttingDown();
  const serves = ready && whyNotComplete === undefined && !isShuttingDown();
  const swaps = tables.all.flatMap(({ name }) => {
    const swap = tables.changes.swapOf(name);
    return swap === undefined ? [] : [{ table: name, topic: swap.topic, state: swap.state, reason: swap.reason }];
  });
  const stopped = tables.all.flatMap(({ name, writes }) => {
    const reason = writes.isReadOnly ? undefined : tables.changes.whyNoWrites(name);
    return reason === undefined ? [] : [{ table: name, reason }];
  });
  if (!serves) response.setHeader('Retry-After', '1');
  const shown = {
    status: serves ? 'ready' : 'not ready',
    mode,
    node: identity.id,
    instance: identity.instance,
    state: isShuttingDown() ? 'draining' : state,
    reason: isShuttingDown() ? 'the node is shutting down' : (whyNotComplete ?? reason),
    // Other nodes go on using a node that fails only the strict check.
    readyUnlessStrict: failsOnlyStrictly || undefined,
    hint: failsOnlyStrictly ? 'Only the strict check fails. With strict=false, this page ignores it.' : undefined,
    lagMs: Math.round(lagMs),
    ageMs,
    logAnswers,
    partitions,
    splitKeys,
    writeProtocol: protocol,
    heartbeatsThrottled: cluster.isThrottled || undefined,
    readOnly: tables.all.every(({ writes }) => writes.isReadOnly) || undefined,
    tables: Object.fromEntries(tables.all.map((table) => [table.name, readinessOf(table, tables)])),
    swaps: swaps.length === 0 ? undefined : swaps,
    writesStopped: stopped.length === 0 ? undefined : stopped,
    ...partsOf(api),
  };
  sendJson(response, shown, serves ? 200 : 503);
}

/** Returns the part of `/health/ready` that describes one table. Other nodes learn of a swap from it. */
function readinessOf(table: Table, { changes }: ApiContext['tables']) {
  const { name } = table;
  const swapping = changes.swapOf(name) && 'swap_in_progress';
  const { ready, skipped } = table.status();
  const { values, tombstones } = table.store.size;
  return {
    topic: namedTopic(table),
    topicId: table.replica.topic?.topicId,
    clusterId: table.replica.topic?.clusterId,
    next: changes.nextOf(name),
    refuses: table.writes.isReadOnly ? 'read_only' : swapping,
    // These members let "bitacora status" warn, without a login, that a table has no rows because all its records were
    // skipped, for example for lack of a key. With SHARD, that command must know whether every shard is empty, so a
    // node sends `empty` even if it has skipped nothing itself.
    ...((skipped || !table.placement.isWhole) && { skipped, empty: ready && values + tombstones === 0 }),
  };
}

async function showCopies({ tables, cluster, facts }: ApiContext, response: ServerResponse): Promise<void> {
  const topics = await topicCopies(tables);
  const peers = cluster.members().filter((member) => responds(member) && member.state !== 'draining').length;
  sendJson(response, { ageMaxMs: facts.readyLagMaxMs, peers, topics } satisfies Copies);
}

function responds({ state }: Member): boolean {
  return !['unreachable', 'misaddressed', 'foreign', 'unknown'].includes(state);
}

async function showNode({ tables, cluster, facts }: ApiContext, response: ServerResponse): Promise<void> {
  // Wait at most a second for split keys. In a very large table, the search continues, and a later request gets its
  // result.
  await unlessAborted(Promise.all(tables.all.map(({ splitKeys }) => splitKeys.find())), AbortSignal.timeout(1_000));
  const split = tables.all.flatMap(({ topic, splitKeys: { examples } }) =>
    examples.length > 0 ? [[topic, examples]] : [],
  );
  const { version, settings, maxMessageBytes, memory } = facts;
  const members = cluster.members();
  const reachable = members.filter(responds);
  const better = tables.all.flatMap(({ topic, samples: { betterFormats } }) =>
    betterFormats === undefined ? [] : [[topic, betterFormats]],
  );
  const ratios = tables.all.flatMap((table) => {
    const ratio = envelopeRatio(table.format, table.samples.values);
    return ratio === undefined ? [] : [[table.topic, ratio]];
  });
  const shown: NodeFacts = {
    version,
    settings,
    maxMessageBytes,
    memory: { usedBytes: memory.usedBytes, maxBytes: memory.bytesMax },
    peers: { known: members.length, reachable: reachable.length },
    tables: Object.fromEntries(
      tables.all.flatMap(({ topic, partitioning }) => (partitioning === undefined ? [] : [[topic, partitioning]])),
    ),
    ownership: Object.fromEntries(tables.all.map((table) => [table.topic, table.writes.ownership])),
    ...(split.length > 0 && { splitExamples: Object.fromEntries(split) }),
    ...(better.length > 0 && { betterFormats: Object.fromEntries(better) }),
    ...(ratios.length > 0 && { envelopeRatios: Object.fromEntries(ratios) }),
  };
  sendJson(response, shown);
}

/** Returns the members of `/health/ready` from which other nodes learn which partitions this node keeps. */
function partsOf({ tables: { announced }, cluster: { shard } }: ApiContext) {
  const heldOf = ({ placement, strayMark, isBuilding }: Table) => ({
    whole: placement.isWhole,
    strays: strayMark,
    building: isBuilding || undefined,
  });
  const held = Object.fromEntries(announced.map((table) => [table.topic, heldOf(table)]));
  return shard === undefined ? { held } : { held, shard: String(shard), replicas: shard.replicas };
}

/**
 * The members of a table's description that only clients with the right `status` may see. All are undefined, so
 * spreading this object removes them.
 */
const withoutStatus = Object.fromEntries(
  [
    'topic',
    'reason',
    'lagMs',
    'ageMs',
    'logAnswers',
    'progress',
    'ownership',
    'hiddenOffsets',
    'retention',
    'swap',
  ].map((name) => [name, undefined]),
);

async function showTables(api: ApiContext, response: ServerResponse, client: ClientTables): Promise<void> {
  const { tables, mode } = api;
  const pace = paced();
  const { entry } = client.client ?? {};
  const known = tables.all.filter(({ name }) => knowsOf(entry, name));
  const shown = known.map(async (table) => {
    const own = client.named(table.name, 'login');
    const status = table.status();
    const { state, ready, reason, lagMs, logAnswers, splitKeys, startedFrom, progress, retention, skipped } = status;
    const memoryBytes = Object.values(table.store.memory).reduce((sum: number, bytes: number) => sum + bytes, 0);
    const columns = table.columns?.all.map(({ path, isBuilt, bytes }) => ({
      field: path.name,
      complete: isBuilt,
      bytes,
    }));
    const isPartial = own.rights.shown.hidesRows || !seesStatus(entry);
    const indexes = table.indexes?.all.length ? table.indexes.status : undefined;
    const sizeMax = table.sizeLimit.bytesMax;
    const keys = await own.scans.rowCount();
    // Let other requests run between tables, because sampling rows for the `timeFields` of many tables could stall the
    // node.
    const turn = pace();
    if (turn !== undefined) await turn;
    const json = JSON.stringify({
      table: table.name,
      topic: namedTopic(table),
      format: table.format.names,
      ...(table.format.hasRecords && { rows: 'records', completeSince: table.completeSince }),
      ...(table.format.keep && { keep: 'rows', keepFields: table.format.keep.fields }),
      keepWhere: table.format.keep?.where,
      maxAgeMs: table.store.maxAgeMs,
      types: typeListOf(table.format.value.types),
      newestSchema: table.format.versions?.fills || undefined,
      readOnly: table.writes.isReadOnly || undefined,
      divided: !table.placement.isWhole || undefined,
      state,
      ready,
      reason,
      keys,
      ...own.queries.timeFields,
      // Omit these members for a client with partial rights, because they reveal facts about rows that it may not read.
      ...(!isPartial && { splitKeys, memoryBytes, skipped }),
      ...(!isPartial && sizeMax !== undefined && { sizeMax, sizeBytes: table.sizeLimit.usedBytes }),
      lagMs: Math.round(lagMs),
      ageMs: status.ageMs,
      logAnswers,
      progress,
      ownership: table.writes.ownership,
      hiddenOffsets: status.hiddenOffsets,
      startedFrom: isPartial ? undefined : startedFrom,
      retention: retention && { ...retention, effect: retentionEffect(retention) },
      indexes: isPartial ? indexes?.map(({ fields, state }) => ({ fields, state })) : indexes,
      // Omit the columns for a client with partial rights, because their fields reveal what other clients query.
      columns: isPartial || !columns?.length ? undefined : columns,
      rights: own.rights.summary,
      swap: tables.changes.swapOf(table.name),
      betterFormats: isPartial ? undefined : table.samples.betterFormats,
      ...(!seesStatus(entry) && withoutStatus),
    });
    // Splice in the relations as text, because parsing their JSON would round the numbers in their filters.
    const { relations } = own.queries;
    return relations ? `${json.slice(0, -1)},"relations":${relations}}` : json;
  });
  const allViews = tables.views.map((name) => client.named(name, 'login'));
  const views = allViews.filter(({ rights }) => rights.mayRead || rights.mayQueryLog);
  const lackingClaims = allViews
    .filter((view) => !view.rights.mayRead && (!entry || prefixesOf(entry, 'read', view.name).length > 0))
    .map(({ name }) => name);
  const viewed = views.map((view) => [view, tables.find(view.tableName)] as const);
  const described = await Promise.all(shown);
  // Describe the views one at a time and not in parallel, because each runs a query.
  const statuses = new Map<Table, TableStatus>();
  for (const [view, table] of viewed) {
    const status = getOrAdd(statuses, table, () => table.status());
    described.push(await viewJson(view, table, status));
    await pace();
  }
  const head = (mode ? `"mode":"${mode}",` : '') + (seesStatus(entry) ? '' : '"status":false,');
  const troubles = seesStatus(entry) ? troublesIn(api).filter((each) => maySee(client, each)) : [];
  const tail = troubles.length === 0 ? '' : `,"troubles":${JSON.stringify(troubles)}`;
  const leftOut = lackingClaims.length === 0 ? '' : `,"viewsLackingClaims":${JSON.stringify(lackingClaims)}`;
  const demo = api.facts.demo === undefined ? '' : `,"demo":${JSON.stringify(api.facts.demo)}`;
  sendJson(response, `{${head}"tables":[${described}]${leftOut}${tail}${demo}}`);
}

/**
 * Whether a client with the right `status` sees the trouble. An empty table is a fact about rows, so the client must be
 * able to read all of them.
 */
function maySee(client: ClientTables, { code, table }: Trouble): boolean {
  return code !== 'table_empty' || !client.named(table, 'login').rights.shown.hidesRows;
}

/**
 * Returns the description of a view in `/tables`, which looks like that of a read-only table. It reveals nothing about
 * rows or fields that the view hides.
 */
async function viewJson(own: TableApi, table: Table, { state, ready }: TableStatus): Promise<string> {
  const { view, format, queries } = own;
  const times = ready && own.rights.mayRead ? await queries.timeFieldsOfView() : { timeFields: [] };
  const types = Object.entries(typeListOf(table.format.value.types) ?? {}).filter(([field]) => view!.shows(field));
  return JSON.stringify({
    table: own.name,
    view: true,
    log: view!.settings.log || undefined,
    fields: view!.shown.names,
    topic: namedTopic(own),
    format: format.names,
    ...(format.hasRecords && { rows: 'records', completeSince: table.completeSince }),
    ...(types.length > 0 && { types: Object.fromEntries(types) }),
    hasClaims: view!.hasClaims || undefined,
    readOnly: true,
    divided: !table.placement.isWhole || undefined,
    state,
    ready,
    ...times,
    rights: own.rights.summary,
    relations: own.rights.mayRead ? queries.relations && JSON.parse(queries.relations) : undefined,
  });
}

function showCluster(
  { tables, cluster, identity, clock, isShuttingDown }: ApiContext,
  response: ServerResponse,
  client: ClientTables,
): void {
  const { state, ready, partitions, lagMs, ageMs, logAnswers, splitKeys } = tables.status();
  const isPartial = tables.all.some(({ name }) => client.named(name, 'login').rights.shown.hidesRows);
  const own = isShuttingDown() ? { state: 'draining', ready: false } : { state, ready };
  const shard = cluster.shard?.toString();
  const self = { id: identity.id, url: cluster.ownUrl, ...own, partitions, lagMs, ageMs, logAnswers, splitKeys, shard };
  const members = [{ ...self, lastSeenMs: clock.nowMs() }, ...cluster.members()];
  sendJson(response, {
    members: members.map(
      ({ id, url, state, ready, partitions, lagMs, ageMs, logAnswers, splitKeys, shard, lastSeenMs }) => ({
        id,
        url,
        self: id === identity.id,
        state,
        ready,
        lagMs: lagMs === undefined ? undefined : Math.round(lagMs),
        ageMs,
        logAnswers,
        lastSeen: lastSeenMs,
        splitKeys: isPartial ? undefined : splitKeys,
        shard,
        partitions,
      }),
    ),
  });
}

async function showMetrics({ metrics }: ApiContext, response: ServerResponse): Promise<void> {
  response.setHeader('Content-Type', metrics.contentType);
  response.end(await metrics.text());
}
