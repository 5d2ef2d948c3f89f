/**
 * The `partialTransactions` fault. DynamoDB commits each item of a transaction on its own partition,
 * so reads outside of transactions can see the new versions of some items and the old versions of
 * others.
 *
 * The cluster commits a transaction atomically. To imitate DynamoDB, this module computes the result
 * in advance and shows some of the new items to reads for a short time before the commit.
 *
 * Invariant: reads of one item never go back to its old version, unless the commit then fails
 * because nodes went down in between.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import type { RequestFaults } from '../request-faults.ts';
import type { Item } from '../values/attribute-value.ts';
import { nameOfKey } from '../values/key-schema.ts';
import { changeOf } from './change-log.ts';
import { changeItems, type ItemChange } from './table-items.ts';

/** How long a transaction is partly visible. This leaves time for several local requests. */
const PARTIAL_MS = 50;

interface NewVersion {
  readonly change: ItemChange;
  readonly item: Item | undefined;
}

/**
 * Commits a transaction after a period in which only some of its writes are visible. The caller
 * must have locked the transaction's items, so that no other request writes them.
 *
 * @param check Throws if the transaction must be canceled. Nothing becomes visible in that case.
 */
export async function commitInParts(
  changes: readonly ItemChange[],
  check: () => void,
  faults: Pick<RequestFaults, 'inject' | 'toss'>,
  commit: () => Promise<void>,
): Promise<void> {
  const versions = await newVersionsOf(changes);
  check();
  if (versions.length < 2 || !faults.inject('partialTransactions')) return commit();
  const uncommitted = someOf(versions, faults.toss);
  for (const { change, item } of uncommitted)
    change.items.uncommitted.set(nameOfKey(change.key), { item });
  try {
    await hostTime.sleep(PARTIAL_MS);
    await commit();
  } finally {
    for (const { change } of uncommitted) change.items.uncommitted.delete(nameOfKey(change.key));
  }
}

/** Returns the items that the transaction will modify, without writing them. */
async function newVersionsOf(changes: readonly ItemChange[]): Promise<NewVersion[]> {
  const versions: (NewVersion | null)[] = [];
  // The new versions are computed in a write transaction that leaves each item unchanged. A plain
  // read would not wait for writes that are already in flight.
  const previews = changes.map((change, index) => ({
    ...change,
    decide: (old: Item | undefined) => {
      const item = change.decide(old);
      versions[index] = changeOf(old, item, false) === null ? null : { change, item };
      return old;
    },
  }));
  await changeItems(previews);
  return versions.filter((version) => version !== null);
}

/**
 * Randomly picks the new item versions that become visible before the commit: at least one, but not
 * all.
 */
function someOf(versions: readonly NewVersion[], toss: () => boolean): NewVersion[] {
  const picks = versions.map(() => toss());
  if (!picks.includes(!picks[0])) picks[0] = !picks[0];
  return versions.filter((_, index) => picks[index]);
}
