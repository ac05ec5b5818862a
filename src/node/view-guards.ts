import type { Includable, PlannedInclude } from '../query/include-plan.ts';
import { NamedView, type ViewSettings } from '../query/named-view.ts';
import type { Guards, ViewGuard } from '../runtime/view-guards.ts';
import { includesOf } from './includable.ts';
import { type TableSettings, takesWrites } from './table-settings.ts';

type Plan = readonly PlannedInclude<Includable>[];

export function guardsOf(tables: readonly TableSettings[], issuers: Guards['issuers'] = []): Guards {
  const tests = ({ where, update, delete: deletion }: ViewSettings, claim: string): boolean =>
    [where, update?.where, deletion?.where].some((json) => json?.includes(`"$claim":"${claim}"`));
  return {
    writes: writeGuardsOf(tables),
    issuers,
    subjectViews: tables.flatMap(({ name: table, views = [] }) =>
      views.filter((view) => tests(view, 'sub') && !tests(view, 'iss')).map(({ name }) => [name, table] as const),
    ),
    cutTopics: tables
      .filter(({ keep, keepFields, keepWhere }) => keep === 'rows' && (keepFields ?? keepWhere) !== undefined)
      .map(({ topic }) => topic),
  };
}

/** Lists, for each view, the tables whose fields decide what it shows. */
function writeGuardsOf(tables: readonly TableSettings[]): ViewGuard[] {
  const byName = new Map(tables.map((table) => [table.name, table]));
  return tables.flatMap(({ name: own, views = [] }) =>
    views.flatMap((settings) => {
      const { name: view, hasClaims, where } = new NamedView(settings);
      const unshared = (plan: Plan): Plan => plan.filter(({ source }) => !settings.sharedTables?.includes(source.name));
      const reachedBy = (plan: Plan): string[] =>
        unshared(plan).flatMap(({ source, include }) => [source.name, ...reachedBy(include)]);
      const guardsAt = (table: string, selectsRows: boolean, plan: Plan): ViewGuard[] => {
        // A look-up by key trusts no field of the row that it finds.
        const inner = unshared(plan).flatMap(({ source, link, where: filter, include }) =>
          guardsAt(source.name, link.by === 'on' || filter !== undefined, include),
        );
        const linked = reachedBy(plan);
        if (linked.length === 0 && !(hasClaims && selectsRows)) return inner;
        const found = byName.get(table)!;
        const reached = [...new Set(hasClaims ? [table, ...linked] : linked)];
        return [{ view, hasClaims, table, topic: found.topic, takesWrites: takesWrites(found), reached }, ...inner];
      };
      const testsValue = where.example.fields.some(
        ({ path, json }) => where.claimed.includes(path.name) && (!path.readsKey || json.includes('"$isKey":false')),
      );
      return guardsAt(own, testsValue, includesOf(settings, own, byName));
    }),
  );
}
