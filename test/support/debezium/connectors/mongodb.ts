import {
  Binary,
  BSON,
  BSONRegExp,
  type Collection,
  Decimal128,
  type Document,
  Double,
  Long,
  MaxKey,
  MinKey,
  MongoClient,
  ObjectId,
  Timestamp,
  UUID,
} from 'mongodb';
import { Mongod } from '../../judges/mongod.ts';
import type { Random } from '../../protocol/mutations.ts';
import { until } from '../../until.ts';
import { doubles, longDecimals, longs, prices, words } from './columns.ts';
import { type Answered, type Answers, type Database, lastNote, type Row, type Source } from './database.ts';
import { type Change, planChanges, valueIn } from './plan.ts';
import { type Constant, type Field, type Filter, forNode, questionsAbout } from './questions.ts';
import { cut, moments, writtenNear } from './times.ts';

type Make = (random: Random) => Constant<unknown>;
type Things = Collection<{ _id: string }>;

const dateOf = (utc: string): Date => new Date(`${cut(utc, 3).replace(' ', 'T')}Z`);
const farDates = ['+010000-01-01T00:00:00.000Z', '-000043-03-15T10:00:00.000Z', '9999-12-31T00:00:00.000Z'];
const hexes = [
  '65f0aa11bb22cc33dd44ee55',
  '65f0aa11bb22cc33dd44ee56',
  '000000000000000000000001',
  'ff0000000000000000000000',
];
const long = (text: string): Long => Long.fromString(text);
const decimal = (text: string): Decimal128 => Decimal128.fromString(text);

/** The values of each field of the documents. */
const values: Readonly<Record<string, readonly unknown[]>> = {
  text: words,
  int: [0, -2147483648, 2147483647, 9, 10, null],
  long: longs.map(long),
  double: doubles.map((text) => new Double(Number(text))),
  decimal: [...prices, '1E+3', '19.90'].map(decimal),
  longDecimal: longDecimals.map(decimal),
  number: [9, long('10'), new Double(9.5), decimal('9.50'), long('9007199254740993'), decimal('-1'), new Double(10)],
  notFinite: [1, Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, decimal('NaN'), decimal('-Infinity')],
  boolean: [true, false, null],
  date: moments.map(dateOf),
  farDate: [...farDates.map((text) => new Date(text)), dateOf(moments[0]!)],
  owner: hexes.map((hex) => new ObjectId(hex)),
  mixed: [null, 7, 'lamp', { a: 1 }, true, new ObjectId(hexes[0]), dateOf(moments[0]!), 'zoo'],
  nested: [
    { city: 'Lugo', size: { w: long('10') }, since: dateOf(moments[0]!) },
    { city: 'Vigo', size: { w: decimal('9.5') }, since: dateOf(moments[3]!) },
    { size: { w: -1 } },
    {},
  ],
  tags: [[], ['new', 'sale'], ['sale']],
  items: [
    [],
    [
      { price: decimal('19.99'), at: dateOf(moments[0]!) },
      { price: decimal('100'), at: dateOf(moments[7]!) },
    ],
    [{ price: decimal('9.5'), at: dateOf(moments[5]!) }],
  ],
  other: [
    new Binary(Buffer.from([0, 255])),
    new UUID('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'),
    new BSONRegExp('^a', 'i'),
    new Timestamp({ t: 1772359200, i: 1 }),
    new MinKey(),
    new MaxKey(),
  ],
};

function plainOf(some: readonly unknown[]): Make {
  return (random) => {
    const native = random.pick(some);
    return { json: JSON.stringify(native), native };
  };
}

/** People write a bare constant, or copy the extended JSON from a document. */
function extendedOf(texts: readonly string[], name: string, nativeOf: (text: string) => unknown): Make {
  return (random) => {
    const text = random.pick(texts);
    const bare = name === '$oid' ? `"${text}"` : text;
    return { json: random.below(3) > 0 ? bare : `{"${name}":"${text}"}`, native: nativeOf(text) };
  };
}

