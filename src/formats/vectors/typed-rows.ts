import { getOrAdd } from '../../runtime/maps.ts';
import type { DeclaredFields } from '../declared.ts';
import { Field, type FieldReader, fieldTree, holds } from '../fields/field.ts';
import { releaseView } from '../fields/json-fields.ts';
import { scratch } from '../fields/scratch.ts';
import type { Format } from '../format.ts';
import { documentOf, MemberPlaces, openBrace } from '../json/bytes.ts';
import { type Destination, type Program, programOf, targets, valueBytesMax } from '../programs/program.ts';
import { recipeOf } from '../programs/recipe.ts';
import { type PathTree, rootRole } from './path-tree.ts';
import type { Tape } from './tape.ts';
import { type VectorPlan, valueKinds } from './vectors.ts';

/** A field of the reader's tree, with its role for the kernel. */
interface Member {
  readonly field: Field;
  readonly role: number;
  readonly members: Member[];
}

/** A reader, and the fields that it fills. */
interface Reading {
  readonly root: Field;
  readonly members: Member[];
  readonly reader: FieldReader | undefined;
}

/** Rows that have one schema. */
export interface Shape {
  readonly schema: DeclaredFields | undefined;
}

const noShape: Shape = { schema: undefined };
/** For a summary, the reader has a field for each member that rows have had, up to this many. */
const namesMax = 1_500;
/** The plain decoder is asked for the members of this many rows of a batch. */
const lessonsMax = 8;
/** Limits the programs of a decoder, which travel with each job of a thread. A small one counts as `bytesMin`. */
const programLimits = { bytesMax: 512 * 1024, bytesMin: 16 * 1024 } as const;

/** Reads the rows that are not stored as JSON with their format's field reader, and writes their values to a tape. */
export class TypedRows {
  readonly #plan: VectorPlan;
  readonly #tree: PathTree;
  readonly #format: Format;
  readonly #names = new Set<string>();
  /** Holds the shapes by `scratch.framing` and `scratch.branch`. */
  readonly #shapes = new WeakMap<object, Shape[]>();
  #last: { readonly framing: object | undefined; readonly shapes: Shape[] } | undefined;
  #reading!: Reading;
  #lessons = 0;
  #work = 0;
  #programBytes = 0;
  /** Holds each `scratch.framing` whose rows get no program. */
  readonly #uncompiled = new WeakSet<object>();

  constructor(plan: VectorPlan, tree: PathTree, format: Format) {
    this.#plan = plan;
    this.#tree = tree;
    this.#format = format;
    for (const [name] of plan.paths) this.#names.add(name!);
    // A reader declines or hands over a row with a name such as `$record.key` only if it looks for `$record`.
    if (plan.hasRecords || plan.summarizes) this.#names.add('$record');
    this.#build();
  }

  /** Drops the references to the rows' buffers, and prepares for the next batch. */
  end(): void {
    this.#reading.root.release();
    releaseView();
    scratch.framing = undefined;
    this.#lessons = 0;
  }

