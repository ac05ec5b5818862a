import { posix } from 'node:path';
import { expect } from 'chai';
import { importsOf, readJson, sourceFiles } from './sources.ts';

/**
 * Which module (first folder under src) may import which, besides itself and `runtime`. docs/ARCHITECTURE.md has the
 * same table.
 */
const modules: Readonly<Record<string, readonly string[]>> = {
  runtime: [],
  formats: [],
  store: [],
  console: ['query', 'formats', 'web'],
  web: [],
  kafka: [],
  query: ['formats'],
  broker: ['kafka'],
  client: ['query', 'formats', 'web', 'kafka'],
  table: ['store', 'kafka', 'query', 'formats'],
  cluster: ['table', 'kafka'],
  sql: ['table', 'query', 'formats'],
  embed: ['table', 'kafka', 'query', 'formats', 'store'],
  node: ['sql', 'cluster', 'table', 'query', 'formats', 'kafka', 'store'],
  doors: ['node', 'sql', 'cluster', 'table', 'client', 'query', 'formats', 'kafka', 'store'],
  server: ['doors', 'node', 'sql', 'cluster', 'table', 'query', 'formats', 'kafka', 'store', 'broker'],
  cli: ['server', 'node', 'broker', 'client', 'cluster', 'embed', 'kafka', 'store', 'query', 'formats'],
};

/**
 * The files by which other modules may enter each one. A name that ends in a slash is a folder, and the empty name
 * allows all files.
 */
const entrances: Readonly<Record<string, readonly string[]>> = {
  runtime: [''],
  query: [''],
  formats: [
    'decimals.ts',
    'formats.ts',
    'encodings/gzip.ts',
    'kept/kept-fields.ts',
    'kept/row-note.ts',
    'kept/json-columns.ts',
    'declared.ts',
    'format.ts',
    'registry.ts',
    'schema-id.ts',
    'glue.ts',
    'set-fields.ts',
    'id-headers.ts',
    'edit.ts',
    'json/',
    'fields/',
    'vectors/',
    'numbers.ts',
    'avro/',
    'codec.ts',
    'key-values.ts',
    'sort-text.ts',
    'documents/',
    'records/',
    'guess/',
    'csv.ts',
    'packed-rows.ts',
    'text-of-json.ts',
    'times/',
    'connect/advice.ts',
    'versions/seen-schemas.ts',
    'connect/mongodb.ts',
  ],
  store: [
    'store.ts',
    'arena-store.ts',
    'chunk-arena.ts',
    'copies.ts',
    'key-hash.ts',
    'entry-layout.ts',
    'expiry.ts',
    'snapshot/',
    'share.ts',
    'key-run.ts',
    'shared-reader.ts',
    'sorted-texts.ts',
    'rows.ts',
    'id-set.ts',
    'value-spans.ts',
    'paged-uint32.ts',
    'packing/pack-rules.ts',
    'listeners.ts',
  ],
  kafka: [
    'fresh-answer.ts',
    'admin.ts',
    'create-topic.ts',
    'client.ts',
    'log.ts',
    'options.ts',
    'partitioner.ts',
    'transactions.ts',
    'follow/',
    'protocol/',
    'connection/brokers.ts',
    'connection/client-error.ts',
    'cluster-state.ts',
    'kafkajs-client.ts',
    'connection/diagnosis.ts',
    'read/single-fetch.ts',
    'read/stretch.ts',
    'read/unreadable-batch.ts',
    'read/all-keys.ts',
    'read/lease.ts',
    'read/partition-reader.ts',
    'read/patience.ts',
    'read/read-ahead.ts',
    'connection/throttles.ts',
    'write/writer.ts',
    'write/produce-lanes.ts',
    'write/transactional-writer.ts',
    'side-topic.ts',
    'origin.ts',
    'login/settings.ts',
    'rights.ts',
    'topic-changes.ts',
    'groups.ts',
    'settings/kafka-options.ts',
    'settings/kafka-connection.ts',
    'settings/renewal.ts',
    'read/newest-records.ts',
  ],
  broker: ['broker.ts', 'local-broker.ts', 'hosted-broker.ts', 'config.ts', 'options.ts'],
  client: ['client.ts', 'wire/'],
  table: [
    'table.ts',
    'open-table.ts',
    'homes.ts',
    'peers.ts',
    'consistency.ts',
    'topic-id.ts',
    'slices.ts',
    'placement.ts',
    'stray-keys.ts',
    'api/log-state.ts',
    'api/table-api.ts',
    'feed/vector-batch.ts',
    'log/log-query.ts',
    'log/plan.ts',
    'key-limits.ts',
    'memory/memory-budget.ts',
    'records/record-row.ts',
    'write/side-topic.ts',
    'write/write-checks.ts',
    'write/written-key.ts',
    'protocol/operation.ts',
    'protocol/ending.ts',
    'protocol/records.ts',
    'protocol/side-records.ts',
    'protocol/old-records.ts',
    'replica/resume.ts',
    'replica/snapshot-guard.ts',
  ],
  cluster: [
    'cluster.ts',
    'health.ts',
    'peer.ts',
    'peer-answer.ts',
    'peer-http.ts',
    'protocol.ts',
    'node-facts.ts',
    'owner-calls.ts',
    'holder-calls.ts',
    'lookup-calls.ts',
    'signature.ts',
    'membership/',
  ],
  sql: ['service.ts', 'limits.ts', 'notice.ts', 'sql-error.ts', 'statement.ts', 'encoded-rows.ts', 'binary-forms.ts'],
  embed: ['embed.ts', 'streams/saved-positions.ts'],
  web: ['types.ts', 'error.ts', 'own-writes.ts', 'topic-ids.ts'],
  node: [''],
  doors: [''],
  server: [
    'node.ts',
    'config/',
    'guess/',
    'memory-plan.ts',
    'sizing/',
    'topic-load.ts',
    'topic-rules.ts',
    'key-problem.ts',
    'time-range.ts',
    'explore/explorer.ts',
    'explore/hint.ts',
    'explore/local-log.ts',
    'explore/local-sql.ts',
    'explore/mcp-stdio.ts',
  ],
  cli: ['dispatch.ts', 'command-loaders.ts', 'print/output.ts'],
};

