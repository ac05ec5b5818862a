import { createHash } from 'node:crypto';
import type { DeclaredFields } from '../formats/declared.ts';
import { DocumentReader, isJson } from '../formats/documents/documents.ts';
import { invalid, Path, shown } from '../formats/documents/path.ts';
import { Projection } from '../formats/documents/projection.ts';
import { lacksKeySchema } from '../formats/documents/row-key.ts';
import type { FieldTypes } from '../formats/documents/types/types.ts';
import type { Bytes, TableFormat } from '../formats/format.ts';
import { backslash, type Document, documentOf, openBrace } from '../formats/json/bytes.ts';
import { isWithin } from '../formats/kept/kept-fields.ts';
import type { Claims } from '../runtime/claims.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { ClaimFilter } from './claim-filter.ts';
import { Filter } from './filter.ts';
import type { Include } from './include.ts';
import type { Query } from './query.ts';
import { rulesOf, type WriteRules, type WriteSettings } from './write-rule.ts';

/** Holds one entry of `views` in the configuration file. */
export interface ViewSettings extends WriteSettings {
  readonly name: string;
  /** Holds the JSON of a filter, in which `{"$claim":NAME}` may stand for a constant. */
  readonly where: string;
  readonly fields: readonly string[];
  /** Lists the relations that clients may include, such as `lines` and `lines.product`. */
  readonly relations: readonly string[];
  /** Whether clients with the right `history` to the view may query the log through it. */
  readonly log?: boolean;
  /** Lists the fields whose absence may put a row into the view. That of a relation is `RELATION.FIELD`. */
  readonly mayLack?: readonly string[];
}

/** The key of a row counts towards `bytesMax` with this size, which is about the memory of an inserted one. */
export const viewKeyBytes = 100;

/**
 * A view as it is declared in the configuration file. Its filter may have placeholders for claims of a client's JWT,
 * which `bind` fills in. See docs/adr/0046-views.md.
 */
export class NamedView {
  readonly settings: ViewSettings;
  readonly name: string;
  readonly where: ClaimFilter;
  /** Has a rule for each kind of write that the view takes. */
  readonly rules: WriteRules;
  readonly hasClaims: boolean;
  /** Lists the fields that the view's own filter names. */
  readonly tested: readonly string[];
  /** Lists the fields that the view's filter compares with a claim of the client's login. */
  readonly claimed: readonly string[];
  /** Cuts a row to the fields that clients see. */
  readonly shown: Projection;
  readonly #declared = new WeakMap<DeclaredFields, DeclaredFields>();

  /** Throws `parameter_invalid`. */
  constructor(settings: ViewSettings) {
    this.where = new ClaimFilter(settings.name, settings.where);
    this.settings = settings;
    this.name = settings.name;
    this.hasClaims = this.where.hasClaims;
    this.tested = this.where.tested;
    this.claimed = this.where.claimed;
    this.shown = new Projection(settings.fields, { isQueried: true });
    this.rules = rulesOf(this);
  }

  /**
   * Returns the view for one client, with each `$claim` placeholder in its filter replaced by that claim of the
   * client's JWT. Returns the error `access_denied` if a claim is missing, or has a value that the filter cannot use.
   */
  bind(claims: Claims | undefined, types: FieldTypes | undefined): BoundView | BitacoraError {
    const filter = this.where.bind(claims, types);
    return filter instanceof BitacoraError ? filter : new BoundView(this, filter);
  }

  /** Returns whether the path is a shown field, or lies inside one. */
  shows(name: string): boolean {
    return isWithin(this.shown.names, name);
  }

  /** Narrows a schema's field types to the members that the view shows. The result is cached for each schema object. */
  declared(schema: DeclaredFields): DeclaredFields {
    if (!this.#declared.has(schema)) {
      const { names } = this.shown;
      const isCut = (member: string): boolean => names.some((name) => name.startsWith(`${member}.`));
      const members = [...schema].filter(([member]) => names.includes(member) || isCut(member));
      this.#declared.set(
        schema,
        new Map(members.map(([member, type]) => [member, names.includes(member) ? type : 'nested'])),
      );
    }
    return this.#declared.get(schema)!;
  }

  /** Throws `parameter_invalid` unless each include is only the name of a relation that the view lists. */
  checkIncludes(includes: readonly Include[], parent = ''): void {
    const { relations } = this.settings;
    for (const { name, include = [], ...settings } of includes) {
      const path = parent + name;
      const isListed = relations.some((each) => each === path || each.startsWith(`${path}.`));
      if (!isListed || Object.values(settings).some((each) => each !== undefined)) {
        const listed = relations.join(', ') || 'none';
        throw invalid(`The view "${this.name}" takes includes by name alone, and only these: ${listed}.`);
      }
      this.checkIncludes(include, `${path}.`);
    }
  }
}