const date: Make = (random) => {
  const { text, utc } = writtenNear(cut(random.pick(moments), 3), random);
  const native = dateOf(utc);
  const extended = [`{"$date":${native.getTime()}}`, `{"$date":"${native.toISOString()}"}`];
  return { json: random.below(4) > 0 ? `"${text}"` : random.pick(extended), native };
};
const farDate: Make = (random) => {
  const text = random.pick(farDates);
  return random.below(2) === 0 ? date(random) : { json: `"${text}"`, native: new Date(text) };
};
const decimals = (texts: readonly string[]): Make => extendedOf(texts, '$numberDecimal', decimal);

const fixedCount = Math.max(...Object.values(values).map(({ length }) => length));
/** ObjectIds, strings, longs and ints in turn. */
const ids = Array.from({ length: 2 * fixedCount + 16 }, (_, slot) => {
  const hex = `65f0aa11bb22cc33dd44ee${slot + 10}`;
  const digits = String(9007199254740993n + BigInt(slot));
  return [
    { native: new ObjectId(hex), json: `"${hex}"`, keys: [hex, `{"$oid":"${hex}"}`] },
    { native: `sku "${slot}" ñ`, json: JSON.stringify(`sku "${slot}" ñ`), keys: [`sku "${slot}" ñ`] },
    { native: long(digits), json: digits, keys: [digits, `{"$numberLong":"${digits}"}`] },
    { native: slot, json: String(slot), keys: [String(slot)] },
  ][slot % 4]!;
});

const fields: readonly Field<unknown>[] = [
  { name: '_id', constant: (random) => random.pick(ids), isUnordered: true, isUnsorted: true },
  { name: 'text', constant: plainOf(words) },
  { name: 'int', constant: plainOf([0, 9, 10, 9.5, 2147483647]) },
  { name: 'long', constant: extendedOf(longs, '$numberLong', long) },
  { name: 'double', constant: plainOf(doubles.map(Number)) },
  { name: 'decimal', constant: decimals([...prices, '1000']) },
  { name: 'longDecimal', constant: decimals(longDecimals) },
  { name: 'number', constant: decimals(['9', '9.5', '10', '9007199254740992', '9007199254740993']) },
  { name: 'notFinite' },
  { name: 'boolean', constant: plainOf([true, false]) },
  { name: 'date', constant: date },
  { name: 'farDate', constant: farDate },
  { name: 'owner', constant: extendedOf(hexes, '$oid', (hex) => new ObjectId(hex)) },
  { name: 'mixed' },
  { name: 'nested.city', constant: plainOf(['Lugo', 'Vigo', 'M']) },
  { name: 'nested.size.w', constant: decimals(['10', '9.5', '0']) },
  { name: 'nested.since', constant: date },
  { name: 'tags', constant: plainOf(['new', 'sale']), isUnsorted: true },
  { name: 'items.price', constant: decimals(prices) },
  { name: 'items.at', constant: date, isUnsorted: true },
];

function bsonOf(filter: Filter<unknown>): Document {
  if ('filters' in filter) return { [filter.op]: filter.filters.map(bsonOf) };
  if (filter.op === 'null') return { [filter.field]: null };
  const natives = filter.constants.map(({ native }) => native);
  return { [filter.field]: { [filter.op]: filter.op.endsWith('in') ? natives : natives[0] } };
}

async function apply(things: Things, change: Change, random: Random, updated: Set<number>): Promise<void> {
  const key = (slot: number) => ({ _id: ids[slot]!.native as string });
  const picked = Object.entries(values).map(([name, some]) => [name, valueIn(change, some, random)] as const);
  const note = change.op === 'insert' && change.isLast ? lastNote : `change ${random.next()}`;
  const present = { note, ...Object.fromEntries(picked.filter(([, value]) => value !== undefined)) };
  const insert = (slot: number) => things.insertOne({ ...key(slot), id: slot, ...present } as { _id: string });
  updated.delete(change.slot);
  if (change.op === 'insert') await insert(change.slot);
  else if (change.op !== 'update') await things.deleteOne(key(change.slot));
  else if (random.below(3) === 0) await things.replaceOne(key(change.slot), { id: change.slot, ...present });
  else {
    const absent = picked.filter(([, value]) => value === undefined).map(([name]) => [name, true]);
    await things.updateOne(key(change.slot), { $set: present, $unset: Object.fromEntries(absent) });
    updated.add(change.slot);
  }
  if (change.op === 'move') await insert(change.to);
}

