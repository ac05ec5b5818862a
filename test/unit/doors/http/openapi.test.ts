import { Ajv2020 } from 'ajv/dist/2020.js';
import { expect } from 'chai';
import { openApi } from '../../../../src/doors/http/openapi.ts';
import { errorTable } from '../../../../src/runtime/errors.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { startReadyNode, type TestNode, version } from '../../../support/nodes/http-node.ts';

interface Operation {
  readonly operationId: string;
  readonly summary: string;
  readonly parameters?: readonly { name: string; in: string; schema: object }[];
  readonly requestBody?: { content: Readonly<Record<string, { schema: object }>> };
  readonly responses: Readonly<Record<string, { description: string; headers?: object; content?: object }>>;
}

interface Document {
  readonly openapi: string;
  readonly info: { title: string; version: string };
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { schemas: Readonly<Record<string, object>> };
}

/** As far as OpenAPI 3.1.1 goes here: what an object must have and may have, and of which type. */
const header = {
  type: 'object',
  required: ['schema'],
  properties: { description: { type: 'string' }, schema: { type: 'object' } },
  additionalProperties: false,
};
const content = {
  type: 'object',
  propertyNames: { pattern: '^[a-z]+/[a-z0-9.+-]+$' },
  additionalProperties: {
    type: 'object',
    properties: { schema: { type: 'object' } },
    additionalProperties: false,
  },
};
const parameter = {
  type: 'object',
  required: ['name', 'in', 'schema'],
  properties: {
    name: { type: 'string', minLength: 1 },
    in: { enum: ['query', 'header'] },
    style: { enum: ['form'] },
    explode: { type: 'boolean' },
    required: { type: 'boolean' },
    description: { type: 'string' },
    schema: { type: 'object' },
  },
  additionalProperties: false,
};
const operation = {
  type: 'object',
  required: ['operationId', 'summary', 'responses'],
  properties: {
    operationId: { type: 'string', pattern: '^[a-zA-Z]+$' },
    summary: { type: 'string', minLength: 1 },
    parameters: { type: 'array', items: parameter },
    requestBody: {
      type: 'object',
      required: ['content'],
      properties: { description: { type: 'string' }, content, required: { type: 'boolean' } },
      additionalProperties: false,
    },
    responses: {
      type: 'object',
      minProperties: 1,
      propertyNames: { pattern: '^[1-5]\\d\\d$' },
      additionalProperties: {
        type: 'object',
        required: ['description'],
        properties: {
          description: { type: 'string', minLength: 1 },
          headers: { type: 'object', additionalProperties: header },
          content,
        },
        additionalProperties: false,
      },
    },
  },
  additionalProperties: false,
};
const methods = ['get', 'put', 'post', 'delete', 'options', 'head', 'patch', 'trace'];
const documentSchema = {
  type: 'object',
  required: ['openapi', 'info', 'paths', 'components'],
  properties: {
    openapi: { type: 'string', pattern: '^3\\.1\\.\\d+$' },
    info: {
      type: 'object',
      required: ['title', 'version'],
      properties: { title: { type: 'string' }, version: { type: 'string' }, description: { type: 'string' } },
      additionalProperties: false,
    },
    security: {
      type: 'array',
      items: {
        type: 'object',
        propertyNames: { enum: ['basic', 'bearer'] },
        additionalProperties: { type: 'array', maxItems: 0 },
      },
    },
    paths: {
      type: 'object',
      propertyNames: { pattern: '^/' },
      additionalProperties: {
        type: 'object',
        properties: Object.fromEntries(methods.map((method) => [method, operation])),
        additionalProperties: false,
      },
    },
    components: {
      type: 'object',
      required: ['schemas'],
      properties: {
        schemas: { type: 'object', propertyNames: { pattern: '^[a-zA-Z0-9._-]+$' } },
        securitySchemes: {
          type: 'object',
          additionalProperties: {
            type: 'object',
            required: ['type', 'scheme'],
            properties: { type: { const: 'http' }, scheme: { type: 'string' }, description: { type: 'string' } },
            additionalProperties: false,
          },
        },
      },
      additionalProperties: false,
    },
  },
  additionalProperties: false,
};

/** A watch would not end. It refuses this. */
const endless = { headers: { 'Last-Event-ID': 'nonsense' } };