/** A path of a query that leads inside a shown field, as `address.zip` leads inside `address`. */
export interface InnerPath {
  readonly path: Path;
  /** The number of parts of the shown field. A member with a dot in its name may be hidden if it lies less deep. */
  readonly shownDepth: number;
}

/** A named view as it applies to one client. Its filter has that client's claims filled in. */
export class BoundView {
  readonly definition: NamedView;
  readonly filter: Filter;
  /**
   * A hash of the view's settings and of its filter with the client's claims filled in. Two clients get the same id
   * only if both are equal.
   */
  readonly id: string;

  constructor(definition: NamedView, filter: Filter) {
    this.definition = definition;
    this.filter = filter;
    this.id = createHash('sha256')
      .update(JSON.stringify([definition.settings, filter.json]))
      .digest('base64');
  }

  /**
   * Restricts a client's query to this view. Returns the fields to return, and a filter that combines the view's filter
   * with the client's. Throws `parameter_invalid` if the query names a field that the view hides.
   *
   * `inner` lists the query's paths that lead inside a field of the view, such as `address.zip` inside `address`. Such
   * a path could also read a hidden member named "address.zip". So unless `inner` is empty, the caller must test each
   * row in three steps:
   * 1. Apply the view's filter to the whole row.
   * 2. Remove the hidden members with `withoutDotted`.
   * 3. Apply the client's filter, which is `filter.second` in the result.
   */
  narrow({
    filter,
    grouping,
    order,
    fields,
  }: Query): Pick<Query, 'filter' | 'fields'> & { inner: readonly InnerPath[] } {
    const { definition } = this;
    const { names } = definition.shown;
    const paths = [
      ...filter.fields.map(({ path }) => path),
      ...(grouping?.paths ?? order.fields.map(({ path }) => path)),
    ];
    const inner = paths.filter(({ name }) => !names.includes(name));
    const innerFields = fields?.names.filter((name) => !names.includes(name)) ?? [];
    // Allow a path that the view does not list only if it lies below a listed field, as `address.zip` lies below
    // `address`. A name with an empty part, such as `a..b`, is one literal field name, so it does not lie below `a`.
    const hidden = [...inner, ...innerFields.map(Path.of)].find(
      ({ name, parts }) => parts.length === 1 || !definition.shows(name),
    );
    if (hidden !== undefined) {
      const listed = `${names.slice(0, 20).map(shown).join(', ')}${names.length > 20 ? ' and others' : ''}`;
      throw invalid(`The view "${definition.name}" has no field ${shown(hidden.name)}. It has ${listed}.`);
    }
    return {
      filter:
        filter.fields.length + inner.length === 0 && !filter.hasSearch ? this.filter : Filter.both(this.filter, filter),
      fields: fields === undefined ? definition.shown : new Projection(fields.names, { within: definition.shown }),
      inner: inner.map((path) => ({
        path,
        shownDepth: path.parts.findIndex((_, last) => names.includes(path.parts.slice(0, last + 1).join('.'))) + 1,
      })),
    };
  }

  /** Returns whether the view has the row. Returns `lacking` if a schema has to be fetched first. */
  has(format: TableFormat, key: Buffer, value: Bytes): boolean | 'lacking' {
    const document = new DocumentReader(format.value).ofRow(key, value);
    if (typeof document === 'string') return document === 'lacking' && document;
    if (lacksKeySchema(document, this.filter.fields)) return 'lacking';
    return this.filter.matches(document, this.filter.rowOf(format, key, value));
  }

  /**
   * Reduces a row to the view's fields if a query could otherwise read a hidden member with a dot in its name. For
   * example, if the view shows `address`, the path `address.zip` would also find a hidden top-level member named
   * "address.zip". `inner` lists the query's paths of that kind. Apply the view's own filter before this call, because
   * that filter may need the hidden fields.
   */
  withoutDotted(document: Document, inner: readonly InnerPath[]): Document {
    const bytes = document.bytes.subarray(document.start, document.end);
    const mayFind = ({ path: { parts, readsKeyOrValue } }: InnerPath): boolean =>
      (readsKeyOrValue && bytes[0] !== openBrace) || parts.slice(0, -1).some((part) => bytes.includes(`${part}.`));
    const needsCut = (bytes.includes(backslash) || inner.some(mayFind)) && isJson(document);
    return needsCut ? cutDocument(document, this.definition.shown) : document;
  }
}

/** Returns a document that has only these fields. The given document must be valid JSON. */
export function cutDocument({ bytes, start, end, isTyped, types, key }: Document, fields: Projection): Document {
  return { ...documentOf(fields.of(bytes.toString('utf8', start, end), isTyped), isTyped), types, key };
}
