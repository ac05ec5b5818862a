import type { Random } from '../../protocol/mutations.ts';
import { type Include, relations, type Selection, type Where } from './relations.ts';
import { jsonColumn, largeOrder, randomKey, type TableName, tableNames, tables } from './tables.ts';

export interface Question {
  /** The question with every relation spelled out. */
  readonly meaning: Selection;
  /** The member `include` as a client sends it. */
  readonly include: object;
  /** Only a look-up has a key. */
  readonly key?: string;
}

const some = <T>(random: Random, all: readonly T[], countMax: number): T[] => [
  ...new Set(Array.from({ length: 1 + random.below(countMax) }, () => random.pick(all))),
];

const plainColumns = (table: TableName): string[] =>
  Object.keys(tables[table].columns).filter((name) => name !== jsonColumn);

function randomWhere(random: Random, table: TableName): Where {
  const { columns } = tables[table];
  if (jsonColumn in columns && random.below(5) === 0) {
    return { [`${jsonColumn}.weight`]: { [random.pick(['$lt', '$gte'])]: 2 + random.below(6) } };
  }
  const name = random.pick(plainColumns(table));
  const { type, value } = columns[name]!;
  const constant = (): string | number => (type === 'integer' ? Number(value(random)) : value(random));
  const operator = random.pick(['$gt', '$gte', '$lt', '$lte', '$ne', '$ne', '$in']);
  if (operator === '$in') return { [name]: { $in: Array.from({ length: 6 }, constant) } };
  return { [name]: { [operator]: operator === '$ne' && random.below(2) === 0 ? null : constant() } };
}

function randomMembers(random: Random, table: TableName, isList: boolean): Omit<Selection, 'table'> {
  const sort = some(random, plainColumns(table), 2).map((name) => random.pick(['', '-']) + name);
  return {
    ...(random.below(3) === 0 && { where: randomWhere(random, table) }),
    ...(random.below(2) === 0 && { fields: some(random, Object.keys(tables[table].columns), 3) }),
    ...(isList && random.below(4) > 0 && { sort }),
    ...(isList && random.below(3) > 0 && { limit: 1 + random.below(4) }),
  };
}

interface Drawn {
  readonly meaning: Record<string, Include>;
  readonly sent: Record<string, object>;
  /** The same as a list of names, if the relations are taken as they are. */
  readonly names: string[];
}

function randomIncludes(random: Random, table: TableName, onlyNames: boolean, depth: number): Drawn {
  const drawn: Drawn = { meaning: {}, sent: {}, names: [] };
  for (const [name, relation] of some(random, Object.entries(relations[table]), depth === 1 ? 3 : 2)) {
    const members = onlyNames ? {} : randomMembers(random, relation.table, relation.on !== undefined);
    const added = Object.fromEntries(
      Object.entries(members).filter(([member]) => member === 'limit' || !(member in relation)),
    );
    const nested =
      depth === 1 && random.below(3) === 0 ? randomIncludes(random, relation.table, onlyNames, 2) : undefined;
    const isNamed = onlyNames || random.below(3) === 0;
    const as = isNamed ? name : `my_${name}`;
    drawn.meaning[as] = { ...relation, ...added, ...(nested && { include: nested.meaning }) };
    drawn.sent[as] = { ...(!isNamed && relation), ...added, ...(nested && { include: nested.sent }) };
    drawn.names.push(name, ...(nested?.names.map((inner) => `${name}.${inner}`) ?? []));
  }
  return drawn;
}

function randomInclude(random: Random, table: TableName): [meaning: Drawn['meaning'], sent: object] {
  const onlyNames = random.below(5) === 0;
  const { meaning, sent, names } = randomIncludes(random, table, onlyNames, 1);
  return [meaning, onlyNames ? names : sent];
}

export function randomQuery(random: Random): Question {
  const table = random.pick(tableNames);
  const [meaning, include] = randomInclude(random, table);
  const members = { where: randomWhere(random, table), limit: 5, ...randomMembers(random, table, true) };
  return { meaning: { table, ...members, include: meaning }, include };
}

export function randomLookUp(random: Random): Question {
  const table = random.pick(tableNames);
  const [meaning, include] = randomInclude(random, table);
  const parts = Object.entries(
    table === 'orders' && random.below(15) === 0 ? { id: largeOrder } : randomKey(random, table),
  );
  const where = Object.fromEntries(parts.map(([name, value]) => [name, { $eq: value }]));
  const key = parts.length === 1 ? parts[0]![1] : `{${parts.map(([name, value]) => `"${name}":${value}`)}}`;
  return { meaning: { table, where, include: meaning }, include, key };
}