describe('/openapi.json', () => {
  let node: TestNode;
  let document: Document;
  before(async () => {
    node = await startReadyNode({ valueBytesMax: 4321 });
    document = (await ask(node, 'GET', '/openapi.json')).json() as unknown as Document;
  });
  after(() => node.stop());

  const operations = (): [method: string, path: string, operation: Operation][] =>
    Object.entries(document.paths).flatMap(([path, item]) =>
      Object.entries(item).map(([method, described]): [string, string, Operation] => [method, path, described]),
    );

  it('is the description of this version with its limit', () => {
    expect(document).to.deep.equal(JSON.parse(JSON.stringify(openApi(version, 4321))));
    expect(document.info.version).to.equal(version);
    expect(JSON.stringify(document.paths['/rpc']?.put)).to.include('4321');
  });

  it('has the shape of an OpenAPI 3.1 document', () => {
    const ajv = new Ajv2020({ allErrors: true });
    ajv.validate(documentSchema, document);
    expect(ajv.errors).to.equal(null);
  });

  it('has schemas that are JSON Schema 2020-12, as OpenAPI 3.1 wants them', () => {
    const ajv = new Ajv2020({ strict: true, validateSchema: true, formats: { int64: true } });
    const inline = operations().flatMap(([, , { parameters = [] }]) => parameters.map(({ schema }) => schema));
    for (const schema of [...Object.values(document.components.schemas), ...inline]) {
      expect(() => ajv.compile(schema), JSON.stringify(schema)).not.to.throw();
    }
  });

  it('has no untyped body beside a single parameter, whose generated Java client would not compile', () => {
    const bodies = operations()
      .filter(([, , { parameters }]) => parameters?.length === 1)
      .flatMap(([, , { requestBody }]) => Object.values(requestBody?.content ?? {}));
    expect(bodies).not.to.be.empty;
    expect(bodies).not.to.deep.include({ schema: { type: 'object' } });
  });

  it('names each operation once, and each parameter of it once', () => {
    const names = operations().map(([, , { operationId }]) => operationId);
    expect(new Set(names).size).to.equal(names.length);
    for (const [, , { parameters = [] }] of operations()) {
      const placed = parameters.map((entry) => `${entry.in} ${entry.name}`);
      expect(new Set(placed).size).to.equal(placed.length);
    }
  });

  it('refers to nothing that is not there', () => {
    const references = [...JSON.stringify(document).matchAll(/"\$ref":"#\/components\/schemas\/(\w+)"/g)];
    expect(references.length).to.be.greaterThan(0);
    for (const [, name] of references) expect(document.components.schemas).to.have.property(name!);
    expect(JSON.stringify(document).match(/\$ref/g)).to.have.length(references.length);
  });

  it('describes every path and method that is served, and no other', async () => {
    const paths = Object.keys(document.paths);
    const served: string[] = [];
    for (const path of paths) {
      for (const method of methods) {
        const { status, headers } = await ask(node, method.toUpperCase(), path, endless);
        expect(status, `${method} ${path}`).not.to.equal(404);
        if (status !== 405) served.push(`${method} ${path}`);
        else expect(headers.allow).not.to.include(method.toUpperCase());
      }
    }
    // Where only GET is described, HEAD is its shadow (RFC 9110, 9.3.2).
    const described = operations().map(([method, path]) => `${method} ${path}`);
    const onlyGet = paths.filter((path) => document.paths[path]!.get && !document.paths[path]!.head);
    const shadows = onlyGet.map((path) => `head ${path}`);
    expect(served).to.have.members([...described, ...shadows]);
  });

  it('describes the parameters that are taken', async () => {
    const taken: Readonly<Record<string, string>> = {
      key: 'k',
      value: 'v',
      wait: 'logged',
      ttlMs: '1000',
      consistency: 'local',
      prefix: 'p',
      from: 'f',
      to: 't',
      after: 'a',
      limit: '1',
      keysOnly: 'true',
      initial: 'true',
    };
    for (const [method, path, { parameters = [] }] of operations()) {
      if (parameters.length === 0) continue;
      const described = parameters.filter((entry) => entry.in === 'query').map(({ name }) => name);
      for (const [name, value] of Object.entries(taken)) {
        const asked = method === 'head' ? 'GET' : method.toUpperCase();
        const answer = await ask(node, asked, `${path}?${name}=${value}`, endless);
        const unknown = answer.status === 400 && answer.json().code === 'parameter_unknown';
        expect(unknown, `${method} ${path} ${name}`).to.equal(!described.includes(name));
      }
    }
  });

  it('describes the answers as they are', async () => {
    const ajv = new Ajv2020({ strict: false, allErrors: true, formats: { int64: true } });
    const matches = (name: string, value: unknown): void => {
      const closed = { ...document.components.schemas[name], additionalProperties: false };
      ajv.validate(closed, value);
      expect(ajv.errors, JSON.stringify(value)).to.equal(null);
    };
    const headers = { 'Content-Type': 'text/x' };
    for (const [key, value] of [
      ['k', 'v'],
      ['%FF', Buffer.from([0xff])],
    ] as const) {
      matches('Written', (await ask(node, 'PUT', `/rpc?key=${key}&ttlMs=100000`, { body: value, headers })).json());
      const answer = await ask(node, 'GET', `/rpc?key=${key}`);
      matches('Value', answer.json());
      const described = Object.keys(document.paths['/rpc']!.get!.responses['200']!.headers ?? {});
      // Only an old answer states its age.
      const usual = described.filter((name) => name !== 'Bitacora-Stale-Ms');
      for (const name of usual) expect(answer.headers).to.have.property(name.toLowerCase());
    }
    node.log.holdAfter(0);
    matches('Written', (await ask(node, 'DELETE', '/rpc?key=k&wait=logged')).json());
    node.log.release();
    const keys = { body: '{"keys":["/w==","bm9uZQ=="],"keyEncoding":"base64"}' };
    matches('BatchAnswers', (await ask(node, 'POST', '/rpc/batch', keys)).json());
    const pages = {
      Liveness: '/health/live',
      Readiness: '/health/ready',
      NodeFacts: '/health/node',
      Troubles: '/health/troubles',
      Copies: '/health/copies',
      Tables: '/tables',
    };
    for (const [name, path] of Object.entries({ ...pages, Cluster: '/cluster', SlowQueries: '/queries/slow' })) {
      ajv.validate(document.components.schemas[name]!, (await ask(node, 'GET', path)).json());
      expect(ajv.errors, path).to.equal(null);
    }
    for (const path of ['/rpc', '/rpc?key=none', '/nowhere', '/rpc?key=k&x']) {
      matches('Problem', (await ask(node, 'GET', path)).json());
    }
  });

  it('has a schema for every body, and 64 bits for times and offsets', () => {
    for (const [method, path, { responses }] of operations()) {
      for (const { content = {} } of Object.values(responses)) {
        for (const body of Object.values(content)) expect(body, `${method} ${path}`).to.have.property('schema');
      }
    }
    const wide = /"(timestamp|offset|expiresAt|ttlMs)"(,"in":"query"[^{]*|:)\{"type":"integer"[^}]*/g;
    const found = JSON.stringify(document).match(wide)!;
    expect(found).to.have.length.above(10);
    for (const schema of found) expect(schema).to.include('"format":"int64"');
  });

  it('takes what generated clients send for members that are not set', async () => {
    await ask(node, 'PUT', '/rpc?key=row', { body: '{"a":1}' });
    const query = async (members: object) => {
      const body = JSON.stringify({ where: { a: 1 }, ...members });
      return (await ask(node, 'POST', '/rpc/query', { body })).json();
    };
    const unset = { group: {}, sort: [], fields: [], include: null };
    for (const members of [unset, { fields: null }]) {
      expect(await query(members)).to.have.deep.nested.property('entries[0].value', { a: 1 });
    }
    expect(await query({ ...unset, count: true })).to.include({ count: 1 });
    expect(await query({ ...unset, group: { by: ['a'] } })).to.have.deep.property('groups', [{ a: 1 }]);
    expect(await query({ fields: [] })).to.have.deep.nested.property('entries[0].value', {});
    const body = '{"keys":[],"writes":[{"key":"row","value":null,"delete":true,"headers":[]}]}';
    expect((await ask(node, 'POST', '/rpc/batch', { body })).status).to.equal(200);
    expect((await ask(node, 'GET', '/rpc?key=row')).status).to.equal(404);
  });

  it('takes the headers of a record under the name that it describes', async () => {
    const headers = [{ name: 'a', value: '1' }];
    await ask(node, 'PUT', `/rpc?key=h&value=v&record=${encodeURIComponent(JSON.stringify(headers))}`);
    expect((await ask(node, 'GET', '/rpc?key=h&record=true')).json()).to.deep.include({ headers });
    expect((await ask(node, 'GET', '/rpc?key=h&record=true&headers=true')).json().code).to.equal('parameter_repeated');
  });

  it('describes no error under a status that it does not have', () => {
    for (const [method, path, { responses }] of operations()) {
      for (const [status, { description, content = {} }] of Object.entries(responses)) {
        if (!('application/problem+json' in content)) continue;
        const codes = [...description.matchAll(/`(\w+)`/g)].map(([, code]) => code as keyof typeof errorTable);
        expect(codes.length, `${method} ${path} ${status}`).to.be.greaterThan(0);
        for (const code of codes) expect(String(errorTable[code]?.status), code).to.equal(status);
      }
    }
  });
});
