/** Records that a partition was seen up to `position`. A higher position that is already there stays. */
export function raisePosition(positions: Map<number, number>, partition: number, position: number): void {
  positions.set(partition, Math.max(position, positions.get(partition) ?? 0));
}
