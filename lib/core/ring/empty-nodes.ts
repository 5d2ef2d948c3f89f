/** The warning about nodes that own no partition. They are in no preference list, so they hold no data. */
import { PARTITION_COUNT_MAX } from './placement.ts';
import type { Ring } from './ring.ts';

const NAMED_COUNT_MAX = 5;

/** Returns the problem and its remedy, or `null` if every member that is not leaving has a partition. */
export function describeEmptyNodes(
  { members, owners, partitionCount }: Ring,
  verb: 'will' | 'would',
): string | null {
  const owning = new Set(owners);
  const staying = members.filter(({ weight }) => weight > 0);
  const empty = staying.filter(({ address }) => !owning.has(address));
  if (empty.length === 0) return null;
  const ids = empty.slice(0, NAMED_COUNT_MAX).map(({ id }) => id);
  const more = empty.length > ids.length ? ` and ${empty.length - ids.length} more` : '';
  const subject = `${empty.length === 1 ? 'Node' : 'Nodes'} ${ids.join(', ')}${more}`;
  const [cause, remedy] =
    staying.length > partitionCount
      ? [`for ${staying.length} nodes`, `Use at most ${partitionCount} nodes`]
      : ['for these weights and racks', 'Make the weights and the rack sizes more even'];
  const problem = `${subject} ${verb} hold no data, because ${partitionCount} partitions are too few ${cause}.`;
  if (partitionCount === PARTITION_COUNT_MAX) return `${problem} ${remedy}.`;
  return `${problem} ${remedy}, or create a new cluster with more \`partitions\` and move the data with export and import.`;
}