  /** Returns undefined to decline the row. The tape may then have a part of it. */
  write(tape: Tape, bytes: Buffer, start: number, end: number, contentType: string | undefined): Shape | undefined {
    const { root, members, reader } = this.#reading;
    const { summarizes } = this.#plan;
    root.clear();
    scratch.end = scratch.plainBytes = scratch.branch = 0;
    scratch.framing = this;
    const isRead = reader?.(bytes, start, end, contentType) && !scratch.hasOverflowed;
    const isWhole = root.holds === holds.json || root.holds === holds.number;
    this.#work += 3 * (end - start + scratch.end) + 24 * scratch.plainBytes + 8 * members.length;
    const shape = isRead ? (summarizes ? this.#shapeOf(bytes, start, end, contentType) : noShape) : undefined;
    if (summarizes && (shape === undefined || isWhole) && this.#lessons < lessonsMax) {
      this.#learn(bytes.subarray(start, end), contentType);
      return this.write(tape, bytes, start, end, contentType);
    }
    if (shape === undefined) return undefined;
    if (summarizes && shape.schema === undefined) putInOrder(members);
    const isWritten = isWhole ? this.#writeValue(tape, root, rootRole) : this.#writeAll(tape, members, shape);
    return isWritten ? shape : undefined;
  }

  /** Returns the work since the last call, as the bytes of stored JSON that take as long. */
  takeWork(): number {
    const work = this.#work;
    this.#work = 0;
    return work;
  }

  /** Returns a program for the row that `write` has just taken and for those like it, if there can be one. */
  compile(
    { schema }: Shape,
    bytes: Buffer,
    start: number,
    end: number,
    contentType: string | undefined,
  ): Program | undefined {
    const framing = scratch.framing!;
    if (this.#uncompiled.has(framing) || this.#programBytes >= programLimits.bytesMax) return undefined;
    // An unusual row, such as a deletion, says nothing about the others.
    if (start === end || end - start > valueBytesMax || this.#reading.root.holds === holds.json) return undefined;
    // A program declines each row with an odd text, so it follows whole paths even for a summary.
    const { paths } = this.#tree;
    const isDeeper = this.#plan.summarizes && paths.some(({ length }) => length > 1);
    const { root, members, reader } = isDeeper ? this.#readingOf(paths) : this.#reading;
    scratch.end = 0;
    const recipe = !isDeeper || reader?.(bytes, start, end, contentType) ? recipeOf(reader) : undefined;
    root.release();
    const example = { value: bytes.subarray(start, end), contentType, schema };
    const program = recipe && programOf(recipe, new Map(this.#destinations(members, schema)), example);
    if (program === undefined) this.#uncompiled.add(framing);
    else this.#programBytes += Math.max(programLimits.bytesMin, program.code.length);
    this.#work += 16 * (program?.code.length ?? 0);
    return program;
  }

  *#destinations(all: readonly Member[], schema: Shape['schema']): Generator<[Field, Destination]> {
    for (const { field, role, members } of all) {
      const ofKind = schema?.get(field.name) === 'double' ? targets.kindOfFloat : targets.kind;
      const ofValue = this.#needsNumeral(role) ? targets.json : targets.double;
      if (role >= 0) yield [field, [field.needsOnlyKind ? ofKind : ofValue, role]];
      yield* this.#destinations(members, undefined);
    }
  }

  #needsNumeral(role: number): boolean {
    return this.#plan.summarizes || (role & rootRole) !== 0;
  }

  #writeAll(tape: Tape, all: readonly Member[], { schema }: Shape): boolean {
    for (let i = 0; i < all.length; i += 1) {
      const { field, role, members } = all[i]!;
      if (field.holds === holds.nothing) continue;
      if (role < 0) return false;
      if (field.holds === holds.kind) {
        if (!tape.addKind(role, field.kind, 0)) return false;
        continue;
      }
      if (field.needsOnlyKind && field.holds === holds.number && field.scale === 0) {
        const { number } = field;
        const isShort = Number.isInteger(number) && Math.abs(number) < 1e15;
        // Printing a float takes long, and its digits decide no type.
        if (isShort || schema?.get(field.name) === 'double') {
          if (!tape.addKind(role, valueKinds.number, isShort ? number : 0)) return false;
          continue;
        }
      }
      if (!this.#writeValue(tape, field, role)) return false;
      if (field.holds === holds.members && !this.#writeAll(tape, members, noShape)) return false;
    }
    return true;
  }

  #writeValue(tape: Tape, field: Field, role: number): boolean {
    const { json } = field;
    if (!tape.begin(role, field.holds === holds.json ? json.end - json.start : 0)) return false;
    if (field.holds === holds.json) tape.addJson(json);
    else if (field.holds === holds.members) tape.addMembers();
    else if (this.#needsNumeral(role)) tape.addNumeral(field.number, field.scale);
    else tape.addDouble(field.number);
    return true;
  }

  /** Returns undefined if the schema has fields that the reader lacks, because a newer schema may add them. */
  #shapeOf(bytes: Buffer, start: number, end: number, contentType: string | undefined): Shape | undefined {
    const { framing, branch } = scratch;
    if (framing !== this.#last?.framing) this.#last = { framing, shapes: getOrAdd(this.#shapes, framing!, () => []) };
    const { shapes } = this.#last!;
    if (shapes[branch] === undefined) {
      const schema = this.#format.fieldsOf?.(bytes.subarray(start, end), contentType);
      if (!this.#reading.root.lacksAny([...(schema?.keys() ?? [])])) shapes[branch] = { schema };
    }
    return shapes[branch];
  }

  /** Gives the reader a field for each member of a row and its schema. */
  #learn(value: Buffer, contentType: string | undefined): void {
    const { bytes, start, end } = documentOf(
      this.#format.documents!.comparable(value.toString('latin1'), contentType) ?? '',
    );
    const names = [...(this.#format.fieldsOf?.(value, contentType)?.keys() ?? [])];
    const members = new MemberPlaces();
    if (bytes[start] === openBrace) members.addAll(bytes, start, end);
    for (let at = 0; at < 4 * members.count; at += 4) {
      names.push(JSON.parse(bytes.toString('utf8', members.places[at], members.places[at + 1])));
    }
    const fresh = new Set(names.filter((name) => !this.#names.has(name) && this.#tree.roleOf(0, name) >= 0));
    const isUseful = fresh.size > 0 && this.#names.size + fresh.size <= namesMax;
    this.#work += 24 * end;
    this.#lessons += isUseful ? 1 : lessonsMax;
    if (!isUseful) return;
    for (const name of fresh) this.#names.add(name);
    this.#build();
  }

  #build(): void {
    const { paths } = this.#tree;
    // SQL must learn of an odd text anywhere in a field, so the kernel gets the whole field and follows the path.
    this.#reading = this.#readingOf(this.#plan.summarizes ? paths.map((parts) => parts.slice(0, 1)) : paths);
  }

  #readingOf(paths: VectorPlan['paths']): Reading {
    const { summarizes = false } = this.#plan;
    const wanted = fieldTree(paths);
    const children = [...this.#names].map(
      (name) => wanted.child(name) ?? Object.assign(new Field(name), { needsOnlyKind: true }),
    );
    for (const child of children) child.isSummarized = summarizes;
    const root = new Field('', wanted.children && children);
    this.#work += 1_024 * children.length;
    return { root, members: this.#membersOf(root, 0), reader: this.#format.documents!.fieldReader?.(root) };
  }

  #membersOf({ children = [] }: Field, node: number): Member[] {
    return children.map((field) => ({
      field,
      role: this.#tree.roleOf(node, field.name),
      members: this.#membersOf(field, this.#tree.nodes[node]!.get(field.name)!),
    }));
  }
}

/** Sorts the members as the row has them, because a summary lists its fields in that order. */
function putInOrder(members: Member[]): void {
  for (let i = 0, last = 0; i < members.length; i += 1) {
    const { field } = members[i]!;
    if (field.holds === holds.nothing) continue;
    if (field.place < last) {
      members.sort((a, b) => a.field.place - b.field.place);
      return;
    }
    last = field.place;
  }
}
