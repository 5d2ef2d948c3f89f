/**
 * Compares the Merkle roots with which the nodes of a restored backup have started. If all replicas
 * are equal, no write is in doubt (`lib/maps/sequencer/recovery/in-doubt-writes.ts`), although the sequencer was
 * running when the backup was taken.
 *
 * Invariant: the result is derived from the stores that were opened, and is never saved. It therefore
 * also holds if the files come from different backups.
 */
import { preferenceList } from '../../lib/core/ring/preference-lists.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import { isEqualDigest } from '../../lib/core/store/digest.ts';
import type { StartedNode } from './first-start.ts';

type Outcome = Pick<StartedNode, 'address' | 'ring' | 'roots'> | { readonly error: unknown };

/** True if each range has the same records on all of its replica nodes, and none on other nodes. */
export function haveEqualReplicas(outcomes: readonly Outcome[], ring: Ring): boolean {
  const nodes = outcomes
    .filter((node) => 'roots' in node)
    .filter((node) => node.ring.changes.length === 0 && node.ring.ring.epoch === ring.epoch);
  if (nodes.length < outcomes.length || nodes.some(({ roots }) => roots === null)) return false;
  const replicas = nodes.flatMap(({ address, roots }) =>
    roots!.map((one) => ({ ...one, address })),
  );
  const ranges = Map.groupBy(replicas, (one) => `${one.partition} ${one.replicationFactor}`);
  return [...ranges.values()].every((found) => {
    const { partition, replicationFactor, root } = found[0]!;
    const owners = preferenceList(ring, partition, replicationFactor);
    return (
      found.length === owners.length &&
      found.every((one) => owners.includes(one.address) && isEqualDigest(one.root, root))
    );
  });
}
