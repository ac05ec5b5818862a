import { always, type Command, nameOf, ok, oneKey, syntaxError, wrongCount } from '../command.ts';
import { ErrorReply, Pairs, type Reply } from '../resp.ts';
import { type Fields, isHash, wrongType } from './hash-record.ts';
import type { Keyspace } from './keyspace.ts';
import { decimalOf, decimalText, integerOf, sumOf } from './numbers.ts';
import { scanOptionsOf } from './scan-options.ts';

type Args = readonly Buffer[];

const notAnInteger = new ErrorReply('ERR hash value is not an integer');
const notAFloat = new ErrorReply('ERR hash value is not a float');
/**
 * HRANDFIELD with a negative count may ask for up to this many fields. That is about as many as one HMGET can ask for.
 */
const drawsMax = 10_000;
const writes = { needs: 'write', keys: oneKey } as const;

export const hashCommands: readonly Command[] = [
  fieldReader('hget', (value) => value ?? null),
  reader('hmget', -3, valuesOf),
  reader('hgetall', 2, (fields) => new Map(fields.names.map((name) => [name, fields.get(name)!]))),
  reader('hkeys', 2, (fields) => fields.names),
  reader('hvals', 2, (fields) => fields.names.map((name) => fields.get(name)!)),
  reader('hlen', 2, (fields) => fields.size),
  fieldReader('hexists', (value) => Number(value !== undefined)),
  fieldReader('hstrlen', (value) => value?.length ?? 0),
  { name: 'hscan', arity: -3, needs: 'read', keys: oneKey, readsFields: true, apply: hscan },
  { name: 'hrandfield', arity: -2, needs: 'read', keys: oneKey, readsFields: true, apply: hrandfield },
  { name: 'hset', arity: -4, ...writes, isWriteOnly: always, apply: (keys, args) => hset(keys, args, 'hset') },
  { name: 'hmset', arity: -4, ...writes, isWriteOnly: always, apply: hmset },
  { name: 'hsetnx', arity: 4, ...writes, isWriteOnly: always, apply: hsetnx },
  { name: 'hdel', arity: -3, ...writes, isWriteOnly: always, apply: hdel },
  { name: 'hincrby', arity: 4, ...writes, apply: hincrby },
  { name: 'hincrbyfloat', arity: 4, ...writes, apply: hincrbyfloat },
];

function reader(name: string, arity: number, reply: (fields: Fields, names: readonly string[]) => Reply): Command {
  const apply = (keys: Keyspace, args: Args): Reply => reply(keys.fields(args[0]!), textsOf(args));
  return { name, arity, needs: 'read', keys: oneKey, readsFields: true, apply };
}

function fieldReader(name: string, reply: (value: string | undefined) => Reply): Command {
  const apply = (keys: Keyspace, args: Args): Reply => reply(keys.field(args[0]!, args[1]!.toString('latin1')));
  return { name, arity: 3, needs: 'read', keys: oneKey, readsFields: true, apply };
}

function valuesOf(fields: Fields, names: readonly string[]): Reply[] {
  // Decode each field only once. A request may name one large field many times, and a separate copy for each would take
  // much memory.
  const values = new Map([...new Set(names)].map((name) => [name, fields.get(name) ?? null]));
  return names.map((name) => values.get(name) ?? null);
}

/** Returns the arguments after the key, as strings. */
function textsOf(args: Args): string[] {
  return args.slice(1).map((arg) => arg.toString('latin1'));
}

/** Runs HSCAN. It returns all matching fields in one page, as Redis does for a small hash. */
function hscan(keys: Keyspace, [key, cursor, ...options]: Args): Reply {
  if (!/^[+-]?\d*$/.test(cursor!.toString('latin1'))) return new ErrorReply('ERR invalid cursor');
  const fields = keys.fields(key!);
  if (fields.size === 0) return ['0', []];
  const { glob } = scanOptionsOf(options, false);
  const found: string[] = [];
  for (const name of fields.names) if (glob?.matches(name) ?? true) found.push(name, fields.get(name)!);
  return ['0', found];
}

/** Runs HRANDFIELD. With a negative count, it may return a field several times. */
function hrandfield(keys: Keyspace, [key, countText, ...options]: Args): Reply {
  const count = countText === undefined ? 1 : Number(integerOf(countText));
  if (options.length > 1 || options.some((option) => nameOf(option) !== 'withvalues')) return syntaxError;
  if (count < -drawsMax) {
    return new ErrorReply(`ERR value is out of range: a negative count may go down to -${drawsMax}`);
  }
  const fields = keys.fields(key!);
  const left = fields.names;
  const drawn: string[] = [];
  while (drawn.length < Math.abs(count) && left.length > 0) {
    const at = Math.floor(Math.random() * left.length);
    drawn.push(left[at]!);
    if (count < 0) continue;
    left[at] = left.at(-1)!;
    left.pop();
  }
  if (countText === undefined) return drawn[0] ?? null;
  if (options.length === 0) return drawn;
  const values = valuesOf(fields, drawn);
  return Pairs.from(drawn.flatMap((name, i) => [name, values[i]!]));
}

/**
 * Returns the fields of a hash that a command will change. Throws `wrongType` if the value is not marked as a hash,
 * even if it is a JSON object.
 */
function fieldsToChange(keys: Keyspace, key: Buffer): Fields {
  const item = keys.get(key);
  if (item !== undefined && !isHash(item)) throw wrongType;
  return keys.fields(key);
}

function hset(keys: Keyspace, args: Args, name: string): number {
  if (args.length % 2 === 0) throw wrongCount(name);
  const fields = fieldsToChange(keys, args[0]!);
  const { size } = fields;
  const texts = textsOf(args);
  for (let i = 0; i < texts.length; i += 2) fields.set(texts[i]!, texts[i + 1]!);
  keys.keepFields(args[0]!);
  return fields.size - size;
}

function hmset(keys: Keyspace, args: Args): Reply {
  hset(keys, args, 'hmset');
  return ok;
}

function hsetnx(keys: Keyspace, args: Args): Reply {
  return fieldsToChange(keys, args[0]!).has(args[1]!.toString('latin1')) ? 0 : hset(keys, args, 'hsetnx');
}

function hdel(keys: Keyspace, args: Args): Reply {
  const fields = fieldsToChange(keys, args[0]!);
  const count = textsOf(args).filter((name) => fields.delete(name)).length;
  if (count > 0) keys.keepFields(args[0]!);
  return count;
}

function hincrby(keys: Keyspace, args: Args): Reply {
  const amount = integerOf(args[2]!);
  return update(keys, args, (value) => sumOf(integerOf(value, notAnInteger), amount));
}

function hincrbyfloat(keys: Keyspace, args: Args): Reply {
  const amount = decimalOf(args[2]!.toString('latin1'));
  return update(keys, args, (value) => decimalText(decimalOf(value, notAFloat) + amount));
}

function update(keys: Keyspace, [key, field]: Args, next: (value: string) => string | bigint): Reply {
  const fields = fieldsToChange(keys, key!);
  const name = field!.toString('latin1');
  const value = next(fields.get(name) ?? '0');
  fields.set(name, String(value));
  keys.keepFields(key!);
  return value;
}
