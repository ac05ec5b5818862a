import { expect } from 'chai';
import { ask } from '../../../../support/clients/http-client.ts';
import { type ConnectNode, connectNode, type Pair, wrapped } from '../../../../support/samples/connect-records.ts';

const J = JSON.stringify;
const numbered = (...values: (object | string)[]): Pair[] =>
  values.map((value, i) => [String(i + 1), typeof value === 'string' ? value : J(value)]);

describe('rows of other databases, and other envelopes', () => {
  let table: ConnectNode;
  afterEach(() => table.node.stop());

  const shown = async (key: string) => {
    const answer = await table.get(key);
    return answer.status === 200 ? (answer.json().decodeError ?? answer.json().value) : answer.status;
  };

  /** Without an index and with one. */
  async function expectKeys(fields: string[], cases: [query: object, keys: string][]): Promise<void> {
    for (const indexed of [[], fields]) {
      await table.index(...indexed);
      for (const [query, keys] of cases) expect(await table.keys(query), J([query, indexed])).to.equal(keys);
    }
  }

  describe('MongoDB', () => {
    const event = (after: string | null, op = 'c') => J({ before: null, after, source: { connector: 'mongodb' }, op });
    const oid = '65f0aa11bb22cc33dd44ee55';

    it('compares extended JSON as what it stands for', async () => {
      const first = `{"_id": {"$oid": "${oid}"},"at": {"$date": 1772359200000},"n": {"$numberLong": "9007199254740993"}}`;
      const second = '{"at": {"$date": {"$numberLong": "-1"}},"n": {"$numberDecimal": "9.5"},"x": -Infinity}';
      table = await connectNode(numbered(event(first), event(second), event('{"at": "2026-03-01T11:00","n": 10}')));
      expect(await shown('1')).to.deep.equal(JSON.parse(first));
      await expectKeys(
        ['_id', 'at', 'n'],
        [
          [{ where: { _id: oid } }, '1'],
          [{ where: { _id: { $in: [{ $oid: oid.toUpperCase() }, 5] } } }, '1'],
          [{ where: { at: '2026-03-01 10:00+00' } }, '1'],
          [{ where: { at: { $gte: { $date: -1 } } } }, '1,2'],
          [{ where: { at: { $prefix: '2026-03-01T10' } } }, '1'],
          [{ where: { at: { $contains: '59.999Z' } } }, '2'],
          [{ where: { at: { $contains: '9000' } } }, ''],
          [{ where: { n: { $gt: { $numberLong: '9007199254740992' } } } }, '1'],
          [{ where: { x: { $lt: 0 } } }, '2'],
          [{ sort: ['n'] }, '2,3,1'],
        ],
      );
    });

    for (const hasSchema of [true, false]) {
      it(`finds a document by its id, with keys that have ${hasSchema ? 'a' : 'no'} schema`, async () => {
        const keyOf = (id: string) => (hasSchema ? wrapped([{ field: 'id', type: 'string' }], J({ id })) : J({ id }));
        const ids = [`{"$oid": "${oid}"}`, '"sku-1"', '7', '"7"', '{"$numberLong": "8"}'];
        table = await connectNode(ids.map((id, n) => [keyOf(id), event(J({ n }))]));
        const texts = [oid, `{"$oid":"${oid}"}`, 'sku-1', '7', J({ id: '"7"' }), '8', 'sku-2'];
        const found = await Promise.all(texts.map(shown));
        expect(found).to.deep.equal([...[0, 0, 1, 2, 3, 4].map((n) => ({ n })), 404]);
      });
    }

    it('finds an id in any script, and one that is a double', async () => {
      const ids = {
        コーヒー: '"コ\\u30fcヒ\\u30fc"',
        नमस्ते: '"नमस\\u094dत\\u0947"',
        'hot🔥 €': '"hot\\ud83d\\udd25 €"',
        '𠮷\n"': '"\\ud842\\udfb7\\n\\""',
        42: '42.0',
        10000000: '1.0E7',
        '-12345678.5': '-1.23456785E7',
        '0.0005': '5.0E-4',
        7: '"7"',
        '7.0': '7.0',
      };
      table = await connectNode(Object.values(ids).map((id) => [J({ id }), event(J({ id }))]));
      for (const [text, id] of Object.entries(ids)) expect(await shown(text), text).to.deep.equal({ id });
      expect(await shown('042')).to.equal(404);
    });

    it('says why an update has no document', async () => {
      table = await connectNode([...numbered(event('{"n": 1}')), ...numbered(event(null, 'u'))]);
      expect(await shown('1')).to.include('capture.mode=change_streams_update_full');
      expect(await table.query({})).to.deep.include({ entries: [], notJson: 1 });
    });
  });

  it("reads Flink's events, and takes no row for an event", async () => {
    const audit = (op: string) => ({ id: 1, source: 'web', op, before: 'old', after: null });
    const flink = [
      { before: null, after: { n: 1 }, op: 'c' },
      { before: { n: 2 }, after: null, op: 'd' },
    ];
    table = await connectNode(numbered(...flink, audit('u'), audit('d')));
    expect(await Promise.all(['1', '2', '3', '4'].map(shown))).to.deep.equal([{ n: 1 }, 404, audit('u'), audit('d')]);
  });

  it('leaves records out that are no rows, and counts them', async () => {
    const source = { connector: 'postgresql' };
    const others = [
      { ts_ms: 1 },
      { source, op: 't' },
      { op: 'm', source, message: { prefix: 'a' } },
      { source, ddl: 'DROP TABLE t', tableChanges: [] },
      { status: 'END', id: '7', event_count: 1, data_collections: [] },
    ];
    table = await connectNode(numbered({ id: 1, ts_ms: 1, ddl: 'text' }, ...others));
    expect(await table.keys({})).to.equal('1');
    expect(table.node.table.store.size.values).to.equal(1);
    expect(await table.node.metrics.text()).to.match(/result="not_a_row"\} 5$/m);
  });

  it('names the envelopes that it does not read', async () => {
    const envelopes = {
      Maxwell: { database: 'shop', table: 't', type: 'delete', ts: 1, data: { id: 1 } },
      Canal: { database: 'shop', table: 't', type: 'DELETE', isDdl: false, data: [{ id: '1' }] },
      GoldenGate: { table: 't', op_type: 'D', op_ts: '', before: { id: 1 } },
      DMS: { data: { id: 1 }, metadata: { operation: 'delete', 'record-type': 'data' } },
      MongoDB: { operationType: 'delete', documentKey: { _id: 1 } },
      CloudEvents: { specversion: '1.0', iodebeziumop: 'd', data: {} },
    };
    table = await connectNode(numbered(...Object.values(envelopes)));
    for (const [i, name] of Object.keys(envelopes).entries()) expect(await shown(String(i + 1))).to.include(name);
    expect(await table.keys({})).to.equal('');
  });

  it('follows paths into JSON columns and outbox payloads, which stay text', async () => {
    const attrs = [
      '{"color": "red", "parts": [{"n": 2}, {"n": 9}]}',
      '\n{"color": "blue", "parts": [{"n": 5}]}',
      '{no',
    ];
    table = await connectNode(numbered(...attrs.map((attrs) => ({ attrs })), J('{"attrs":{"color":"green"}}')));
    expect(await shown('1')).to.deep.equal({ attrs: attrs[0] });
    await expectKeys(
      ['attrs.color', 'attrs.parts.n', 'attrs'],
      [
        [{ where: { 'attrs.color': { $in: ['red', 'green'] } } }, '1,4'],
        [{ where: { 'attrs.color': 'blue' } }, '2'],
        [{ where: { 'attrs.parts.n': { $gt: 6 } } }, '1'],
        [{ where: { attrs: { $prefix: '{' } } }, '1,3'],
        [{ sort: ['attrs.color'] }, '3,2,4,1'],
        [{ sort: ['-attrs.parts.n', 'attrs'] }, '1,2,3,4'],
      ],
    );
    const { entries } = await table.query({ fields: ['attrs.color'] });
    expect(entries.map(({ value }) => value)).to.deep.equal(
      ['red', 'blue', undefined, 'green'].map((color) => (color ? { attrs: { color } } : {})),
    );
  });

  it('finds fields that have a dot in their name', async () => {
    const rows = [
      { 'a.b': 3, 'Order no.': 7 },
      { a: { b: 2 }, 'a.b': 9 },
      { a: 5, 'a.b': 1 },
    ];
    table = await connectNode(numbered(...rows));
    await expectKeys(
      ['a.b', 'Order no.'],
      [
        [{ where: { 'a.b': { $lte: 3 } } }, '1,2,3'],
        [{ where: { 'Order no.': 7 } }, '1'],
        [{ sort: ['a.b'] }, '3,2,1'],
        [{ sort: ['a.c', '-a.b'] }, '1,2,3'],
      ],
    );
    expect((await table.query({ fields: ['a.b'], limit: 1 })).entries[0]!.value).to.deep.equal({ 'a.b': 3 });
  });

  it('compares times alike with an index, also where the type of a column has changed', async () => {
    const row = (name: string, type: string, json: string) =>
      wrapped([{ field: 'at', type, name: `io.debezium.time.${name}` }], `{"at":${json}}`);
    const zoned = (text: string) => row('ZonedTimestamp', 'string', J(text));
    const rows = [
      row('Date', 'int32', '20513'),
      row('Timestamp', 'int64', '1772359200000'),
      zoned('2026-03-01T23:30:00-02:00'),
    ];
    table = await connectNode(numbered(...rows, zoned('infinity'), zoned('-infinity'), { at: '2026-03-01 soon' }));
    await expectKeys(
      ['at'],
      [
        [{ where: { at: '2026-03-01' } }, '1'],
        [{ where: { at: { $gte: '2027' } } }, '4'],
        [{ where: { at: { $gt: '2026-03-01', $lt: '2026-03-02' } } }, '2,6'],
        [{ where: { at: { $gte: '2026-03-02 01:00+00' } }, sort: ['-at'] }, '4,3'],
        [{ where: { at: { $lte: '2026-03-01T12:00+0200' } }, sort: ['at'] }, '5,1,6,2'],
        [{ where: { at: { $gte: '2026-03-01T10', $lt: '2026-03-01T11' } } }, '2'],
        [{ where: { at: { $lt: 'yesterday' } } }, '6'],
        [{ where: { at: { $prefix: '2026-03-01T' } } }, '2,3'],
      ],
    );
  });

  for (const [name, type, stored] of [
    ['ZonedTimestamp', 'string', ['"2026-03-01T10:00:00.000000Z"', '"2026-03-01T10:00:00.500000Z"', '"infinity"']],
    ['MicroTimestamp', 'int64', ['1772359200000000', '1772359200500000', '9223372036825200000']],
  ] as const) {
    it(`finds a key that is a ${name} however it is written`, async () => {
      const fields = [{ field: 'at', type, name: `io.debezium.time.${name}` }];
      table = await connectNode(stored.map((at, n) => [wrapped(fields, `{"at":${at}}`), J({ n })]));
      for (const text of ['2026-03-01T10:00:00Z', '2026-03-01 11:00+01', '{"at":"2026-03-01 10:00"}']) {
        expect(await shown(text), text).to.deep.equal({ n: 0 });
      }
      const scan = await ask(table.node, 'GET', `/rpc/scan?from=${encodeURIComponent('2026-03-01 11:00:00.1+01')}`);
      const entries = scan.json().entries as { key: string; value: object }[];
      expect(entries.map(({ value }) => value)).to.deep.equal([{ n: 1 }, { n: 2 }]);
      for (const { key, value } of entries) expect(await shown(key)).to.deep.equal(value);
    });
  }

  const numbersFrom = async (bound: string) => {
    const scan = await ask(table.node, 'GET', `/rpc/scan?from=${encodeURIComponent(bound)}`);
    return (scan.json().entries as { value: { n: number } }[]).map(({ value }) => value.n);
  };

  for (const [name, stored] of [
    ['IsoDate', '2026-03-01Z'],
    ['IsoTimestamp', '2026-03-01T00:00:00'],
  ]) {
    it(`finds the ${name} key ${stored}`, async () => {
      const fields = [{ field: 'at', type: 'string', name: `io.debezium.time.${name}` }];
      table = await connectNode([[wrapped(fields, J({ at: stored })), J({ n: 1 })]]);
      for (const text of [stored!, '2026-03-01', '2026-03-01 01:00+01']) {
        expect(await shown(text), text).to.deep.equal({ n: 1 });
      }
    });
  }

  it('takes a time for the first field of a key as a bound', async () => {
    const fields = [
      { field: 'at', type: 'string', name: 'io.debezium.time.ZonedTimestamp' },
      { field: 'n', type: 'int32' },
    ];
    const times = ['09', '10', '11'].map((hour) => `2026-03-01T${hour}:00:00.000000Z`);
    table = await connectNode(times.map((at, n) => [wrapped(fields, J({ at, n })), J({ n })]));
    for (const bound of [J({ at: times[1] }), times[1]!, '2026-03-01 11:00+01']) {
      expect(await numbersFrom(bound), bound).to.deep.equal([1, 2]);
    }
  });

  it('fills no default into a key', async () => {
    const fields = [
      { field: 'a', type: 'int32' },
      { field: 'b', type: 'int32', default: 5 },
    ];
    table = await connectNode([null, 1, 5].map((b, n) => [wrapped(fields, J({ a: 1, b })), J({ n })]));
    expect(await shown('{"a":1,"b":null}')).to.deep.equal({ n: 0 });
    expect(await numbersFrom('{"a":1}')).to.deep.equal([0, 1, 2]);
  });

  it("writes nothing at which Connect's converter throws", async () => {
    const map = (field: string, type: string) => ({
      field,
      type: 'map',
      optional: true,
      keys: { type },
      values: { type: 'string' },
    });
    const time = { field: 'opens', type: 'int32', optional: true, name: 'org.apache.kafka.connect.data.Time' };
    const fields = [
      { field: 'stock', type: 'int32', default: 5 },
      map('byNumber', 'int32'),
      map('byText', 'string'),
      time,
    ];
    table = await connectNode(numbered(wrapped(fields, '{"stock":7}')), 'connect');
    const whole = wrapped([{ field: 'id', type: 'int32' }], '{"id":null}');
    for (const body of ['{"byNumber":{"1":"a"}}', '{"byText":[["a","b"]]}', '{"opens":86400001}', whole]) {
      expect((await table.put('1', body)).status, body).to.equal(422);
    }
    expect((await table.put('1', '{"byNumber":[[1,"a"]]}')).status).to.equal(200);
    expect(await shown('1')).to.deep.equal({ stock: 5, byNumber: [[1, 'a']], byText: null, opens: null });
  });
});
