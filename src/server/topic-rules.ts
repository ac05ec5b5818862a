// The rules of tables that the commands follow when they write to a topic without a node.

export { bestPartitioner, type PartitionerChoice } from '../table/homes.ts';
export { SideRecords } from '../table/protocol/side-records.ts';
export { tooOld } from '../table/replica/resume.ts';
