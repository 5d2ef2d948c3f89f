/**
 * Finds out what a scan may show of a blind write that does not end. Only some replicas may have that write, so the
 * results of scans would otherwise depend on which replicas they read.
 *
 * Invariant: the result is a state that a majority of the replicas has, so no node failure can take it back.
 */
import { MAJORITY, quorumSize } from '../../../core/base/quorum-size.ts';
import type { Steps } from '../../../core/base/steps.ts';
import { isTransient } from '../../../core/base/transient.ts';
import type { ItemWrite, LocatedWrite } from '../../contract/format/item.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';

/** Returns the write that a pending one replaces, `stored` if a majority has the pending one, or `null` if neither is certain. */
export function* examineStalled(
  requests: ItemRequests,
  { location, write }: LocatedWrite,
  settings: TimedSettings,
): Steps<ItemWrite | 'stored' | null> {
  const isOlder = ({ sequenceNumber }: ItemWrite): boolean => sequenceNumber < write.sequenceNumber;
  try {
    const found = yield* requests.read(location, settings);
    if (isOlder(found)) return found;
    if (found.isOnMajority) return 'stored';
    const replicas = yield* requests.readEachReplica(location, settings);
    const needed = quorumSize(MAJORITY, replicas.length);
    const known = replicas.filter((one) => one !== null);
    const older = known.filter(isOlder);
    if (older.length < needed) return known.length - older.length < needed ? null : 'stored';
    return older.reduce((one, other) => (one.sequenceNumber > other.sequenceNumber ? one : other));
  } catch (error) {
    if (!isTransient(error)) throw error;
    return null;
  }
}