/**
 * The files and folders of src/table, lowest first. Each may import only those before it. docs/ARCHITECTURE.md has the
 * same order.
 */
const tableParts = [
  'key-limits.ts',
  'slices.ts',
  'steps.ts',
  'row-bytes.ts',
  'consistency.ts',
  'topic-id.ts',
  'view.ts',
  'kind.ts',
  'stable-holders.ts',
  'placement.ts',
  'stray-keys.ts',
  'split-keys.ts',
  'memory',
  'protocol',
  'homes.ts',
  'peers.ts',
  'parts.ts',
  'samples.ts',
  'shown-value.ts',
  'index',
  'watch',
  'records',
  'replica',
  'read',
  'write',
  'keys',
  'columns',
  'execute',
  'history',
  'log',
  'table.ts',
  'past',
  'shard',
  'open-table.ts',
  'rights.ts',
  'include',
  'query-page.ts',
  'live',
  'feed',
  'api',
];

/**
 * Packages that one place alone knows, so that another can take its place there. Node.js' own are free unless named.
 */
const packages: Readonly<Record<string, readonly string[]>> = {
  kafkajs: [
    'src/kafka/kafkajs-client.ts',
    'src/kafka/login/for-kafkajs.ts',
    'src/cli/kafka/',
    'src/embed/streams/group-member.ts',
  ],
  express: ['src/doors/http/'],
  accepts: ['src/doors/http/'],
  avsc: ['src/doors/avro/', 'src/client/', 'src/formats/avro/'],
  protobufjs: ['src/formats/protobuf/'],
  '@cfworker/json-schema': ['src/formats/json-schema.ts'],
  '@msgpack/msgpack': ['src/formats/encodings/msgpack.ts'],
  '@modelcontextprotocol/server': ['src/doors/mcp/', 'src/server/explore/mcp-stdio.ts'],
  cborg: ['src/formats/encodings/cbor.ts'],
  jose: ['src/runtime/logins/verify.ts'],
  oauth4webapi: ['src/console/login/provider.ts'],
  papaparse: ['src/cli/data/row-files/csv-parsers.ts'],
  pino: ['src/runtime/logger.ts'],
  re2js: ['src/broker/groups/consumer/topic-pattern.ts'],
  'prom-client': ['src/runtime/metrics.ts'],
  '@opentelemetry/api': ['src/runtime/tracing.ts'],
  '@opentelemetry/exporter-trace-otlp-proto': ['src/runtime/tracing.ts'],
  '@opentelemetry/resources': ['src/runtime/tracing.ts'],
  '@opentelemetry/sdk-trace-node': ['src/runtime/tracing.ts'],
  'wasmoon-lua5.1': ['src/doors/redis/lua/machine.ts'],
  ws: ['src/doors/http/transport/live-socket.ts'],
  yaml: ['src/runtime/options/yaml-file.ts'],
  snappy: ['src/kafka/protocol/'],
  'lz4-napi': ['src/kafka/protocol/'],
  zstddec: ['src/kafka/protocol/'],
  '@node-rs/crc32': ['src/runtime/crc32c.ts'],
};