async function answersOf(things: Things, random: Random, updated: ReadonlySet<number>): Promise<Answers> {
  const documents: Document[] = await things.find({}, { promoteValues: false, bsonRegExp: true }).toArray();
  const rows = documents.map((document) => {
    const id = Number(document.id);
    return {
      id,
      keys: ids[id]!.keys,
      row: BSON.EJSON.serialize(document, { relaxed: false }),
      isUpdated: updated.has(id),
    };
  });
  const questions: Answered[] = [];
  for (const question of questionsAbout(fields, 220, random)) {
    const filter = question.filter ? bsonOf(question.filter) : {};
    const sort = question.sort.map((name): [string, 1 | -1] =>
      name.startsWith('-') ? [name.slice(1), -1] : [name, 1],
    );
    const found: Document[] = await things.find(filter).sort(sort).toArray();
    const asked = BSON.EJSON.stringify({ filter, sort }, { relaxed: false });
    questions.push({ ...forNode(question), asked, ids: found.map(({ id }) => id) });
  }
  const absentKeys = ids.flatMap(({ keys }, slot) => (rows.some(({ id }) => id === slot) ? [] : keys));
  return { keyField: '_id', rows, absentKeys, questions };
}

async function launch(random: Random): Promise<Source> {
  const mongod = await Mongod.launch(['--replSet', 'test']);
  const client = await MongoClient.connect(mongod.url, { directConnection: true });
  const admin = client.db('admin');
  await admin.command({ replSetInitiate: { _id: 'test', members: [{ _id: 0, host: new URL(mongod.url).host }] } });
  await until(async () => (await admin.command({ hello: 1 })).isWritablePrimary === true);
  const things: Things = client.db('shop').collection('things');
  const plan = planChanges(random, ids.length, fixedCount);
  const updated = new Set<number>();
  const run = async (changes: readonly Change[]): Promise<void> => {
    for (const change of changes) await apply(things, change, random, updated);
  };
  return {
    version: mongod.version,
    namespace: 'shop',
    connector: () => ({
      'connector.class': 'io.debezium.connector.mongodb.MongoDbConnector',
      'mongodb.connection.string': `${mongod.url}/?replicaSet=test`,
    }),
    // A snapshot has whole documents, however they were last changed.
    fill: () => run(plan.beforeSnapshot).then(() => updated.clear()),
    change: () => run(plan.afterSnapshot),
    answers: () => answersOf(things, random, updated),
    stop: () => client.close().finally(() => mongod.stop()),
  };
}

/** Turns the canonical extended JSON of the driver into the older one that Debezium writes. */
function asDebeziumWrites(row: Row): Row {
  return JSON.parse(JSON.stringify(row), (_, value) => {
    const number = Number(value?.$numberInt ?? value?.$numberDouble);
    if (Number.isFinite(number)) return number;
    if (value?.$date) return { $date: Number(value.$date.$numberLong) };
    if (value?.$binary) return { $binary: value.$binary.base64, $type: value.$binary.subType };
    const pattern = value?.$regularExpression;
    return pattern ? { $regex: pattern.pattern, $options: pattern.options } : value;
  });
}

const otherOrder = {
  notFinite: 'NaN is an object in extended JSON, and not the lowest number',
  mixed: 'ObjectIds and dates sort among the texts',
};

export const mongodb: Database = {
  name: 'MongoDB',
  tables: ['things'],
  modes: [
    { name: 'default', settings: {}, otherOrder },
    { name: 'change-streams', settings: { 'capture.mode': 'change_streams' }, otherOrder, lacksUpdates: true },
  ],
  launch,
  comparable: (_, recorded, shown) => [asDebeziumWrites(recorded), shown],
};
