import { getOrAdd } from '../../runtime/maps.ts';
import type { VectorPlan } from './vectors.ts';

/** The decoder follows this many parts of a path. */
const partsMax = 32;
const ownName = /^\$record(\.|$)/;
const role = { declines: -1, isEntered: 1 << 16, isAmbiguous: 1 << 17, fieldShift: 18 } as const;
/** The role of a whole row. Its one flag is also set for each member that has wanted members. */
export const rootRole = role.isEntered;
/** kernels/json/layout.ts has room for this many fields. */
const fieldsMax = 2_048;
/** Limits the memory for the names of summarized fields, in characters. */
const namesLengthMax = 1024 * 1024;

let lastId = 0;

/** Numbers the nodes of a plan's paths, and tells the kernel what each member means. The root has the number 0. */
export class PathTree {
  /** The kernel caches roles under this number. */
  readonly id = ++lastId;
  /** For each node, its children by their names. */
  readonly nodes = [new Map<string, number>()];
  readonly paths: VectorPlan['paths'];
  /** For each path, the nodes along it. */
  readonly chains: readonly (readonly number[])[];
  readonly fieldNames: string[] = [];
  readonly #fields = new Map<string, number>();
  readonly #plan: VectorPlan;
  #namesLength = 0;

  constructor(plan: VectorPlan) {
    this.#plan = plan;
    this.paths = plan.paths.map((parts) => parts.slice(0, partsMax));
    this.chains = this.paths.map((parts) => {
      let node = 0;
      return parts.map((name) => {
        node = getOrAdd(this.nodes[node]!, name, () => this.nodes.push(new Map()) - 1);
        return node;
      });
    });
  }

  /** A role has the member's node, two flags, and the number of its field plus one. It is 0 for an unwanted member. */
  roleOf(parent: number, name: string): number {
    const { joinsDots, summarizes, hasRecords } = this.#plan;
    if (parent === 0 && hasRecords && ownName.test(name)) return role.declines;
    // SQL must learn of each odd text inside a field, but the kernel does not look into a name that it expects.
    if (parent !== 0 && summarizes && /[\0\p{Surrogate}]/u.test(name)) return role.declines;
    const field = parent === 0 && summarizes ? this.#fieldOf(name) : 0;
    if (field === undefined) return role.declines;
    const children = this.nodes[parent]!;
    const node = children.get(name) ?? 0;
    const isEntered = node > 0 && this.nodes[node]!.size > 0;
    // Filters compare names as UTF-8, in which half of a surrogate pair becomes the replacement character.
    const isAmbiguous =
      joinsDots && ((name.includes('.') && children.has(name.split('.', 1)[0]!)) || /\p{Surrogate}/u.test(name));
    return node | (isEntered ? role.isEntered : 0) | (isAmbiguous ? role.isAmbiguous : 0) | (field << role.fieldShift);
  }

  /** Returns the role of a member in JSON, where the kernel is faster if it need not summarize the member. */
  roleInJsonOf(parent: number, name: string): number {
    const own = this.roleOf(parent, name);
    const isOmitted = this.#plan.mayOmitOthers && own > 0 && !this.nodes[parent]!.has(name);
    return isOmitted ? own & role.isAmbiguous : own;
  }

  #fieldOf(name: string): number | undefined {
    const hasRoom = this.#fields.size < fieldsMax && this.#namesLength + name.length <= namesLengthMax;
    if (hasRoom && !this.#fields.has(name)) {
      this.#fields.set(name, this.fieldNames.push(name));
      this.#namesLength += name.length;
    }
    return this.#fields.get(name);
  }
}
