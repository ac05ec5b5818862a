import { createHash } from 'node:crypto';
import { awaitSchema } from '../../formats/documents/documents.ts';
import { invalid } from '../../formats/documents/path.ts';
import { patchText, withPatches } from '../../formats/edit.ts';
import { withoutSpace } from '../../formats/json/text.ts';
import type { NamedView } from '../../query/named-view.ts';
import { overlap, type WriteKind, type WriteRule, writeLimits } from '../../query/write-rule.ts';
import { BitacoraError, hasCode, orThrow } from '../../runtime/errors.ts';
import { linearizable, local, sessionAfter } from '../consistency.ts';
import type { RowChange } from '../keys/keys.ts';
import type { Key, Row } from '../keys/row.ts';
import type { Condition, Operation } from '../protocol/operation.ts';
import { Rights } from '../rights.ts';
import { errorAsAnswer } from '../slices.ts';
import { View } from '../view.ts';
import { type Executed, type Written, writtenOf } from '../write/after-append.ts';
import { notInView, RowJudge, type RuleTerms, readingOf, rowTooLarge } from '../write/view-write.ts';
import { checkSchema } from '../write/write-checks.ts';
import { ApiGroup } from './api-group.ts';
import { viewReadsOf } from './divided-view-reads.ts';
import { encode, type Write } from './encoding.ts';
import { checkRepetition } from './repeated-insert.ts';
import { type Room, unchanged, ViewSize } from './view-sizes.ts';
import type { Amendment } from './writes.ts';

/** The outcome of an insert. If `isRepeated`, nothing was written, and the version is that of the key's last record. */
export type Inserted = Written & { readonly isRepeated: boolean };

/** A rule as it applies to one client. */
interface BoundRule {
  readonly rule: WriteRule;
  readonly terms: RuleTerms;
  readonly termsJson: string;
  readonly reading: string;
}

export const idempotencyKeyLengthMax = 255;
/** Caches the bound rules of each client's view, which lasts as long as its login and the view's settings. */
const boundRules = new WeakMap<View, Partial<Record<WriteKind, BoundRule>>>();

/**
 * Writes rows through a named view. A write touches only a row that is in the view before and after it, changes only
 * the listed fields, and tells nothing about other rows. See docs/adr/0058-writes-through-views.md.
 */
