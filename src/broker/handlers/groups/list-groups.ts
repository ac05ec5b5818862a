import { listGroupsApi } from '../../../kafka/protocol/messages/list-groups.ts';
import type { GroupCoordinator } from '../../groups/coordinator.ts';
import { handler } from '../../server/handler.ts';

/** KIP-848's name for groups whose members assign the partitions themselves. This broker has no other type. */
const groupType = 'classic';

/** ListGroups 0–5. Version 4 filters by state (KIP-518), 5 by type. Upper and lower case do not matter. */
export const listGroups = (groups: GroupCoordinator) =>
  handler(listGroupsApi, {
    handle: ({ access }, { statesFilter, typesFilter }) => {
      if (!passes(typesFilter, groupType)) return { groups: [] };
      const listed = groups
        .list()
        .filter(({ groupId, state }) => passes(statesFilter, state) && access.may('group', groupId));
      return { groups: listed.map(({ state, ...group }) => ({ ...group, groupState: state, groupType })) };
    },
  });

function passes(filter: readonly string[], name: string): boolean {
  return filter.length === 0 || filter.some((each) => each.toLowerCase() === name.toLowerCase());
}