/** These optional packages are loaded only in a SQL process. */
const sqlPackages: Readonly<Record<string, readonly string[]>> = {
  '@duckdb/node-api': ['src/sql/duckdb.ts', 'src/sql/copy/', 'src/sql/dialect/'],
  '@electric-sql/pglite': ['src/sql/catalogue/'],
  'libpg-query': ['src/sql/routing/', 'src/sql/child/engine.ts'],
};

/** Decided by their arguments alone: no clock, no disk, no socket of Node.js. */
const pure = [
  'src/store/arena-store.ts',
  'src/store/sweeper.ts',
  'src/table/replica/apply.ts',
  'src/table/replica/resume.ts',
  'src/table/read/lookup.ts',
  'src/kafka/follow/kept-past.ts',
  'src/kafka/follow/topic-guard.ts',
  'src/kafka/follow/lag.ts',
  'src/kafka/follow/lineage.ts',
  'src/kafka/read/batch-columns.ts',
  'src/kafka/read/fetched-batches.ts',
  'src/kafka/read/transaction-filter.ts',
  'src/cluster/membership/log-topic/claim.ts',
  'src/cluster/membership/log-topic/roster.ts',
  'src/broker/txn/transaction-log.ts',
  'src/broker/txn/transaction-state.ts',
  'src/broker/txn/transaction.ts',
  'src/broker/groups/members.ts',
  'src/broker/groups/group.ts',
];

/**
 * The circles that are left if imports of types count too. A circle is a largest group of files in which each reaches
 * every other by imports. Its name lists the folders of its files, and the number is the most files that it may have.
 * To untie a circle, move the shared type into the lower file.
 */
const circlesOfTypes: Readonly<Record<string, number>> = {};

/** Files beside the modules: what people run and import. */
const entries = ['src/cli.ts'];

const files = sourceFiles('src');
const roomOf = (path: string): string | undefined => /^src\/([^/]+)\//.exec(path)?.[1];