export class ViewWriteApi extends ApiGroup {
  /** Adds a row under a key that follows from `idempotencyKey`. A repetition writes nothing. */
  async insert(row: Buffer, idempotencyKey: string | undefined): Promise<Inserted> {
    const { table, rights } = this;
    const { format } = table;
    const { rule, terms } = this.#bound('insert');
    const key = { text: this.#keyFor(idempotencyKey) };
    const [json, ...patches] = this.#changesOf(rule, row).patches;
    const text = Buffer.from(withPatches(json!, patches));
    const write = { key, value: { text, form: 'json' }, contentType: 'application/json' } as const;
    // The client has no right to the table, whose rows tell the format which schema to use.
    const encoded = await discreetly(async () => encode(new Rights(table, undefined), write));
    const { contentType, headers } = encoded;
    const value = encoded.value!;
    const stored = { latin1: value.toString('latin1'), contentType };
    checkSchema({ key: key.text, value }, { writable: [] }, format);
    await awaitSchema(format.value, stored);
    const { key: bytes } = await this.#newRowOf(key.text);
    const size = { rows: 1, bytes: new RowJudge(format, terms).checkAfter(bytes, stored) };
    const room = await ViewSize.of(table, rights.readable).take(size, rights.user);
    const args = { value, contentType, headers, hasRoom: room.refusal === undefined };
    const change = { key: bytes, effect: 'put', onlyIf: 'absent' } as const;
    const executed = await this.#execute(table.writes.viewInsert, change, args).catch(settleFailure(room));
    const { result, records } = executed;
    room.settle(records.length > 0 ? size : unchanged);
    if (records.length > 0) return { ...writtenOf(records[0]!, executed), isRepeated: false };
    if (typeof result !== 'object') throw room.refusal;
    const reached = await errorAsAnswer(async () => table.reach(sessionAfter([result])));
    const repetition = { row: await this.#newRowOf(key.text), last: result, json: text.toString(), unwritten: stored };
    await checkRepetition(rights, repetition);
    return { ...result, key: bytes, applied: !(reached instanceof Error), isRepeated: true };
  }

  /** Changes listed fields of a row. Rejects with `key_not_found` if the view has no such row. */
  async amend({ key, patch, ttlMs, onlyIf }: Amendment): Promise<Written> {
    const bound = this.#bound('update');
    if (patch === undefined || ttlMs !== undefined) {
      throw invalid('An update through a view changes only fields. Send a patch, and no ttlMs.');
    }
    return this.#change(bound, key, onlyIf, this.#changesOf(bound.rule, patch));
  }

  /** Deletes a row. Rejects with `key_not_found` if the view has no such row. */
  async delete({ key, onlyIf, headers, keepsHeaders }: Omit<Write, 'value'>): Promise<Written> {
    const bound = this.#bound('delete');
    if (headers !== undefined || keepsHeaders) throw invalid('A deletion through a view has no headers.');
    return this.#change(bound, key, onlyIf, { written: [] });
  }

  get #view(): NamedView {
    return this.rights.named!;
  }

  /** Checks the client's rights, and returns the rule with its claims filled in. */
  #bound(kind: WriteKind): BoundRule {
    const { table, rights } = this;
    if (rights.named === undefined) {
      throw invalid(`"${rights.name}" is a table, and only a view takes inserts. Use PUT.`);
    }
    const { rules, settings, tested } = rights.named;
    const rule = rules[kind];
    if (rule === undefined) throw viewTakesNo(rights.named, `${kind}s`);
    rights.checkWholeView();
    // Refuse now what the table refuses, whether or not the row exists.
    table.writes.admission.begin();
    const view = rights.readable;
    const own = boundRules.get(view) ?? boundRules.set(view, {}).get(view)!;
    if (own[kind] !== undefined) return own[kind];
    const [where, check] = [rule.where, rule.check].map((each) => orThrow(each.bind(this.#claims, undefined)).json);
    const isWritten = (field: string): boolean => rule.fields.some((each) => overlap(each, field));
    const terms = {
      view: view.filter!.json,
      where: where!,
      check: check!,
      shown: settings.fields,
      single: [...rule.check.tested, ...tested.filter(isWritten)],
      rowBytesMax: this.#rowBytesMax,
    };
    own[kind] = { rule, terms, termsJson: JSON.stringify(terms), reading: readingOf(table.format) };
    return own[kind];
  }

  get #rowBytesMax(): number {
    return this.#view.settings.rowBytesMax ?? writeLimits.rowBytesMax;
  }

  get #claims() {
    return this.rights.client?.entry.login?.claims;
  }

  /** Returns the client's JSON followed by the patch of `set`, and the fields that they write. */
  #changesOf(rule: WriteRule, body: Buffer): { patches: string[]; written: string[] } {
    const { types } = this.table.format.value;
    // Escapes and spaces may make a body longer than its row.
    if (body.length > 6 * this.#rowBytesMax) throw rowTooLarge(this.#rowBytesMax);
    const json = withoutSpace(patchText(body));
    const written = [...rule.writtenBy(json, types).map(({ name }) => name), ...rule.set.keys()];
    return { patches: [json, rule.patchFor(this.#claims, types, this.table.clock.nowMs())], written };
  }

  /** Derives the key of a new row, in the form of a UUID. STORED-FORMATS.md has the recipe, which must not change. */
  #keyFor(idempotencyKey: string | undefined): Buffer {
    if (!idempotencyKey || idempotencyKey.length > idempotencyKeyLengthMax) {
      throw invalid(
        `An insert needs the header Idempotency-Key, with 1 to ${idempotencyKeyLengthMax} characters. Send a new UUID for each row, and the same one with a retry.`,
      );
    }
    const { name, client } = this.rights;
    const hash = createHash('sha256').update(JSON.stringify([1, name, client?.entry.name ?? '', idempotencyKey]));
    return Buffer.from(hash.digest('hex').replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-8$3-8$4-$5'));
  }

  async #newRowOf(uuid: Buffer): Promise<Row> {
    // The key format `json` takes a text only in quotes.
    for (const text of [uuid, Buffer.from(`"${uuid}"`)]) {
      const rows = await errorAsAnswer(() => this.table.keys.rowsToWrite([{ key: { text }, effect: 'put' }], View.all));
      if (!hasCode(rows, 'parameter_invalid')) return orThrow(rows)[0]!;
    }
    throw invalid(`The keys of the table behind "${this.rights.name}" cannot be texts, so the view takes no inserts.`);
  }

  async #change(
    { termsJson: terms, reading }: BoundRule,
    key: Key,
    onlyIf: Condition | undefined,
    { patches, written }: { patches?: string[]; written: string[] },
  ): Promise<Written> {
    const { table } = this;
    if (patches !== undefined) table.format.value.checkWritable?.();
    // Only a row that the client can read goes on to the owner, so nothing that happens there tells of a hidden one.
    const reads = viewReadsOf(this.rights);
    let row = await reads.getRow(key, local);
    if (row.reading.found === undefined) row = await reads.getRow(key, linearizable);
    if (row.reading.found === undefined) throw notInView();
    const change =
      patches === undefined ? ({ effect: 'delete', onlyIf: 'present' } as const) : ({ effect: 'change' } as const);
    // A row grows by about the length of its patches at most. Only the owner knows the true growth.
    const bytes = Buffer.byteLength(patches?.join('') ?? '');
    const room = await ViewSize.of(table, this.rights.readable).take({ rows: 0, bytes }, this.rights.user);
    const args = { onlyIf, terms, reading, patches, written, growthBytesMax: room.refusal && room.size.bytes };
    const executing = this.#execute(table.writes.viewChange, { key: row.key, ...change }, args);
    const executed = await executing.catch(settleFailure(room));
    const { result = room.size.bytes } = executed;
    room.settle(result === 'full' ? unchanged : { rows: patches === undefined ? -1 : 0, bytes: result });
    if (result === 'full') throw room.refusal;
    return writtenOf(executed.records[0]!, executed);
  }

  async #execute<Args extends { readonly key: Buffer }, Result>(
    operation: Operation<Args, Result>,
    change: RowChange & { readonly key: Buffer },
    args: Omit<Args, 'key'>,
  ): Promise<Executed<Result>> {
    const { keys, writes } = this.table;
    const { author } = this.rights;
    // A write that bypassed the owner could move the row out of the view while the owner judges it.
    await writes.beginOwners(change.key);
    return discreetly(() =>
      keys.write<Executed<Result>>({
        changes: [change],
        view: View.all,
        author,
        rowRights: undefined,
        wait: 'applied',
        check: () => {},
        make: ([plan], rows) => {
          const all = { ...args, key: plan!.key, beatsMs: plan!.beatsMs } as unknown as Args;
          return writes.execute(operation, all, 'applied', { author, rows });
        },
        recordsOf: ({ records }) => records,
      }),
    );
  }
}

/** Returns a handler for a write's error, which gives its room back unless the write may have been made. */
function settleFailure(room: Room): (error: unknown) => never {
  return (error) => {
    const mayBeWritten = hasCode(error, 'write_outcome_unknown') || hasCode(error, 'condition_unconfirmed');
    room.settle(mayBeWritten ? room.size : unchanged);
    throw error;
  };
}

/** Returns the error for a write that the view has no rule for. */
export function viewTakesNo({ name, rules }: NamedView, what: string): BitacoraError {
  const kinds = Object.keys(rules);
  const detail = kinds.length === 0 ? 'no writes' : `no ${what}. Over HTTP, it takes only: ${kinds.join(', ')}`;
  return new BitacoraError('read_only', `"${name}" is a view, and takes ${detail}.`);
}

/** Replaces the errors whose text may quote or measure what the view hides: fields of a row, or other rows. */
async function discreetly<T>(work: () => Promise<T>): Promise<T> {
  const outcome = await errorAsAnswer(work);
  if (!(outcome instanceof BitacoraError)) return outcome;
  const { code, facts } = outcome;
  if (code === 'value_mismatch' || code === 'value_not_json') {
    const general =
      'The row would not fit the schema of its table. Nothing was written. Check the types of its values.';
    throw new BitacoraError('value_mismatch', general);
  }
  if (code === 'memory_full') {
    const general =
      'There is no room for this row, so nothing was written. Delete rows, or have the table\'s "sizeMax" or the node\'s MEMORY_MAX raised.';
    throw new BitacoraError(code, general);
  }
  // The view's own refusal reveals nothing.
  if (code !== 'value_too_large' || facts?.rowBytesMax !== undefined) throw outcome;
  throw new BitacoraError(code, 'The row would be larger than its table allows. Nothing was written.');
}