describe('imports in src', () => {
  it('are all seen, however they are written', () => {
    const text = [
      "import { a } from './a.ts';",
      "import type { B } from '../b/b.ts';",
      "import c, { type C } from 'c';",
      "import * as d from 'd';",
      "import './e.ts';",
      'import {',
      '  f,',
      '  type F,',
      "} from './f.ts';",
      "export { g } from './g.ts';",
      "export * from './h.ts';",
      "export type { I } from './i.ts';",
      "const later = () => import('./j.ts');",
      "const old = require('k');",
      "/** import { l } from './l.ts'; */",
      "// import { m } from './m.ts';",
      "export const text = 'from';",
    ].join('\n');
    const seen = importsOf('src/x/x.ts', text);
    expect(seen.map(({ specifier }) => specifier)).to.have.members([
      './a.ts',
      '../b/b.ts',
      'c',
      'd',
      './e.ts',
      './f.ts',
      './g.ts',
      './h.ts',
      './i.ts',
      './j.ts',
      'k',
    ]);
    expect(seen.filter(({ typeOnly }) => typeOnly).map(({ target }) => target)).to.have.members([
      'src/b/b.ts',
      'src/x/i.ts',
    ]);
  });

  it('have a table in which no room is above itself', () => {
    const above = (room: string, path: readonly string[]): string[] =>
      path.includes(room)
        ? [[...path, room].join(' > ')]
        : (modules[room] ?? []).flatMap((next) => above(next, [...path, room]));
    expect(Object.keys(modules).flatMap((room) => above(room, []))).to.deep.equal([]);
    for (const below of Object.values(modules)) for (const name of below) expect(modules).to.have.property(name);
  });

  it('are of rooms that the table names: only programs stand beside them', () => {
    expect(files.length).to.be.greaterThan(20);
    const strangers = files.filter(({ path }) => !entries.includes(path) && !((roomOf(path) ?? '') in modules));
    expect(strangers.map(({ path }) => path)).to.deep.equal([]);
  });

  it('go down only', () => {
    const upward = files
      .filter(({ path }) => !entries.includes(path))
      .flatMap(({ path, imports }) =>
        imports
          .filter(({ target }) => target !== undefined && !isBelow(path, target))
          .map(({ target }) => `${path} imports ${target}`),
      );
    expect(upward).to.deep.equal([]);
  });

  it('go down only among the parts of table, types included', () => {
    const partOf = (path: string | undefined): string => /^src\/table\/([^/]+)/.exec(path ?? '')?.[1] ?? '';
    const own = files.filter(({ path }) => roomOf(path) === 'table');
    expect([...new Set(own.map(({ path }) => partOf(path)))]).to.have.members(tableParts);
    const upward = own.flatMap(({ path, imports }) =>
      imports
        .filter(({ target }) => tableParts.indexOf(partOf(target)) > tableParts.indexOf(partOf(path)))
        .map(({ target }) => `${path} imports ${target}`),
    );
    expect(upward).to.deep.equal([]);
  });

  it('enter a module by one of its entrances', () => {
    const entered = files.flatMap(({ path, imports }) =>
      imports.flatMap(({ target }) => (target !== undefined && roomOf(target) !== roomOf(path) ? [target] : [])),
    );
    const isEntrance = (target: string): boolean => {
      const [, module = '', file = ''] = /^src\/([^/]+)\/(.+)$/.exec(target) ?? [];
      return (entrances[module] ?? []).some((name) => file === name || (/^$|\/$/.test(name) && file.startsWith(name)));
    };
    expect(entered.length).to.be.greaterThan(100);
    expect([...new Set(entered.filter((target) => !isEntrance(target)))]).to.deep.equal([]);
  });

  it('name files that are there, with their extension', () => {
    const paths = new Set(files.map(({ path }) => path));
    const targets = files.flatMap(({ imports }) => imports.flatMap(({ target }) => target ?? []));
    expect(targets.filter((target) => !paths.has(target))).to.deep.equal([]);
  });

  it('make no circle, types aside', () => {
    const next = new Map(
      files.map(({ path, imports }) => [
        path,
        imports.filter(({ typeOnly }) => !typeOnly).flatMap(({ target }) => target ?? []),
      ]),
    );
    const done = new Set<string>();
    const circles: string[] = [];
    const walk = (path: string, trail: readonly string[]): void => {
      if (trail.includes(path)) circles.push([...trail.slice(trail.indexOf(path)), path].join(' > '));
      else if (!done.has(path)) {
        for (const target of next.get(path) ?? []) walk(target, [...trail, path]);
        done.add(path);
      }
    };
    for (const { path } of files) walk(path, []);
    expect(circles).to.deep.equal([]);
  });

  it('make only the known circles if types count', () => {
    const next = new Map(files.map(({ path, imports }) => [path, imports.flatMap(({ target }) => target ?? [])]));
    const circles = circlesIn(next);
    const nameOf = (circle: readonly string[]): string =>
      [...new Set(circle.map((path) => posix.dirname(path).replace('src/', '')))].sort().join(' ');
    const tooLarge = circles.filter((circle) => circle.length > (circlesOfTypes[nameOf(circle)] ?? 0));
    expect(tooLarge, `a circle is new or has grown: ${JSON.stringify(tooLarge)}`).to.deep.equal([]);
    expect(circles.map(nameOf), 'each circle is listed once').to.have.members(Object.keys(circlesOfTypes));
  });

  it('are in one circle if their files reach each other', () => {
    const next = { a: ['b'], b: ['c', 'a'], c: ['a', 'd'], d: ['e'], e: ['d', 'f'], f: [], g: ['a'] };
    expect(circlesIn(new Map(Object.entries(next))).map((circle) => circle.join(''))).to.deep.equal(['abc', 'de']);
  });

  it('keep each package to its place', () => {
    const astray = files.flatMap(({ path, imports }) =>
      imports
        .filter(({ specifier, target }) => target === undefined && !specifier.startsWith('node:'))
        .filter(
          ({ specifier }) =>
            !({ ...packages, ...sqlPackages }[packageOf(specifier)] ?? []).some((place) => path.startsWith(place)),
        )
        .map(({ specifier }) => `${path} imports ${specifier}`),
    );
    expect(astray).to.deep.equal([]);
  });

  it('let a node start without the packages that few nodes need', () => {
    const loaded = new Set(['src/cli.ts', 'src/server/node.ts', 'src/broker/worker.ts']);
    const packagesLoaded = new Set<string>();
    // The set grows meanwhile.
    for (const path of loaded) {
      const imports = files.find((file) => file.path === path)!.imports;
      for (const { specifier, target, typeOnly, isCall } of imports) {
        if (typeOnly || isCall || specifier.startsWith('node:')) continue;
        if (target === undefined) packagesLoaded.add(packageOf(specifier));
        else loaded.add(target);
      }
    }
    expect([...packagesLoaded]).to.include('pino');
    expect([...packagesLoaded]).not.to.include.oneOf([
      'express',
      'accepts',
      'avsc',
      'prom-client',
      'jose',
      'kafkajs',
      'ws',
      'papaparse',
      '@modelcontextprotocol/server',
      '@msgpack/msgpack',
      'cborg',
      're2js',
      'protobufjs',
      'snappy',
      'lz4-napi',
      'yaml',
    ]);
  });

  it('lead to the packages of SQL only from the program of a SQL process', () => {
    const packagesFrom = (...programs: string[]): string[] => {
      const loaded = new Set(programs);
      const importsIn = (path: string) =>
        files.find((file) => file.path === path)!.imports.filter(({ typeOnly }) => !typeOnly);
      // The set grows meanwhile.
      for (const path of loaded) for (const { target } of importsIn(path)) if (target !== undefined) loaded.add(target);
      const names = [...loaded].flatMap((path) => importsIn(path).map(({ specifier }) => packageOf(specifier)));
      return [...new Set(names)].filter((name) => name in sqlPackages);
    };
    expect(packagesFrom('src/sql/child.ts')).to.have.members(Object.keys(sqlPackages));
    expect(packagesFrom('src/cli.ts', 'src/server/node.ts', 'src/embed/embed.ts')).to.deep.equal([]);
  });

  it('lead to the finder of spellings only where a table is made, and where its keys are gathered from parts', () => {
    const mayUseIt = /^src\/(kafka\/|table\/(keys\/|shard\/|table\.ts|execute\/held-answers\.ts))/;
    const users = files.filter(({ text }) => /\.finder\b|\{ finder \}/.test(text)).map(({ path }) => path);
    expect(users.filter((path) => !mayUseIt.test(path))).to.deep.equal([]);
  });

  it('are why each package is a dependency', () => {
    const used = new Set(files.flatMap(({ imports }) => imports.map(({ specifier }) => packageOf(specifier))));
    const declared = Object.keys(readJson('package.json').dependencies as object);
    expect(declared).to.have.members(Object.keys(packages));
    expect(declared.filter((name) => !used.has(name))).to.deep.equal([]);
  });

  it('bring nothing of Node.js into what is decided by its arguments', () => {
    for (const place of pure) {
      expect(
        files.some(({ path }) => path.startsWith(place)),
        place,
      ).to.equal(true);
    }
    const impure = files
      .filter(({ path }) => pure.some((place) => path.startsWith(place)))
      .filter(({ imports }) => imports.some(({ specifier }) => specifier.startsWith('node:')));
    expect(impure.map(({ path }) => path)).to.deep.equal([]);
  });
});

/** Returns the largest groups of files in which each reaches every other. `next` has the imports of each file. */
function circlesIn(next: ReadonlyMap<string, readonly string[]>): string[][] {
  const reached = new Map<string, Set<string>>();
  for (const [path, targets] of next) {
    const found = new Set(targets);
    // The set grows meanwhile.
    for (const each of found) for (const target of next.get(each) ?? []) found.add(target);
    reached.set(path, found);
  }
  return [...reached].flatMap(([path, found]) => {
    const circle = [...found].filter((other) => reached.get(other)?.has(path)).sort();
    return circle[0] === path ? [circle] : [];
  });
}

/** `@scope/name/file.js` is of `@scope/name`. */
function packageOf(specifier: string): string {
  return /^(@[^/]+\/)?[^/]+/.exec(specifier)?.[0] ?? '';
}

function isBelow(path: string, target: string): boolean {
  const room = roomOf(path);
  const other = roomOf(target);
  return (
    other !== undefined && (room === other || ((other === 'runtime' || modules[room ?? '']?.includes(other)) ?? false))
  );
}
